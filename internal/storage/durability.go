package storage

import (
	"errors"
	"io/fs"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A durability knows how much of a log survives a power cut: what its segments have fsynced, and what its journal entries add to that.
// The methods that change it need the log's lock. The others need none.
type durability struct {
	partition TopicPartition
	dir       *logfile.Dir
	owner     journal.Owner

	// synced is how far the segments are fsynced. The recovery point is higher if the log start offset passed it.
	synced    atomic.Int64
	stream    atomic.Pointer[journal.Stream] // nil unless the journal may have entries under mark
	mark      journalMark
	onSafe    atomic.Pointer[func()] // see Log.OnSafe
	postponed atomic.Int32           // see Log.PostponeFlush

	// While inPlaceAbove is not 0, the log's appends are left to fsyncs of its segment, and are written only once. It is the journal's
	// LargeBytes that they have exceeded. The log returns to the journal after a flush of less than half of that, or when that rises.
	inPlaceAbove int
	roundBytes   int // appended since the last flush began
}

// A journalMark is the log's file that gives its journal entries their token.
type journalMark struct {
	name   string // empty if there is no such file
	token  journal.Token
	synced bool // its name was durable when the stream began
	// syncedWith is the offset whose flush makes the name durable otherwise.
	syncedWith Offset
}

func (d *durability) syncedEnd() Offset    { return Offset(d.synced.Load()) }
func (d *durability) setSynced(end Offset) { d.synced.Store(int64(end)) }

// journaled reports whether the journal may have entries of the log.
func (d *durability) journaled() bool { return d.stream.Load() != nil }

// wantsWriteback reports whether the log's appends stay unwritten until the journal's checkpoint, and the disk has time to write them
// sooner. It needs the log's lock.
func (d *durability) wantsWriteback() bool {
	s := d.stream.Load()
	return s != nil && d.inPlaceAbove == 0 && !s.Busy()
}

// end is the offset below which no power cut loses a record.
func (d *durability) end() Offset {
	if s := d.stream.Load(); s != nil {
		return s.Durable(d.syncedEnd())
	}
	return d.syncedEnd()
}

// needsFlush reports whether a log that ends at end has records that only an fsync of its segments makes durable, and that no round of
// the journal is going to flush.
func (d *durability) needsFlush(end Offset) bool {
	if s := d.stream.Load(); s != nil {
		return d.syncedEnd() < s.Gap() && !s.InRound()
	}
	return d.syncedEnd() < end
}

// notify calls the function of Log.OnSafe.
func (d *durability) notify() {
	if f := d.onSafe.Load(); f != nil {
		(*f)()
	}
}

// add gives an append to j. If j is nil, the append is left to an fsync of its segment. newMark means that the next flush must also
// fsync the directory. The journal gets no entry before that flush: one without a mark would count as a loss (J9).
func (d *durability) add(j *journal.Journal, from, end Offset, batches []byte) (newMark bool) {
	s := d.stream.Load()
	if s == nil && j != nil {
		if d.mark.name != d.mark.token.Mark() && d.renewMark() != nil { // it is missing, or has the name that 0.4.0 used
			return false // the append is flushed instead, and that reports a failing disk
		}
		s, newMark = j.Stream(d.partition, d.mark.token, d.owner), !d.mark.synced
		d.stream.Store(s)
	}
	if newMark {
		d.mark.syncedWith = end
	}
	d.roundBytes += len(batches)
	switch {
	case j != nil && d.syncedEnd() >= d.mark.syncedWith:
		d.addOrBypass(s, from, end, batches)
	case s != nil:
		s.LeaveOut(end)
	}
	return newMark
}

// addOrBypass is add for a log that may use the journal.
func (d *durability) addOrBypass(s *journal.Stream, from, end Offset, batches []byte) {
	large := s.LargeBytes()
	if d.inPlaceAbove >= large {
		d.inPlaceAbove = large
		s.Bypass(end, len(batches))
		return
	}
	d.inPlaceAbove = 0
	if s.Add(from, end, batches) {
		d.inPlaceAbove = large
	}
}

// beginFlush is called when an fsync of all segments begins.
func (d *durability) beginFlush() {
	if d.roundBytes < d.inPlaceAbove/2 {
		d.inPlaceAbove = 0
	}
	d.roundBytes = 0
}

// commit has the log's entries fsynced in the background.
func (d *durability) commit() {
	if s := d.stream.Load(); s != nil {
		s.Commit()
	}
}

// awaitEntries returns when the log's entries were fsynced or have failed, and its round has ended.
func (d *durability) awaitEntries() {
	if s := d.stream.Load(); s != nil {
		s.Sync()
		s.AwaitRound()
	}
}

// awaitRoom is journal.Stream.AwaitRoom.
func (d *durability) awaitRoom() {
	if s := d.stream.Load(); s != nil {
		s.AwaitRoom()
	}
}

// foundMark takes the mark that the log's directory has when it opens.
func (d *durability) foundMark(name string) {
	d.mark = journalMark{name: name, token: journal.ParseMark(name)}
}

// renewMark gives the log a new token. It renames the old mark, so that a crash leaves exactly one.
func (d *durability) renewMark() error {
	token := journal.NewToken()
	err := fs.ErrNotExist
	if d.mark.name != "" {
		err = d.dir.FS.Rename(d.dir.Path(d.mark.name), d.dir.Path(token.Mark()))
	}
	exists := err == nil
	if errors.Is(err, fs.ErrNotExist) {
		exists, err = logfile.Touch(d.dir.FS, d.dir.Path(token.Mark()))
	}
	if exists {
		d.mark = journalMark{name: token.Mark(), token: token}
	}
	return err
}

// restoreMark creates the mark again if someone has deleted it, and reports whether that was so. The directory then needs an fsync.
func (d *durability) restoreMark() (restored bool, _ error) {
	if d.mark.name == "" {
		return false, nil
	}
	if _, err := d.dir.FS.Stat(d.dir.Path(d.mark.name)); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return logfile.Touch(d.dir.FS, d.dir.Path(d.mark.name))
}

// withdraw durably ends the log's entries in j, which may be nil. The segments must have their records.
func (d *durability) withdraw(j *journal.Journal) error {
	var mark journalMark
	if d.mark.name != "" {
		err := d.renewMark()
		if mark = d.mark; vfs.Exhausted(err) { // a full disk must not keep a log from being truncated
			mark, err = journalMark{}, d.dir.Remove(d.mark.name)
		}
		if err == nil {
			err = d.dir.Sync()
		}
		if err != nil {
			return err
		}
		mark.synced = mark.name != ""
	}
	d.forget(j)
	d.mark = mark
	return nil
}

// forget is for a log whose directory no longer has the mark under the partition's name. j may be nil.
func (d *durability) forget(j *journal.Journal) {
	d.mark = journalMark{}
	d.stream.Store(nil)
	if j != nil {
		j.Forget(d.partition)
	}
}
