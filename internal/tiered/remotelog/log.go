package remotelog

import (
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// A Segment is a complete copy of a segment in remote storage. It is immutable.
type Segment struct {
	ID           [16]byte
	Base, End    Offset // End is exclusive
	Bytes        int64
	MaxTimestamp int64
	Epochs       storage.EpochHistory // the first entry begins at Base
	Locator      []byte               // for the Reader
}

// EpochAt returns the leader epoch of one of the segment's offsets.
func (s *Segment) EpochAt(offset Offset) Epoch { return s.Epochs.At(offset) }

// Segments are the finished remote segments of a partition. They are immutable.
type Segments struct {
	// List is ordered by Base. Its segments may overlap, and may come from leaders whose records this log does not have.
	List    []*Segment
	Deleted Deletions
	Reader  Reader
	// Fenced reports whether the segments are safe from a broker that still believes that the topic is not tiered, and deletes them.
	Fenced func() bool
}

// epochsOf returns the leader epochs of the offsets [from, to), or nil unless the segments have them all and agree on them. A replica
// deletes its own copy only when remote storage has the same records, so those are then its epochs, whatever its checkpoint says.
func (all *Segments) epochsOf(from, to Offset) (history storage.EpochHistory) {
	end := from
	for _, s := range all.List {
		if s.End <= from || s.Base >= to {
			continue
		}
		if s.Base > end || commonEnd(s, history) < min(end, s.End, to) {
			return nil
		}
		for _, e := range s.Epochs {
			if e.Epoch > history.Latest() && (len(history) == 0 || e.StartOffset > history[len(history)-1].StartOffset) {
				history = append(history, e)
			}
		}
		if commonEnd(s, history) < min(s.End, to) {
			return nil
		}
		end = max(end, s.End)
	}
	if end < to || from >= to {
		return nil
	}
	return history
}

// Deletions summarize the finished segments that were deleted. They are immutable.
type Deletions []deletion

// A deletion is a segment's end and the leader epoch of its last offset.
type deletion struct {
	end   Offset
	epoch Epoch
}

// With returns the deletions with s added. It drops each entry that another one equals or exceeds in both end offset and epoch.
// So there are several entries only after an unclean election.
func (all Deletions) With(s *Segment) Deletions {
	added := deletion{s.End, s.EpochAt(s.End - 1)}
	if slices.ContainsFunc(all, func(d deletion) bool { return d.end >= added.end && d.epoch >= added.epoch }) {
		return all
	}
	covered := func(d deletion) bool { return d.end <= added.end && d.epoch <= added.epoch }
	return append(slices.DeleteFunc(slices.Clone(all), covered), added)
}

// Segments returns segments whose deletion gives these deletions.
func (all Deletions) Segments() (segments []Segment) {
	for _, d := range all {
		last := d.end - 1
		segments = append(segments, Segment{Base: last, End: d.end, Epochs: storage.EpochHistory{{Epoch: d.epoch, StartOffset: last}}})
	}
	return segments
}

// End returns the offset below which a log with this history has had its records deleted. A deletion says nothing
// about records of a later epoch, which an unclean election may have put at the same offsets.
func (all Deletions) End(history storage.EpochHistory) (end Offset) {
	for _, d := range all {
		if i := slices.IndexFunc(history, func(e storage.EpochEntry) bool { return e.Epoch > d.epoch }); i >= 0 {
			d.end = min(d.end, history[i].StartOffset)
		}
		end = max(end, d.end)
	}
	return end
}

// An offsetRange is the offsets [from, to) of this log that one remote segment holds.
type offsetRange struct {
	*Segment
	from, to Offset
}

// A view is the parts of Segments that agree with one history of leader epochs.
type view struct {
	*Segments
	history storage.EpochHistory
	ranges  []offsetRange // ascending and disjoint
}

// A Log is the remote tier of one storage.Log. All methods may be called from any goroutine.
type Log struct {
	local    *storage.Log
	segments atomic.Pointer[Segments] // nil until they are known
	view     atomic.Pointer[view]
	failure  atomic.Pointer[inspect.RemoteFailure]
	copies   atomic.Pointer[confirmedCopies]
}

// Of returns the remote tier of a log. It has no segments until SetSegments.
func Of(local *storage.Log) *Log {
	return local.AttachRemote(func(local *storage.Log) storage.RemoteTier { return &Log{local: local} }).(*Log)
}

// Unfenced implements storage.RemoteTier.
func (l *Log) Unfenced() bool {
	segs := l.segments.Load()
	return segs != nil && len(segs.List) > 0 && !segs.Fenced()
}

// Forget implements storage.RemoteTier.
func (l *Log) Forget() { l.segments.Store(nil) }

// currentView returns nil while the remote segments are not known. keeps I1
func (l *Log) currentView() *view {
	segs := l.segments.Load()
	history := l.local.Epochs()
	if segs == nil || !l.local.Tiered() {
		return nil
	}
	if v := l.view.Load(); v != nil && v.Segments == segs && slices.Equal(v.history, history) {
		return v
	}
	v := &view{Segments: segs, history: history}
	var end Offset
	for _, s := range segs.List {
		from, to := max(s.Base, end), commonEnd(s, history)
		if from < to {
			v.ranges = append(v.ranges, offsetRange{s, from, to})
			end = to
		}
	}
	l.view.Store(v)
	return v
}

// commonEnd returns the offset at which a segment diverges from a history of epochs, or its end.
// Offsets before the start of the history are assumed to agree.
func commonEnd(s *Segment, history storage.EpochHistory) Offset {
	end := s.End
	within := history[sort.Search(len(history), func(i int) bool { return history[i].StartOffset >= s.Base }):]
	for _, boundaries := range []storage.EpochHistory{s.Epochs, within} {
		for _, e := range boundaries {
			if e.StartOffset >= end {
				break
			}
			if own := history.At(e.StartOffset); own >= 0 && own != s.EpochAt(e.StartOffset) {
				end = e.StartOffset
			}
		}
	}
	return end
}

// after returns the ranges that end above offset. v may be nil.
func (v *view) after(offset Offset) []offsetRange {
	if v == nil {
		return nil
	}
	return v.ranges[sort.Search(len(v.ranges), func(i int) bool { return v.ranges[i].to > offset }):]
}

// contiguous returns the ranges that hold the offsets from start on, up to limit or a gap, and the offset that they reach.
func (v *view) contiguous(start, limit Offset) (ranges []offsetRange, end Offset) {
	ranges = v.after(start)
	end = start
	for i, r := range ranges {
		if r.from > end || end >= limit {
			return ranges[:i], end
		}
		end = r.to
	}
	return ranges, end
}

// Oldest returns the first remote segment of the log, or nil.
func (l *Log) Oldest() *Segment {
	if ranges := l.currentView().after(l.local.StartOffset()); len(ranges) > 0 {
		return ranges[0].Segment
	}
	return nil
}

// CopiedEnd is the first local offset that remote storage is not known to hold.
func (l *Log) CopiedEnd() Offset {
	_, end := l.currentView().contiguous(l.local.LocalStartOffset(), math.MaxInt64)
	return min(end, l.local.EndOffset())
}

// confirmedCopies are the result of ConfirmCopies. They are immutable.
type confirmedCopies struct {
	ids map[[16]byte]bool
	err error
}

// ConfirmCopies calls find once for each remote segment that holds local records, until find fails. The remote metadata proves
// only that a copy is in the store of the broker that uploaded it, so local retention waits for find. keeps I2
func (l *Log) ConfirmCopies(find func(*Segment) error) error {
	before := l.copies.Load()
	now := &confirmedCopies{ids: map[[16]byte]bool{}}
	ranges, _ := l.currentView().contiguous(l.local.LocalStartOffset(), l.local.EndOffset())
	for _, r := range ranges {
		if before == nil || !before.ids[r.ID] {
			now.err = find(r.Segment)
			if now.err != nil {
				break
			}
		}
		now.ids[r.ID] = true
	}
	l.copies.Store(now)
	return now.err
}

// ConfirmedEnd is the first local offset whose copy ConfirmCopies has not found.
func (l *Log) ConfirmedEnd() Offset {
	end := l.local.LocalStartOffset()
	confirmed := l.copies.Load()
	ranges, _ := l.currentView().contiguous(end, math.MaxInt64)
	for _, r := range ranges {
		if confirmed == nil || !confirmed.ids[r.ID] {
			break
		}
		end = r.to
	}
	return min(end, l.local.EndOffset())
}

// SetSegments records what remote storage holds, and applies retention to the records that are only there.
// A *storage.RemoteError means that some offsets of the log are in neither tier.
func (l *Log) SetSegments(segs *Segments) error {
	return l.local.WithLock(func(locked storage.Locked) error { return l.setSegments(locked, segs) })
}

func (l *Log) setSegments(locked storage.Locked, segs *Segments) error {
	if !l.local.Tiered() {
		return nil
	}
	l.segments.Store(segs)
	if epochs := segs.epochsOf(l.local.StartOffset(), l.local.FirstBaseOffset()); epochs != nil {
		if err := locked.RestoreRemoteEpochs(epochs); err != nil {
			return err
		}
	}
	// The checkpointed log start offset may be old. It is raised only on evidence: recorded deletions, and the first leader epoch
	// of a log that had no start in the metadata. keeps I4
	deleted := segs.Deleted.End(l.local.Epochs())
	local := l.local.FirstBaseOffset()
	if history := l.local.Epochs(); len(history) > 0 && l.local.FoundStart() != nil {
		deleted = max(deleted, history[0].StartOffset)
	}
	if ranges := l.currentView().after(l.local.StartOffset()); len(ranges) > 0 {
		deleted = min(deleted, ranges[0].from)
	}
	if err := locked.RaiseStart(min(deleted, local), "the records below it were deleted earlier"); err != nil {
		return err
	}
	if err := l.expire(locked); err != nil {
		return err
	}
	if _, end := l.currentView().contiguous(l.local.StartOffset(), local); end < local {
		return l.notRemote(end)
	}
	return nil
}
