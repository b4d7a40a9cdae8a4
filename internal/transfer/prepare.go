package transfer

import (
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// ProducerShift is added to the producer ids of restored batches. The ids that a cluster allocates stay below it.
// So no producer of the target, present or future, has the id of a restored one. keeps I2
const ProducerShift = 1 << 48

// Prepare rewrites batches for the target: it shifts producer ids, removes delete horizons and converts old message formats.
// It drops the batches that end below from, and may change its argument in place.
func Prepare(batches []byte, from record.Offset) ([]byte, error) {
	var rebuilt []byte // nil until a batch changes its size; from then on a copy of all batches so far
	var reader record.Reader
	for rest := batches; len(rest) > 0; {
		e, err := record.FirstEntry(rest)
		if err != nil {
			return nil, err
		}
		before := batches[:len(batches)-len(rest)]
		rest = rest[len(e):]
		if e.LastOffset() < from {
			batches = rest
			continue
		}
		if err := shiftProducer(e); err != nil {
			return nil, err
		}
		needsRebuilding := e.Magic() < 2 || (e.Batch().HasDeleteHorizon() && e.Batch().Count() > 0)
		if needsRebuilding && rebuilt == nil {
			rebuilt = slices.Clone(before)
		}
		switch {
		case e.Magic() < 2:
			rebuilt, err = appendConverted(rebuilt, e, &reader)
		case needsRebuilding:
			rebuilt, err = appendWithoutHorizon(rebuilt, e.Batch(), &reader)
		case rebuilt != nil:
			rebuilt = append(rebuilt, e...)
		}
		if err != nil {
			return nil, fmt.Errorf("the batch at offset %d: %w", e.LastOffset(), err)
		}
	}
	if rebuilt != nil {
		return rebuilt, nil
	}
	return batches, nil
}

// shiftProducer adds ProducerShift to a batch's producer id, in place. Recomputing the batch's CRC hides no corruption:
// the caller has checked it, or a checksum that covers it. keeps I2
func shiftProducer(e record.Entry) error {
	b := e.Batch()
	if e.Magic() < 2 || !b.HasProducer() {
		return nil
	}
	if b.ProducerID() > math.MaxInt64-ProducerShift {
		return fmt.Errorf("the producer id %d at offset %d is too large to restore", b.ProducerID(), b.BaseOffset())
	}
	b.SetProducer(b.ProducerID()+ProducerShift, b.ProducerEpoch(), b.BaseSequence())
	return nil
}

// appendWithoutHorizon appends a batch without its delete horizon, so that the target's log cleaner sets a new one. The old horizon may
// have passed. Then one cleaning would remove a tombstone together with a value that a consumer has just read. keeps I3
func appendWithoutHorizon(dst []byte, old record.Batch, r *record.Reader) ([]byte, error) {
	if err := r.Reset(old, record.DefaultDecompressMax); err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	b.BaseOffset, b.LastOffsetDelta, b.LeaderEpoch = old.BaseOffset(), old.LastOffsetDelta(), old.LeaderEpoch()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = old.ProducerID(), old.ProducerEpoch(), old.BaseSequence()
	b.Codec = old.Codec()
	b.Attributes = old.Attributes() &^ record.AttrDeleteHorizon
	for r.Next() {
		b.AddAt(int32(r.Record().Offset-b.BaseOffset), *r.Record())
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	return b.Batch(dst)
}

// appendConverted appends a message of format 0 or 1 as a batch of format 2. The old formats have no leader epoch. A former leader
// would count such a message to its own epoch, truncate it, and fetch it again without end.
func appendConverted(dst []byte, e record.Entry, r *record.Reader) ([]byte, error) {
	if err := r.ResetEntry(e, record.DefaultDecompressMax); err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	b.Codec = e.Codec()
	if e.IsLogAppendTime() {
		b.Attributes = record.AttrLogAppendTime
	}
	for r.Next() {
		if b.Len() == 0 {
			b.BaseOffset = r.Record().Offset
		}
		b.AddAt(int32(r.Record().Offset-b.BaseOffset), *r.Record())
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	b.LastOffsetDelta = int32(e.LastOffset() - b.BaseOffset)
	return b.Batch(dst)
}
