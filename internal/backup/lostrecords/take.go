package lostrecords

import (
	"fmt"
	"hash/crc32"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// Each loss has a producer id of its own, so that the leader recognises a batch that a retry or a second command sends again.
// No cluster allocates these ids: they lie between those of a recovered quorum and those of a restored backup.
const firstRestorer = 1 << 47

func restorerOf(lossID string) int64 {
	return firstRestorer + int64(crc32.ChecksumIEEE([]byte(lossID)))
}
func isRestorer(producer int64) bool { return producer>>32 == firstRestorer>>32 }

// batchBytesMax bounds a batch of several records, before compression.
const batchBytesMax = 512 << 10

// Take adds the chosen records of a copy's batch to out.
func (s *Selection) Take(b record.Batch, out *Output) error {
	const recordOverhead, headerOverhead = 32, 10
	return s.eachRecord(b, func(r *record.Record) error {
		l := s.lost[origin(b, r)]
		if l == nil || l.disposition != Restored || l.wasTaken || b.IsControl() {
			return nil
		}
		l.wasTaken = true
		restored := *r
		header := record.Header{Key: Header, Value: fmt.Appendf(nil, "%d:%d", l.at.epoch, l.at.offset)}
		restored.Headers = append(slices.Clip(r.Headers), header)
		size := recordOverhead + len(r.Key) + len(r.Value)
		for _, h := range restored.Headers {
			size += headerOverhead + len(h.Key) + len(h.Value)
		}
		if out.builder.Size()+size > min(out.bytesMax/2, batchBytesMax) {
			if err := out.Flush(); err != nil {
				return err
			}
		}
		if out.builder.Len() == 0 {
			out.builder.Codec = b.Codec()
		}
		out.builder.Add(restored)
		return nil
	})
}

// An Output makes the batches of the restored records.
type Output struct {
	// TooLarge counts the records that were left out for their size, and BytesNeeded is the limit that all of them fit.
	TooLarge    int64
	BytesNeeded int

	builder  *record.Builder
	bytesMax int
	write    func(record.Batch) error
}

// Output continues the sequence of an earlier restore. bytesMax is the topic's limit for a batch.
func (s *Selection) Output(bytesMax int, write func(record.Batch) error) *Output {
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = s.producer, 0, s.nextSequence
	return &Output{builder: b, bytesMax: bytesMax, write: write}
}

// Flush writes the records that were taken since the last write.
func (o *Output) Flush() error {
	records := o.builder.Len()
	if records == 0 {
		return nil
	}
	batch, err := o.builder.Batch(nil)
	if err != nil {
		return err
	}
	if len(batch) > o.bytesMax {
		o.TooLarge += int64(records)
		o.BytesNeeded = max(o.BytesNeeded, len(batch))
		return nil
	}
	o.builder.BaseSequence += int32(records)
	return o.write(batch)
}
