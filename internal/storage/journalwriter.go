package storage

import (
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/storage/journal"
)

// A journalWriter sends each append of a log to the journal, or leaves it to an fsync of its segment. That choice decides only how soon
// a record is durable. Whether it is, the endTrust says. add, beginFlush and wantsWriteback need Log.mu. The other methods need no lock.
type journalWriter struct {
	trust     *endTrust
	postponed atomic.Int32 // see Log.PostponeFlush

	// While inPlaceAbove is not 0, the log's appends are left to fsyncs of its segment, and are written only once. It is the journal's
	// LargeBytes that they have exceeded. The log returns to the journal after a flush of less than half of that, or when that rises.
	inPlaceAbove int
	roundBytes   int // appended since the last flush began
}

// add gives an append to j. If j is nil, the append is left to an fsync of its segment. newMark means that the next flush must also
// fsync the directory. The journal gets no entry before that flush.
func (w *journalWriter) add(j *journal.Journal, from, end Offset, batches []byte) (newMark bool) {
	if j != nil && !w.trust.journaled() {
		var err error
		newMark, err = w.trust.beginEntries(j, end)
		if err != nil {
			return false // the append is flushed instead, and that reports a failing disk
		}
	}
	w.roundBytes += len(batches)
	s := w.trust.entries()
	switch {
	case j != nil && w.trust.takesEntries():
		w.addOrBypass(s, from, end, batches)
	case s != nil:
		s.LeaveOut(end)
	}
	return newMark
}

// addOrBypass is add for a log that may use the journal.
func (w *journalWriter) addOrBypass(s *journal.Stream, from, end Offset, batches []byte) {
	large := s.LargeBytes()
	if w.inPlaceAbove >= large {
		w.inPlaceAbove = large
		s.Bypass(end, len(batches))
		return
	}
	w.inPlaceAbove = 0
	if s.Add(from, end, batches) {
		w.inPlaceAbove = large
	}
}

// beginFlush is called when an fsync of all segments begins.
func (w *journalWriter) beginFlush() {
	if w.roundBytes < w.inPlaceAbove/2 {
		w.inPlaceAbove = 0
	}
	w.roundBytes = 0
}

// wantsWriteback reports whether the log's appends stay unwritten until the journal's checkpoint, and the disk has time to write them
// sooner.
func (w *journalWriter) wantsWriteback() bool {
	s := w.trust.entries()
	return s != nil && w.inPlaceAbove == 0 && !s.Busy()
}

// needsFlush reports whether a log that ends at end has records that only an fsync of its segments makes durable, and that no round of
// the journal is going to flush.
func (w *journalWriter) needsFlush(end Offset) bool {
	if s := w.trust.entries(); s != nil {
		return w.trust.syncedEnd() < s.Gap() && !s.InRound()
	}
	return w.trust.syncedEnd() < end
}

// commit has the log's entries fsynced in the background.
func (w *journalWriter) commit() {
	if s := w.trust.entries(); s != nil {
		s.Commit()
	}
}

// awaitEntries returns when the log's entries were fsynced or have failed, and its round has ended.
func (w *journalWriter) awaitEntries() {
	if s := w.trust.entries(); s != nil {
		s.Sync()
		s.AwaitRound()
	}
}

// awaitRoom is journal.Stream.AwaitRoom.
func (w *journalWriter) awaitRoom() {
	if s := w.trust.entries(); s != nil {
		s.AwaitRoom()
	}
}

// gatherTime is Log.GatherTime.
func (w *journalWriter) gatherTime() time.Duration {
	if s := w.trust.entries(); s != nil {
		return s.GatherTime()
	}
	return 0
}
