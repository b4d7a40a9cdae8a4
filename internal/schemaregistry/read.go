package schemaregistry

import (
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

const (
	readBytes = 1 << 20
	// damagedOffsetsMax bounds the search for the end of a damaged stretch in one read.
	damagedOffsetsMax = 1000
)

// A chunk is the leader's answer to one read. It has batches, or an offset to skip to, or neither at the end of the log.
type chunk struct {
	End     int64  // the high watermark
	SkipTo  int64  `json:",omitempty"`
	Damage  string `json:",omitempty"` // why the offsets below SkipTo cannot be read; empty if they have no records
	batches []byte
}

// ledPartition returns the topic's partition if this broker leads it in the epoch of a position.
func (r *Registry) ledPartition(at position) (*replica.Partition, *storage.Log, error) {
	p := r.options.Replica(at.Topic, 0)
	if p == nil {
		return nil, nil, fmt.Errorf("broker %d has no replica of it", r.options.NodeID)
	}
	log := p.Log()
	if err := p.CheckCurrentLeader(replica.Epoch(at.Epoch)); err != nil {
		return nil, nil, err
	}
	if log == nil || !p.HighWatermarkCurrent() {
		return nil, nil, errors.New("its new leader does not know yet which records are committed")
	}
	return p, log, nil
}

// readOwn reads committed records from this broker's log, as its leader.
func (r *Registry) readOwn(from position) (chunk, error) {
	p, log, err := r.ledPartition(from)
	if err != nil {
		return chunk{}, err
	}
	end := p.HighWatermark()
	c := chunk{End: int64(end)}
	switch at := storage.Offset(from.Offset); {
	case at >= end:
	case at < log.StartOffset():
		c.SkipTo = int64(log.StartOffset())
	default:
		c.batches, err = readBatches(log, at, end)
		if _, damaged := errors.AsType[*storage.CorruptError](err); damaged && len(p.Metadata().Replicas) == 1 {
			c.SkipTo, c.Damage = int64(endOfDamage(log, at, end)), err.Error() // no other replica can repair it. keeps I6
		} else if err != nil {
			return chunk{}, err
		} else if len(c.batches) == 0 {
			c.SkipTo = c.End
		}
	}
	return c, p.CheckLeader(replica.Epoch(from.Epoch)) // else the log may have been truncated meanwhile
}

func readBatches(log *storage.Log, at, end storage.Offset) ([]byte, error) {
	d, err := log.Read(at, storage.ReadOptions{MaxBytes: readBytes, Limit: end, MinOneBatch: true})
	if err != nil {
		return nil, err
	}
	defer d.Release()
	batches := make([]byte, d.Size)
	rest := batches
	for _, region := range d.Regions {
		if n, err := region.File.ReadAt(rest[:region.Len], region.Pos); int64(n) < region.Len {
			return nil, err
		}
		rest = rest[region.Len:]
	}
	return batches, nil
}

// endOfDamage returns the next offset at which a read does not meet damage.
func endOfDamage(log *storage.Log, at, end storage.Offset) storage.Offset {
	last := min(end, at+damagedOffsetsMax)
	for at++; at < last; at++ {
		d, err := log.Read(at, storage.ReadOptions{MaxBytes: 1, Limit: end, MinOneBatch: true})
		d.Release()
		if _, damaged := errors.AsType[*storage.CorruptError](err); !damaged {
			break
		}
	}
	return at
}
