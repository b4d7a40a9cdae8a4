package backup

import (
	"context"
	"errors"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// What a failover leaves behind is a loss of the new main cluster, and the old one has its copy. Package lostrecords identifies and orders
// records by leader epoch and offset, but the epochs of two clusters are unrelated. So the old cluster's batches, and those that both have,
// get one epoch that precedes all of the new cluster's.

// A tailError is a failure of the former main cluster. It has no Unwrap method, so RestoreLoss does not retry it:
// a Tail describes one leader epoch, and only the caller can describe the next one.
type tailError struct{ error }

// A TailRestorer restores the records that only a former main cluster has. It is not safe for concurrent use.
type TailRestorer struct {
	successor *Cluster
	written   map[client.TopicPartition]int64 // records, by all calls of Restore
}

// NewTailRestorer returns a TailRestorer for one command.
func NewTailRestorer(successor *Cluster) *TailRestorer {
	return &TailRestorer{successor: successor, written: map[client.TopicPartition]int64{}}
}

// Restore is RestoreLoss for one partition. It retries only the successor's failures. After a transient error, call it again
// with a Tail from new metadata. The records that earlier calls have written still count as Restored.
func (r *TailRestorer) Restore(ctx context.Context, t transfer.Tail) (LossResult, error) {
	loss := metadata.Loss{
		Topic: t.Log.Topic, TopicID: kmeta.UUID(t.Successor).String(), Partition: t.Log.Partition,
		From: record.Offset(t.Fork), To: record.Offset(t.End), Epoch: tailEpoch(t), TimeMs: t.OpenedMs,
	}
	incident := metadata.Incident{StoredLoss: metadata.StoredLoss{Loss: loss, ID: loss.ID()}}
	result, err := RestoreLoss(ctx, r.successor, &Inventory{}, incident, LossOptions{tail: &t})

	earlier := min(r.written[t.Log.TopicPartition], result.Counts[lostrecords.Present])
	result.Counts[lostrecords.Present] -= earlier
	result.Counts[lostrecords.Restored] += earlier
	r.written[t.Log.TopicPartition] += result.written

	if failure, ok := errors.AsType[tailError](err); ok {
		return result, fmt.Errorf("the old main cluster: %w", failure.error)
	}
	return result, err
}

// CoversTail reports whether a TailRestorer has left out only records that are obsolete. It fails if another run can write more.
func (r LossResult) CoversTail(t transfer.Tail) (bool, error) {
	if r.Refused > 0 {
		return false, fmt.Errorf("the new main cluster has not taken %d records of %s: %w", r.Refused, t.Log.Topic, r.Refusal)
	}
	if n := r.Counts[lostrecords.Unfinished]; n > 0 {
		return false, client.Transientf("an open transaction in the new main cluster may replace %d records", n)
	}
	n := r.Counts
	uncertain := n[lostrecords.Undecided] + n[lostrecords.LikelyCommitted] + n[lostrecords.LikelyAborted]
	return n[lostrecords.Deleted]+uncertain == 0, nil
}

// tailEpoch is negative, and rises from one failover to the next, so that the restored records of each keep their identity and order.
func tailEpoch(t transfer.Tail) record.Epoch {
	const msPerEpoch = 2000 // enough until the year 2106
	return record.Epoch(math.MinInt32 + t.CreatedMs/msPerEpoch)
}

// markCommon gives a batch of the partition the tail's epoch, if the former main cluster has it too.
func (r *lossRestore) markCommon(e record.Entry) {
	if t := r.o.tail; t != nil && e.Magic() == 2 && int64(e.BaseOffset()) < t.Fork {
		e.Batch().SetLeaderEpoch(tailEpoch(*t))
	}
}

// readTail is the read function of a lostCopy.
func (r *lossRestore) readTail(ctx context.Context, each func(record.Batch) error) error {
	const bytesPerRequest = 512 << 10
	t := r.o.tail
	log := t.From.ReadLog(t.Log, max(min(r.liveFrom, t.Fork), t.Start), t.End, nil)
	for log.Offset < log.End {
		var batches []byte
		for log.Offset < log.End && len(batches) < bytesPerRequest {
			e, err := log.Next(ctx)
			if err != nil {
				return tailError{err}
			}
			if e.Magic() < 2 {
				return fmt.Errorf("%s has messages of an old format at offset %d, which can only be exported", t.Log, e.BaseOffset())
			}
			e.Batch().SetLeaderEpoch(tailEpoch(*t))
			batches = append(batches, e...)
		}
		if err := r.eachUnerased(ctx, batches, each); err != nil {
			return err
		}
	}
	return nil
}
