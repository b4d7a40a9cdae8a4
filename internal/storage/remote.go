package storage

import (
	"errors"
	"math"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/checkpoint"
)

// An EpochEntry says where a leader epoch begins.
type EpochEntry = checkpoint.EpochEntry

// A RemoteSegment is a complete copy of a segment in remote storage. It is immutable.
type RemoteSegment struct {
	ID           [16]byte
	Base, End    Offset // End is exclusive
	Bytes        int64
	MaxTimestamp int64
	Epochs       []EpochEntry // the first begins at Base
	Locator      []byte       // for the RemoteReader
}

// EpochAt returns the leader epoch of one of the segment's offsets.
func (s *RemoteSegment) EpochAt(offset Offset) Epoch { return epochAt(s.Epochs, offset) }

// RemoteSegments are what remote storage holds of a partition. They are immutable.
type RemoteSegments struct {
	// Segments are ordered by Base. They may overlap, and may come from leaders whose records this log does not have.
	Segments []*RemoteSegment
	Deleted  RemoteDeletions
	Reader   RemoteReader
	// Fenced reports whether the segments are safe from the cleanup after an earlier time without tiering.
	Fenced func() bool
}

// RemoteDeletions summarize the finished segments that were deleted. They are immutable.
type RemoteDeletions []remoteDeletion

// A remoteDeletion is a segment's end and the leader epoch of its last offset.
type remoteDeletion struct {
	end   Offset
	epoch Epoch
}

// With adds a segment. It keeps no entry that another reaches in both end and epoch, so only unclean elections leave several.
func (all RemoteDeletions) With(s *RemoteSegment) RemoteDeletions {
	added := remoteDeletion{s.End, s.EpochAt(s.End - 1)}
	if slices.ContainsFunc(all, func(d remoteDeletion) bool { return d.end >= added.end && d.epoch >= added.epoch }) {
		return all
	}
	return append(slices.DeleteFunc(slices.Clone(all), func(d remoteDeletion) bool { return d.end <= added.end && d.epoch <= added.epoch }), added)
}

// DeletedEnd returns the offset below which the deletions show the log's records to be deleted. A deletion says nothing
// about records of a later epoch, which an unclean election may have put at the same offsets.
func (l *Log) DeletedEnd(all RemoteDeletions) (end Offset) {
	history := l.epochs.list()
	for _, d := range all {
		if i := slices.IndexFunc(history, func(e EpochEntry) bool { return e.Epoch > d.epoch }); i >= 0 {
			d.end = min(d.end, history[i].StartOffset)
		}
		end = max(end, d.end)
	}
	return end
}

// A remoteRange is offsets of this log that one remote segment holds.
type remoteRange struct {
	*RemoteSegment
	from, to Offset
}

// A remoteView is RemoteSegments as they apply to one history of leader epochs.
type remoteView struct {
	*RemoteSegments
	history *[]EpochEntry
	ranges  []remoteRange // ascending and disjoint
}

// remoteState is the part of a Log for tiered storage.
type remoteState struct {
	segments atomic.Pointer[RemoteSegments] // nil until they are known
	view     atomic.Pointer[remoteView]
	failure  atomic.Pointer[RemoteFailure]
	copies   atomic.Pointer[confirmedCopies]
}

// LocalStartOffset is the first offset on the local disk.
func (l *Log) LocalStartOffset() Offset { return max(l.StartOffset(), l.FirstBaseOffset()) }

// Tiered reports whether remote.storage.enable is set.
func (l *Log) Tiered() bool { return l.config.Load().Tiered }

// remoteView returns nil while the remote segments are not known. keeps I13
func (l *Log) remoteView() *remoteView {
	segs, history := l.remote.segments.Load(), l.epochs.entries.Load()
	if segs == nil || !l.Tiered() {
		return nil
	}
	if v := l.remote.view.Load(); v != nil && v.RemoteSegments == segs && v.history == history {
		return v
	}
	v, end := &remoteView{RemoteSegments: segs, history: history}, Offset(0)
	for _, s := range segs.Segments {
		if from, to := max(s.Base, end), commonEnd(s, *history); from < to {
			v.ranges, end = append(v.ranges, remoteRange{s, from, to}), to
		}
	}
	l.remote.view.Store(v)
	return v
}

// commonEnd returns the offset at which a segment diverges from a history of epochs, or its end.
// Offsets before the history are taken to agree.
func commonEnd(s *RemoteSegment, history []EpochEntry) Offset {
	end := s.End
	within := history[sort.Search(len(history), func(i int) bool { return history[i].StartOffset >= s.Base }):]
	for _, boundaries := range [][]EpochEntry{s.Epochs, within} {
		for _, e := range boundaries {
			if e.StartOffset >= end {
				break
			}
			if own := epochAt(history, e.StartOffset); own >= 0 && own != s.EpochAt(e.StartOffset) {
				end = e.StartOffset
			}
		}
	}
	return end
}

