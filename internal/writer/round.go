package writer

import (
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record"
)

// A round has the records that are sent together.
type round struct {
	items []item
	bytes []byte // of their keys, values and headers
}

const noPartition = -1

type state int8

const (
	isWaiting state = iota
	isWritten
	isRefused
	isDoubtful // it was sent, and no answer says that it is not written
)

type item struct {
	kgo.Record
	position  int64
	index     int // in its round
	partition int32
	codec     record.Codec
	state     state
	offset    int64 // once it is written
	cause     error // once it is refused
}

func (it *item) refuse(cause error) { it.state, it.cause = isRefused, cause }

func (r *round) add(given *kgo.Record, position int64, partition int32, codec record.Codec) *item {
	r.items = append(r.items, item{Record: *given, position: position, index: len(r.items), partition: partition, codec: codec})
	it := &r.items[len(r.items)-1]
	it.Key, it.Value, it.Headers, it.Context = r.keep(it.Key), r.keep(it.Value), slices.Clone(it.Headers), nil
	for i, h := range it.Headers {
		it.Headers[i] = kgo.RecordHeader{Key: strings.Clone(h.Key), Value: r.keep(h.Value)}
		r.bytes = append(r.bytes, h.Key...) // so that it counts
	}
	return it
}

func (r *round) keep(b []byte) []byte {
	switch {
	case b == nil:
		return nil
	case len(b) == 0:
		return []byte{}
	}
	r.bytes = append(r.bytes, b...)
	return slices.Clip(r.bytes[len(r.bytes)-len(b):])
}

func (r *round) reset() {
	clear(r.items)
	r.items, r.bytes = r.items[:0], r.bytes[:0]
}

// queues divides the records that wait among their partitions.
func (r *round) queues() (all []*queue) {
	byPartition := map[int32]*queue{}
	for i := range r.items {
		it := &r.items[i]
		if it.state != isWaiting {
			continue
		}
		q := byPartition[it.partition]
		if q == nil {
			q = &queue{partition: it.partition, recordsMax: roundRecords}
			byPartition[it.partition], all = q, append(all, q)
		}
		q.items = append(q.items, it)
	}
	return all
}
