package api

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/wire"
)

const (
	// restoreTimeout bounds the wait for followers. It is below the client's timeout, so that it gets the cause.
	restoreTimeout = 20 * time.Second
	restoresAtOnce = 16
)

// A restoreWrite is one write of a restore or a mirror, on its way through the steps of Backup.restore.
type restoreWrite struct {
	replica.RestoreWrite
	seal      bool
	newStart  replica.Offset // 0 if no records are deleted
	partition *replica.Partition
	erased    *erasedkeys.Set
	gapsEnd   replica.Offset // 0 if no gaps need to be permitted
	written   replica.Restored
	err       error
}

// restore takes each step for all partitions before the next, so that they share their fsyncs, metadata commits and waits.
func (h *Backup) restore(
	ctx context.Context, req *wire.Request, img *metadata.Image, asked []private.RestoreWrite, batches [][]byte,
) []private.BackupResult {
	writes := h.admitWrites(req, img, asked, batches)
	ctx, cancel := context.WithTimeout(ctx, restoreTimeout)
	defer cancel()
	forEach := func(step func(*restoreWrite, context.Context) error) {
		for _, w := range writes {
			if w.err == nil {
				w.err = step(w, ctx)
			}
		}
	}
	forEach((*restoreWrite).proposeGaps)
	forEach((*restoreWrite).permitGaps)
	appendRestored(writes)
	forEach((*restoreWrite).awaitCommit)
	forEach((*restoreWrite).awaitStart)

	results := make([]private.BackupResult, len(writes))
	for i, w := range writes {
		results[i] = backupResult(w.err)
		results[i].End = int64(w.written.End)
		results[i].Start = int64(max(w.written.Start, w.newStart))
	}
	return results
}

// admitWrites finds the partition of each write, or sets its error.
func (h *Backup) admitWrites(req *wire.Request, img *metadata.Image, asked []private.RestoreWrite, batches [][]byte) []*restoreWrite {
	writes := make([]*restoreWrite, len(asked))
	erased := map[[16]byte]*erasedkeys.Set{}
	for i, a := range asked {
		w := &restoreWrite{seal: a.Seal, newStart: replica.Offset(a.Start)}
		w.After, w.Start, w.Batches = replica.Offset(a.After), replica.Offset(max(a.Start, a.Reach)), batches[i]
		writes[i] = w
		if w.partition, w.Mirror, w.err = h.closedPartition(img, a); w.err != nil {
			continue
		}
		topic := w.partition.TopicPartition().Topic
		switch {
		case w.Mirror != "":
			w.gapsEnd = w.GapsEnd()
		case w.seal: // until now, a restored log could have any gaps
			w.gapsEnd = max(w.After, w.Start)
			if a.Partition == 0 {
				h.Audit.Backup(req.Session(), fmt.Sprintf("complete the restore of topic %s from %s", topic, a.Origin))
			}
		}
		if _, known := erased[a.TopicID]; !known && a.Size > 0 && w.Mirror == "" {
			erased[a.TopicID] = h.Erasures(img).ForRestore(a.Source.TopicID, a.Source.Time, a.Source.Topic, topic)
		}
		w.erased = erased[a.TopicID]
	}
	return writes
}

// closedPartition finds a partition that the restore or mirror with w's origin may write.
func (h *Backup) closedPartition(img *metadata.Image, w private.RestoreWrite) (*replica.Partition, private.MirrorState, error) {
	t := img.TopicByID(w.TopicID)
	if t == nil {
		return nil, "", kerr.UnknownTopicID
	}
	p := h.Replicas.PartitionByID(t.ID, w.Partition)
	if p == nil {
		return nil, "", kerr.NotLeaderForPartition
	}
	origin, closed := img.Restoring(t)
	mirror := private.MirrorState(w.Origin)
	onlyAsks := w.Size == 0 && w.Start == 0 && w.Reach == 0 && !w.Seal
	switch {
	case w.Start < 0 || max(w.Start, w.Reach) > 1<<62 || (mirror == private.Moved && !onlyAsks):
		return nil, "", kerr.InvalidRequest
	case closed && origin == w.Origin:
		return p, "", nil
	case closed: // or this broker has not seen the change yet
		return nil, "", fmt.Errorf("another restore has taken topic %s: %w", t.Name, kerr.FencedLeaderEpoch)
	case img.Mirror(t).State == "":
		return nil, "", fmt.Errorf("topic %s is open to clients: %w", t.Name, kerr.PolicyViolation)
	}
	return p, mirror, nil // the partition compares the states, under its lock
}

func (w *restoreWrite) proposeGaps(context.Context) error {
	if w.gapsEnd == 0 {
		return nil
	}
	return w.partition.ProposeGaps(w.gapsEnd)
}

func (w *restoreWrite) permitGaps(ctx context.Context) error {
	if w.gapsEnd == 0 {
		return nil
	}
	return w.partition.PermitGaps(ctx, w.gapsEnd)
}

// appendRestored appends to all logs, and then makes them durable.
func appendRestored(writes []*restoreWrite) {
	admitted := slices.DeleteFunc(slices.Clone(writes), func(w *restoreWrite) bool { return w.err != nil })
	for _, got := range scatter.Ask(admitted, restoresAtOnce, (*restoreWrite).append).Gather() {
		got.From.written, got.From.err = got.Value, got.Err
	}
	for _, w := range writes {
		if w.partition != nil {
			w.err = cmp.Or(w.err, w.partition.SyncRestored())
		}
	}
}

func (w *restoreWrite) append() (replica.Restored, error) {
	if w.seal {
		return w.partition.Seal(w.RestoreWrite)
	}
	w.Batches, _ = w.erased.Filter(w.partition.TopicPartition().Partition).Batches(w.Batches) // while they have the source's leader epochs
	written, err := w.partition.Restore(w.RestoreWrite)
	if log := w.partition.Log(); log != nil {
		log.AwaitJournal()
	}
	return written, err
}

// awaitCommit waits for the followers, and then proposes the log start offset.
func (w *restoreWrite) awaitCommit(ctx context.Context) error {
	// A question is answered at once: a truncated log can end inside a gap, which followers pass only with the next batch.
	if !w.seal && len(w.Batches) == 0 && w.Start == 0 {
		return nil
	}
	err := w.partition.AwaitCommit(ctx, w.written.Epoch, w.written.End)
	if err == nil && w.newStart > 0 {
		_, err = w.partition.RaiseLogStart(w.newStart)
	}
	return err
}

func (w *restoreWrite) awaitStart(ctx context.Context) (err error) {
	switch {
	case w.newStart == 0:
	case w.seal:
		err = w.partition.AwaitLogStart(ctx, w.newStart)
	default: // a mirror repeats it for a new leader, so it need not wait for the followers
		_, err = w.partition.DeleteRecords(ctx, w.newStart)
	}
	return err
}
