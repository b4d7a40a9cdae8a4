package scrub

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// positionInterval is how often a pass stores its position.
const positionInterval = 30 * time.Second

// runPasses begins each pass where the last unfinished one was, so that a node that restarts often still reads all its logs. keeps I11
func (s *Scrubber) runPasses(ctx context.Context) {
	from, err := s.o.Logs.ScrubPosition()
	if err != nil {
		s.o.Log.Warn("cannot read where the scrub was, so it starts over", "error", err)
	}
	for ended := (time.Time{}); timing.Sleep(ctx, tick); {
		if s.o.BytesPerSecond() == 0 || (!ended.IsZero() && time.Since(ended) < s.o.Interval) {
			continue
		}
		s.pass(ctx, from)
		ended = time.Now()
		s.passes.Add(1)
	}
}

func comparePartitions(a, b storage.TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// pass scans the replicated logs from a position to the end, and then those before it.
func (s *Scrubber) pass(ctx context.Context, from logdir.ScrubPosition) {
	alone := func(p *replica.Partition) bool { return len(p.Metadata().Replicas) < 2 } // keeps I4
	all := slices.DeleteFunc(s.o.Replicas.Partitions(), alone)
	slices.SortFunc(all, func(a, b *replica.Partition) int { return comparePartitions(a.TopicPartition(), b.TopicPartition()) })
	at, stored := from, time.Now()
	scan := func(p *replica.Partition, first, end storage.Offset) {
		s.scan(ctx, p, first, end, func(base storage.Offset) {
			if at = (logdir.ScrubPosition{Partition: p.TopicPartition(), Offset: base}); time.Since(stored) >= positionInterval {
				s.storePosition(at)
				stored = time.Now()
			}
		})
	}
	// split returns the offset of a partition at which the two halves of the pass meet.
	split := func(p *replica.Partition) storage.Offset {
		switch comparePartitions(p.TopicPartition(), from.Partition) {
		case -1:
			return math.MaxInt64
		case 0:
			return from.Offset
		}
		return 0
	}
	for _, p := range all {
		scan(p, split(p), math.MaxInt64)
	}
	for _, p := range all {
		scan(p, 0, split(p))
	}
	if ctx.Err() != nil && at != from {
		s.storePosition(at)
	}
}

func (s *Scrubber) storePosition(at logdir.ScrubPosition) {
	if err := s.o.Logs.StoreScrubPosition(at); err != nil {
		s.o.Log.Warn("cannot store where the scrub is, so a restart repeats a part of it", "error", err)
	}
}

// scan checks the segments whose base offsets lie in [first, end). It calls reached before each.
func (s *Scrubber) scan(ctx context.Context, p *replica.Partition, first, end storage.Offset, reached func(storage.Offset)) {
	log := p.Log()
	if log == nil || first >= end || ctx.Err() != nil {
		return
	}
	if log.CheckFiles() != nil { // the log has failed, or its disk is full
		return
	}
	s.checkFirstBatches(ctx, p)
	failure := log.CheckEpochs() // otherwise a wrong cache would make sound batches look corrupt
	for _, segment := range log.LogSegments() {
		if base := segment.BaseOffset(); first <= base && base < end && ctx.Err() == nil {
			reached(base)
			failure = cmp.Or(s.scanSegment(ctx, p, log, segment), failure)
		}
	}
	failure = cmp.Or(failure, log.CheckTxnIndexes())
	if failure != nil && ctx.Err() == nil && !p.Gone() {
		s.o.Log.Warn("the scrub of a partition failed and is retried", "partition", p.TopicPartition().String(), "error", failure)
		log.RequestScrub()
	}
}

// scanSegment marks a segment as damaged if it cannot be opened, has an invalid batch, or has a gap that the metadata does not permit.
func (s *Scrubber) scanSegment(ctx context.Context, p *replica.Partition, log *storage.Log, segment *storage.Segment) error {
	if err := log.WithLock(func(h storage.Locked) error { return h.CheckIdentity(segment) }); err != nil && segment.Unproven() {
		return nil // the scan below meets any other error again
	}
	found, err := verifySegment(ctx, log, segment, func(n int) error {
		s.bytes.Add(int64(n))
		return s.limiter.Wait(ctx, n)
	})
	switch {
	case errors.Is(err, storage.ErrSegmentGone):
		return nil
	case errors.Is(err, fs.ErrPermission):
		s.markDamaged(p, log, segment, err)
		return nil
	}
	if i := slices.IndexFunc(found, func(d CorruptRange) bool { return !d.isGap() }); i >= 0 {
		s.markDamaged(p, log, segment, errors.New(found[i].describe()))
		return err
	}
	forbidden := func(gap CorruptRange) bool { return gap.To > log.Limits().CompactedTo }
	if slices.ContainsFunc(found, forbidden) { // a follower can copy a gap before it learns the limit that permits it
		if err := s.o.Replicas.AwaitLimits(ctx); err != nil {
			return fmt.Errorf("asking the controller whether compaction explains a gap: %w", err)
		}
	}
	for _, d := range found {
		damaged := forbidden(d)
		if !damaged && len(found) == 1 && err == nil {
			damaged, err = s.onlyHere(ctx, p, d)
		}
		if damaged {
			s.markDamaged(p, log, segment, errors.New(d.describe()))
			break
		}
	}
	return err
}

// onlyHere reports whether a gap is a lost file from before the partition had limits: this replica has not compacted those offsets, and
// remote storage or every other replica answers with records there.
func (s *Scrubber) onlyHere(ctx context.Context, p *replica.Partition, gap CorruptRange) (bool, error) {
	sources := s.sources(p, p.Metadata())
	mayBeCompacted := (p.Log().Config().Compact && p.Log().Rewriting()) || gap.From < s.o.Logs.CleanedTo(p.TopicPartition())
	if gap.Pos < gap.segment.Size() || mayBeCompacted || len(sources) == 0 {
		return false, nil
	}
	allHave := true
	for _, source := range sources {
		e, err := (&batchReader{fetch: source.Fetch}).at(ctx, max(gap.From, p.Log().StartOffset()))
		has := err == nil && e.BaseOffset() < gap.To
		if !source.Remote {
			allHave = allHave && has
		} else if !errors.Is(err, ErrLacks) {
			return has, err
		}
	}
	return allHave && !sources[0].Remote, nil
}
