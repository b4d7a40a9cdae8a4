package schemaregistry

import (
	"errors"
	"io"
	"runtime"
	"slices"
	"sync"

	"github.com/tidwall/gjson"

	"github.com/quire-log/quire/internal/record"
)

const (
	// batchBytesMax bounds a decompressed batch.
	batchBytesMax = 64 << 20
	// entriesPerGoroutine is the least that is worth a goroutine.
	entriesPerGoroutine = 100
)

// An entry is a record of the topic, decoded as far as that is possible without the records before it.
type entry struct {
	offset, timestamp int64
	isControl         bool
	rawKey            string
	value             string // empty for a tombstone, since Karapace deletes with an empty value

	key          key
	keyErr       error
	isOwnSpelled bool     // rawKey is what this package would write
	version      *version // of a SCHEMA record with a value
	versionErr   error
}

// A batch has the entries of one record batch. If err is set, those from the end of entries to the offset end cannot be read.
type batch struct {
	entries []*entry
	end     int64
	err     error
}

// decodeBatches leaves out a last batch that is cut short. It uses all processors, because it sets the time of a start.
func decodeBatches(data []byte) (batches []batch, _ error) {
	var reader record.Reader
	var all []*entry
	for len(data) > 0 {
		e, err := record.FirstEntry(data)
		if errors.Is(err, io.ErrUnexpectedEOF) {
			break
		} else if err != nil {
			return nil, err
		}
		data = data[len(e):]
		b := readBatch(&reader, e)
		batches, all = append(batches, b), append(all, b.entries...)
	}
	var decoding sync.WaitGroup
	for some := range slices.Chunk(all, max(len(all)/runtime.GOMAXPROCS(0)+1, entriesPerGoroutine)) {
		decoding.Go(func() {
			for _, e := range some {
				e.decode()
			}
		})
	}
	decoding.Wait()
	return batches, nil
}

func readBatch(reader *record.Reader, e record.Entry) batch {
	b := batch{end: int64(e.LastOffset()) + 1}
	if b.err = reader.ResetEntry(e, batchBytesMax); b.err != nil {
		return b
	}
	isControl := e.Magic() == 2 && e.Batch().IsControl()
	for reader.Next() {
		r := reader.Record()
		b.entries = append(b.entries, &entry{
			offset: int64(r.Offset), timestamp: r.Timestamp, isControl: isControl, rawKey: string(r.Key), value: string(r.Value),
		})
	}
	b.err = reader.Err()
	return b
}

func (e *entry) decode() {
	if e.key, e.keyErr = decodeKey(e.rawKey); e.keyErr != nil {
		return
	}
	own, err := marshal(e.key)
	e.isOwnSpelled, e.keyErr = string(own) == e.rawKey, err
	if e.key.Type == schemaKey && e.value != "" {
		e.version, e.versionErr = decodeVersion(e.key, e.value)
		e.version.timestamp, e.version.offset = e.timestamp, e.offset
	}
}

// lostRace reports whether Redpanda ignores the record. Each of its nodes writes, and puts the offset that it expects into the key.
// A tombstone repeats an earlier key, and a seq above the offset means that the topic is a copy without the gaps.
func (e *entry) lostRace() bool {
	if e.isOwnSpelled || e.value == "" {
		return false
	}
	seq := gjson.Get(e.rawKey, "seq")
	return seq.Type == gjson.Number && seq.Int() < e.offset
}