// after returns the ranges that end above offset. v may be nil.
func (v *remoteView) after(offset Offset) []remoteRange {
	if v == nil {
		return nil
	}
	return v.ranges[sort.Search(len(v.ranges), func(i int) bool { return v.ranges[i].to > offset }):]
}

// contiguous returns the ranges that hold the offsets from start on, up to limit or a gap, and the offset that they reach.
func (v *remoteView) contiguous(start, limit Offset) (ranges []remoteRange, end Offset) {
	ranges, end = v.after(start), start
	for i, r := range ranges {
		if r.from > end || end >= limit {
			return ranges[:i], end
		}
		end = r.to
	}
	return ranges, end
}

// OldestRemoteSegment returns nil if the log has none.
func (l *Log) OldestRemoteSegment() *RemoteSegment {
	if ranges := l.remoteView().after(l.StartOffset()); len(ranges) > 0 {
		return ranges[0].RemoteSegment
	}
	return nil
}

// CopiedEnd is the first local offset that remote storage is not known to hold.
func (l *Log) CopiedEnd() Offset {
	_, end := l.remoteView().contiguous(l.LocalStartOffset(), math.MaxInt64)
	return min(end, l.EndOffset())
}

// confirmedCopies are the result of ConfirmCopies. They are immutable.
type confirmedCopies struct {
	ids map[[16]byte]bool
	err error
}

// ConfirmCopies calls find once for each remote segment that holds local records, up to the first error. The metadata shows
// only that a copy is in the store of the broker that uploaded it, so local retention waits for find. keeps I13
func (l *Log) ConfirmCopies(find func(*RemoteSegment) error) error {
	before, now := l.remote.copies.Load(), &confirmedCopies{ids: map[[16]byte]bool{}}
	ranges, _ := l.remoteView().contiguous(l.LocalStartOffset(), l.EndOffset())
	for _, r := range ranges {
		if before == nil || !before.ids[r.ID] {
			if now.err = find(r.RemoteSegment); now.err != nil {
				break
			}
		}
		now.ids[r.ID] = true
	}
	l.remote.copies.Store(now)
	return now.err
}

// ConfirmedEnd is the first local offset whose copy ConfirmCopies has not found.
func (l *Log) ConfirmedEnd() Offset {
	end, confirmed := l.LocalStartOffset(), l.remote.copies.Load()
	ranges, _ := l.remoteView().contiguous(end, math.MaxInt64)
	for _, r := range ranges {
		if confirmed == nil || !confirmed.ids[r.ID] {
			break
		}
		end = r.to
	}
	return min(end, l.EndOffset())
}

// SetRemote tells a tiered log what remote storage holds, and applies retention to the records that are only there.
// A *RemoteError means that some offsets of the log are in neither tier.
func (l *Log) SetRemote(segs *RemoteSegments) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil || !l.Tiered() {
		return err
	}
	l.remote.segments.Store(segs)
	// The checkpoint of the log start offset may be old. Absent segments alone never move it: their metadata may be lost.
	deleted := l.DeletedEnd(segs.Deleted)
	if history := l.epochs.list(); len(history) > 0 {
		deleted = max(deleted, history[0].StartOffset)
	}
	if ranges := l.remoteView().after(l.StartOffset()); len(ranges) > 0 {
		deleted = min(deleted, ranges[0].from)
	}
	if err := l.raiseStart(min(deleted, l.FirstBaseOffset()), "the records below it were deleted earlier"); err != nil {
		return err
	}
	if err := l.expireRemote(); err != nil {
		return err
	}
	if _, end := l.remoteView().contiguous(l.StartOffset(), l.FirstBaseOffset()); end < l.FirstBaseOffset() {
		return l.notRemote(end)
	}
	return nil
}

// leaveRemote makes the log start at its local segments.
func (l *Log) leaveRemote() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.remote.segments.Store(nil)
	if l.usable() == nil {
		_ = l.raiseStart(l.FirstBaseOffset(), "remote.storage.enable was turned off") // an error has failed the log
	}
}

// A RemoteStart is the state with which a follower continues after the remote segments.
type RemoteStart struct {
	LogStart, LocalStart Offset
	Epochs               []EpochEntry
	ProducerSnapshot     []byte // at LocalStart; may be empty
}

// StartAfterRemote discards the local segments. The log then ends at s.LocalStart.
func (l *Log) StartAfterRemote(s RemoteStart) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if err := l.usable(); err != nil {
		return err
	}
	if !l.Tiered() {
		return errors.New("remote.storage.enable is not set for this replica yet")
	}
	s.LogStart = max(s.LogStart, l.StartOffset())
	return l.restartWith(s, "the leader has the earlier records only in remote storage")
}
