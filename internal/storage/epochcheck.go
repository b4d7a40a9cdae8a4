package storage

import (
	"errors"
	"io"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A leader-epoch-checkpoint can be well-formed and wrong, and replicas that truncate by it diverge. So it is
// compared with the batches (I14). Epochs never fall within a log, so the batches next to each entry decide.
//
// Opening a log checks only its last segment with records, to keep the start fast. The older ones are checked
// by CheckEpochs, at the latest when a lookup depends on them.

// CheckEpochs compares the leader epoch cache with the segments that opening the log did not check, and rebuilds
// it from the batches if they disagree. After one success it does nothing.
func (l *Log) CheckEpochs() error {
	if l.epochsUncheckedTo.Load() < 0 {
		return nil
	}
	agree, err := l.epochsAgree(l.list())
	if err == nil && !agree {
		l.lockFiles()
		if err = l.usable(); err == nil {
			err = l.correctEpochs(0)
		}
		l.unlockFiles()
	}
	if err == nil {
		l.epochsUncheckedTo.Store(-1)
	}
	return err
}

// checkNewestEpochs checks the last segment with records, and leaves those before it to CheckEpochs.
func (op *loader) checkNewestEpochs() error {
	op.epochsUncheckedTo.Store(-1)
	segs := op.segments.Load()
	n := len(segs) - 1
	for n > 0 && segs[n].Size() == 0 {
		n--
	}
	var deletedTo Offset
	if epochs := op.epochs.list(); len(epochs) > 0 && epochs[0].StartOffset > op.StartOffset() {
		n = 0
		if !op.clean { // a crash, or the replay of the journal, shows records again whose epochs DeleteRecords has removed
			deletedTo = epochs[0].StartOffset
		}
	}
	agree, err := op.epochsAgree(segs[n:])
	switch {
	case err != nil:
		return err
	case !agree:
		return op.correctEpochs(deletedTo)
	case n > 0:
		op.epochsUncheckedTo.Store(int64(segs[n].base))
	}
	return nil
}

// epochsAgree compares the cache with the first batch of each segment, the batches around each entry, and the last batch.
func (l *Log) epochsAgree(segs []*Segment) (bool, error) {
	for i, s := range segs {
		last := i == len(segs)-1 || segs[i+1].Size() == 0
		stops := []Offset{s.base}
		for _, e := range l.epochs.list() {
			if e.StartOffset > s.base && (last || e.StartOffset <= segs[i+1].base) {
				stops = append(stops, e.StartOffset)
			}
		}
		if last {
			stops = append(stops, l.EndOffset())
		}
		agree, err := l.epochsAgreeAt(s, stops)
		if errors.Is(err, ErrSegmentGone) || errors.Is(err, io.ErrUnexpectedEOF) { // deleted or truncated meanwhile
			continue
		}
		if err != nil || !agree {
			return false, err
		}
	}
	return true, nil
}

// epochsAgreeAt checks the batches of s on both sides of each of the ascending offsets.
func (l *Log) epochsAgreeAt(s *Segment, stops []Offset) (bool, error) {
	if s.Size() == 0 {
		return true, nil
	}
	f, err := s.Acquire()
	if err != nil {
		return false, err
	}
	defer s.Release()
	scan := batchfile.ScanHeaders(f, 0, s.Size(), batchfile.LocateChunk)
	defer scan.Close()
	for _, stop := range stops {
		if stop > s.base {
			x, err := s.indexes()
			if err != nil {
				return false, err
			}
			before, _, err := x.Lookup(stop - 1)
			if err != nil && !logfile.NeedsRebuild(err) {
				return false, err
			}
			scan.NextPos = max(scan.NextPos, int64(before.Pos))
		}
		for scan.Next() {
			epoch, first := scan.Header.LeaderEpoch(), max(scan.First, l.StartOffset())
			if epoch >= 0 && first <= scan.Last && (epoch != l.Epochs().At(first) || epoch != l.Epochs().At(scan.Last)) {
				return false, nil
			}
			if scan.First >= stop {
				break
			}
		}
	}
	return true, scan.Err
}

// correctEpochs replaces the cache by what the batches say, unless their headers are unsound. Then a batch is more likely
// corrupt than the cache. A scrub will find it, and needs the cache to repair it. It reports a difference from an offset on.
// The files are locked.
func (l *Log) correctEpochs(reportFrom Offset) error {
	was := l.epochs.list()
	sound, err := l.rebuildEpochs()
	if err != nil || !sound {
		l.RequestScrub()
		return err
	}
	if now := l.epochs.list(); !slices.Equal(was, startingAt(now, reportFrom)) {
		l.event(EventEpochsRebuilt, -1,
			"%s disagreed with the batches and was rebuilt from them: it had %v, and has %v (epoch, start offset)",
			logfile.LeaderEpochs, was, now)
	}
	return l.storeEpochs(math.MaxInt64)
}

// rebuildEpochs reads the epochs from the batches. It keeps the entries that no batch contradicts: those of remote
// segments, of gaps that compaction left, and of a leader that has not written yet. The headers are sound if all can
// be parsed, their offsets rise up to the log's end, and their epochs never fall. Otherwise only an empty cache is replaced. mu is held.
func (l *Log) rebuildEpochs() (sound bool, err error) {
	old := l.epochs.list()
	var rebuilt EpochHistory
	latest, gapStart := Epoch(-1), Offset(0)
	keepInGap := func(gapEnd Offset, next Epoch) {
		for _, e := range old {
			if gapStart <= e.StartOffset && e.StartOffset <= gapEnd && latest < e.Epoch && e.Epoch <= next {
				rebuilt = append(rebuilt, e)
			}
		}
	}
	ordered := true
	parsed, err := l.scanEpochChanges(func(b batchfile.Location, epoch Epoch) {
		if epoch > latest {
			keepInGap(b.First, epoch)
			rebuilt, _ = withEpoch(rebuilt, epoch, b.First)
			latest = epoch
		}
		epochFalls := 0 <= epoch && epoch < latest
		if epochFalls || b.First < gapStart || b.Last >= l.EndOffset() {
			ordered = false
		}
		gapStart = b.Last + 1
	})
	sound = parsed && ordered
	if err != nil || (!sound && len(old) > 0) {
		return sound, err
	}
	keepInGap(math.MaxInt64, math.MaxInt32)
	rebuilt = startingAt(rebuilt, l.StartOffset())
	l.epochs.entries.Store(&rebuilt)
	return sound, nil
}

// scanEpochChanges calls each with the batches of the log, but skips the rest of a segment if the next one begins in
// the same epoch, and the cache agrees with that. parsed is false if a malformed header has hidden the rest of a segment.
func (l *Log) scanEpochChanges(each func(b batchfile.Location, epoch Epoch)) (parsed bool, _ error) {
	segs := slices.DeleteFunc(slices.Clone(l.list()), func(s *Segment) bool { return s.Size() == 0 })
	firstEpochs := make([]Epoch, len(segs))
	for i, s := range segs {
		_, err := eachHeader(s, batchfile.LocateChunk, func(scan *batchfile.Scanner) bool {
			firstEpochs[i] = scan.Header.LeaderEpoch()
			return false
		})
		if err != nil {
			return false, err
		}
	}
	parsed = true
	for i, s := range segs {
		changes := i == len(segs)-1 || firstEpochs[i] != firstEpochs[i+1] || l.Epochs().At(segs[i+1].base) > firstEpochs[i]
		fault, err := eachHeader(s, logfile.ScanChunk, func(scan *batchfile.Scanner) bool {
			each(scan.Location, scan.Header.LeaderEpoch())
			return changes
		})
		if err != nil {
			return false, err
		}
		parsed = parsed && fault == nil
	}
	return parsed, nil
}

// eachHeader calls each at the batches of s for as long as it returns true. fault is that of a malformed batch.
func eachHeader(s *Segment, chunk int, each func(*batchfile.Scanner) bool) (fault, err error) {
	f, err := s.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.Release()
	scan := batchfile.ScanHeaders(f, 0, s.Size(), chunk)
	defer scan.Close()
	for scan.Next() {
		if !each(&scan) {
			break
		}
	}
	return scan.Fault, scan.Err
}
