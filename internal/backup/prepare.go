package backup

import (
	"fmt"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/record"
)

// prepare makes batches fit for the target, and drops those that end below from. It may change them in place.
func prepare(batches []byte, from record.Offset) ([]byte, error) {
	var rebuilt []byte // all entries so far, once one of them has changed its size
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

// shiftProducer changes a batch's producer id in place. The extent's checksum has covered the batch since its own was checked.
// keeps I9
func shiftProducer(e record.Entry) error {
	b := e.Batch()
	if e.Magic() < 2 || !b.HasProducer() {
		return nil
	}
	if b.ProducerID() > math.MaxInt64-producerShift {
		return fmt.Errorf("the producer id %d at offset %d is too large to restore", b.ProducerID(), b.BaseOffset())
	}
	b.SetProducer(b.ProducerID()+producerShift, b.ProducerEpoch(), b.BaseSequence())
	return nil
}

// appendWithoutHorizon appends a batch without its delete horizon, so that the target's cleaner sets a new one. The source's may
// have passed, and then one cleaning would remove a tombstone together with a value that a consumer has just read. keeps I10
func appendWithoutHorizon(dst []byte, old record.Batch, r *record.Reader) ([]byte, error) {
	if err := r.Reset(old, record.DefaultDecompressMax); err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	b.BaseOffset, b.LastOffsetDelta, b.LeaderEpoch = old.BaseOffset(), old.LastOffsetDelta(), old.LeaderEpoch()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = old.ProducerID(), old.ProducerEpoch(), old.BaseSequence()
	b.Codec, b.Attributes = old.Codec(), old.Attributes()&^record.AttrDeleteHorizon
	for r.Next() {
		b.AddAt(int32(r.Record().Offset-b.BaseOffset), *r.Record())
	}
	if err := r.Err(); err != nil {
		return nil, err
	}
	return b.Batch(dst)
}

// appendConverted appends a message of format 0 or 1 as a batch. A message has no field for the leader epoch, so a former leader
// would take it for one of its own epoch, truncate it, and fetch it again without end.
func appendConverted(dst []byte, e record.Entry, r *record.Reader) ([]byte, error) {
	if err := r.ResetEntry(e, record.DefaultDecompressMax); err != nil {
		return nil, err
	}
	b := record.NewBuilder()
	if b.Codec = e.Codec(); e.IsLogAppendTime() {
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
