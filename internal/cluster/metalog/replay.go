package metalog

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// A State is the result of replaying the committed log up to End.
type State struct {
	Image *metadata.Image
	End   Offset
	// InTransaction means that a metadata transaction is open. Image lacks its records.
	InTransaction bool
	Err           error // not nil: the log has failed, and no later State follows
}

// State returns the replayed state, which is updated after each committed batch.
func (l *Log) State() *watch.Value[State] { return l.state }

// Image is the newest committed image.
func (l *Log) Image() *metadata.Image { return l.state.Load().Image }

// ImageAtOpen is the image of the committed records that the log already had when it was opened.
func (l *Log) ImageAtOpen() *metadata.Image { return l.found.Load() }

// Commit lets the records below offset be replayed.
func (l *Log) Commit(offset Offset) {
	if offset > l.commit.Load() {
		l.commit.Store(offset)
	}
}

// Committed is the highest offset given to Commit.
func (l *Log) Committed() Offset { return l.commit.Load() }

// Fail records that the log can no longer be trusted. keeps I5
func (l *Log) Fail(err error) {
	l.deltaMu.Lock()
	defer l.deltaMu.Unlock()
	if s := l.state.Load(); s.Err == nil {
		guard.LogOffline.Error(l.o.Logger, "the metadata log failed: this node cannot change or follow metadata until it is restarted",
			"error", err)
		s.Err = fmt.Errorf("metadata log: %w", err)
		l.state.Store(s)
	}
}

// TakeDelta returns the change since its last call. The first call returns an empty change of the newest image.
func (l *Log) TakeDelta() *metadata.Delta {
	l.deltaMu.Lock()
	before, after, pending := l.taken, l.Image(), l.pending
	l.taken, l.pending = after, metadata.Pending{}
	l.deltaMu.Unlock()
	if before == nil {
		before = after
	}
	return pending.Delta(before, after)
}

// descriptorPause is the wait before a read is retried that failed for lack of file descriptors.
const descriptorPause = 100 * time.Millisecond

func (l *Log) runReplay(ctx context.Context) {
	for ctx.Err() == nil && l.state.Load().Err == nil {
		from := l.state.Load().End
		commit, err := l.commit.Await(ctx, func(o Offset) bool { return o > from })
		if err != nil {
			return
		}
		if err := l.replay(from, commit); storage.IsTemporary(err) {
			timing.Sleep(ctx, descriptorPause)
		} else if err != nil {
			l.Fail(err)
		}
	}
}

// replay advances the image from an offset towards commit. One call applies an installed snapshot, or the batches of one read. keeps I2
func (l *Log) replay(from, commit Offset) error {
	if img := l.installed.Swap(nil); img != nil {
		before := l.replayer.Image()
		img = img.Succeeding(before)
		l.replayer = metadata.NewReplayer(img)
		l.publishState(img.Offset()+1, func(p *metadata.Pending) {
			p.AddAll(before)
			p.AddAll(img)
		})
		return nil
	}
	batches, err := l.Read(from, commit)
	if errors.Is(err, ErrCompacted) && l.installed.Load() != nil {
		return nil
	}
	if err != nil {
		return err
	}
	for _, b := range batches {
		recs, err := readRecords(b, nil)
		var delta *metadata.Delta
		if err == nil {
			_, delta, err = l.replayer.Replay(recs, b.LastOffset(), b.LeaderEpoch())
		}
		if err != nil {
			return fmt.Errorf("%s: batch at offset %d: %w", l.Dir(), b.BaseOffset(), err)
		}
		if l.o.Replayed != nil {
			l.o.Replayed(delta, time.UnixMilli(b.MaxTimestamp()))
		}
		if b.LastOffset() < l.endAtOpen {
			l.found.Store(l.replayer.Image())
		}
		l.sinceSnapshot.Add(int64(len(b)))
		l.publishState(b.LastOffset()+1, func(p *metadata.Pending) { p.Add(delta) })
	}
	if l.sinceSnapshot.Load() > l.o.SnapshotBytes {
		select {
		case l.snapshotDue <- struct{}{}:
		default:
		}
	}
	return nil
}

// publishState publishes the replayer's image as the State at end. addChanges adds what has changed to the next TakeDelta.
func (l *Log) publishState(end Offset, addChanges func(*metadata.Pending)) {
	l.deltaMu.Lock()
	defer l.deltaMu.Unlock()
	if l.state.Load().Err != nil {
		return
	}
	if l.taken != nil {
		addChanges(&l.pending)
	}
	l.state.Store(State{Image: l.replayer.Image(), End: end, InTransaction: l.replayer.InTransaction()})
}

// readRecords decodes those metadata records of a batch whose values start with a prefix, or all if there is none.
// The records share no memory with the batch.
func readRecords(b record.Batch, prefixes [][]byte) (recs []kmeta.Record, err error) {
	if b.IsControl() {
		return nil, nil
	}
	var r record.Reader
	if err := r.Reset(b, BatchBytesMax); err != nil {
		return nil, err
	}
	for r.Next() {
		begins := func(prefix []byte) bool { return bytes.HasPrefix(r.Record().Value, prefix) }
		if len(prefixes) > 0 && !slices.ContainsFunc(prefixes, begins) {
			continue
		}
		rec, _, err := kmeta.ReadValue(bytes.Clone(r.Record().Value))
		if err != nil {
			return nil, fmt.Errorf("record %d: %w", len(recs), err)
		}
		recs = append(recs, rec)
	}
	return recs, r.Err()
}
