package wireoracle

import (
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"slices"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
)

const (
	transactionalBit = 0x10
	controlBit       = 0x20
)

type batch struct{ kmsg.RecordBatch }

func (b batch) end() int64      { return b.FirstOffset + int64(b.LastOffsetDelta) + 1 }
func (b batch) isControl() bool { return b.Attributes&controlBit != 0 }

func checksum(data []byte) uint32 { return crc32.Checksum(data, crc32.MakeTable(crc32.Castagnoli)) }

// The positions in an encoded batch.
const lengthAt, afterLength, checksumAt, afterChecksum = 8, 12, 17, 21

func (b batch) encode() []byte {
	data := b.AppendTo(nil)
	binary.BigEndian.PutUint32(data[lengthAt:], uint32(len(data)-afterLength))
	binary.BigEndian.PutUint32(data[checksumAt:], checksum(data[afterChecksum:]))
	return data
}

// splitBatches returns the whole batches with a valid checksum, and the number of bytes after them.
func splitBatches(data []byte) (batches []batch, rest int) {
	for {
		var b batch
		if b.ReadFrom(data) != nil || uint32(b.CRC) != checksum(data[afterChecksum:afterLength+b.Length]) {
			return batches, len(data)
		}
		batches, data = append(batches, b), data[afterLength+b.Length:]
	}
}

// abortedBatches returns the base offsets of the batches that a consumer drops.
func abortedBatches(p kmsg.FetchResponseTopicPartition) (dropped []int64) {
	afterMarker := map[int64]int64{} // by producer
	batches, _ := splitBatches(p.RecordBatches)
	for _, b := range batches {
		covers := func(a kmsg.FetchResponseTopicPartitionAbortedTransaction) bool {
			return a.ProducerID == b.ProducerID && afterMarker[b.ProducerID] <= a.FirstOffset && a.FirstOffset < b.end()
		}
		if b.isControl() {
			afterMarker[b.ProducerID] = b.end()
		} else if slices.ContainsFunc(p.AbortedTransactions, covers) {
			dropped = append(dropped, b.FirstOffset)
		}
	}
	return dropped
}

// neededBatches returns the batches that have acquired records.
func neededBatches(p kmsg.ShareFetchResponseTopicPartition) []batch {
	batches, _ := splitBatches(p.Records)
	return slices.DeleteFunc(batches, func(b batch) bool {
		overlaps := func(r acquired) bool { return r.FirstOffset < b.end() && b.FirstOffset <= r.LastOffset }
		return !slices.ContainsFunc(p.AcquiredRecords, overlaps)
	})
}

// records needs an uncompressed batch.
func (b batch) records() (all []kmsg.Record, err error) {
	for data := b.Records; len(data) > 0; {
		var r kmsg.Record
		if err := r.ReadFrom(data); err != nil {
			return nil, err
		}
		_, prefix := binary.Varint(data)
		all, data = append(all, r), data[prefix+int(r.Length):]
	}
	return all, nil
}

// newBatch returns a batch without a producer. Its times are not in order, and its keys are among distinctKeys.
func (h *history) newBatch(count, valueBytes int) batch {
	h.clock += 100
	b := batch{kmsg.RecordBatch{
		Magic: 2, PartitionLeaderEpoch: -1, NumRecords: int32(count), LastOffsetDelta: int32(count - 1),
		FirstTimestamp: h.clock - pick[int64](h, 0, 0, 0, 5000), ProducerID: -1, ProducerEpoch: -1, FirstSequence: -1,
	}}
	firstKey := h.IntN(distinctKeys)
	for i := range count {
		r := kmsg.Record{
			OffsetDelta: int32(i), TimestampDelta64: h.Int64N(int64(20*i + 1)),
			Key: []byte{byte((firstKey + i) % distinctKeys)}, Value: bytes.Repeat([]byte{byte(h.Uint32())}, valueBytes),
		}
		r.Length = int32(len(r.AppendTo(nil)) - 1)
		b.Records = r.AppendTo(b.Records)
		b.MaxTimestamp = max(b.MaxTimestamp, b.FirstTimestamp+r.TimestampDelta64)
	}
	return b
}

const distinctKeys = 60

var compressors = []kgo.Compressor{
	must.Get(kgo.DefaultCompressor(kgo.GzipCompression())), must.Get(kgo.DefaultCompressor(kgo.SnappyCompression())),
	must.Get(kgo.DefaultCompressor(kgo.Lz4Compression())), must.Get(kgo.DefaultCompressor(kgo.ZstdCompression())),
}

// unevenBatch returns a batch of 70 bytes to 2.2 MB, which is above the limit of some topics.
func (h *history) unevenBatch() batch {
	if h.oneIn(5) {
		return h.newBatch(1, pick(h, 50_000, 300_000, 300_000, 700_000, 700_000, 1_048_510, 2_200_000))
	}
	b := h.newBatch(pick(h, 1, 1, 3, 40), pick(h, 0, 20, 300, 4000))
	if h.oneIn(5) {
		records, codec := pick(h, compressors...).Compress(new(bytes.Buffer), b.Records)
		b.Records, b.Attributes = records, int16(codec)
	}
	return b
}
