package storage

import (
	"sync/atomic"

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
	synced atomic.Int64
	stream atomic.Pointer[journal.Stream] // nil unless the journal may have entries under mark
	mark   journalMark
	onSafe atomic.Pointer[func()] // see Log.OnSafe
}

// A journalMark is the log's file that gives its journal entries their token.
type journalMark struct {
	token  journal.Token // zero if there is no such file
	synced bool          // its name is known to be durable
}

func (d *durability) syncedEnd() Offset    { return Offset(d.synced.Load()) }
func (d *durability) setSynced(end Offset) { d.synced.Store(int64(end)) }

// journaled reports whether the journal may have entries of the log.
func (d *durability) journaled() bool { return d.stream.Load() != nil }

// end is the offset below which no power cut loses a record.
func (d *durability) end() Offset {
	if s := d.stream.Load(); s != nil {
		return s.Durable(d.syncedEnd())
	}
	return d.syncedEnd()
}

// needsFlush reports whether a log that ends at end has records that only an fsync of its segments makes durable.
func (d *durability) needsFlush(end Offset) bool {
	if s := d.stream.Load(); s != nil {
		end = s.Gap()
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
// fsync the directory. The following appends wait for that flush.
func (d *durability) add(j *journal.Journal, from, end Offset, batches []byte) (newMark bool) {
	s := d.stream.Load()
	if s == nil && j != nil {
		if d.mark.token == 0 && d.createMark() != nil {
			return false // the append is flushed instead, and that reports a failing disk
		}
		s, newMark = j.Stream(d.partition, d.mark.token, d.owner), !d.mark.synced
		d.stream.Store(s)
	}
	switch {
	case j != nil && !newMark:
		s.Add(from, end, batches)
	case s != nil:
		s.LeaveOut(end)
	}
	return newMark
}

// commit has the log's entries fsynced in the background.
func (d *durability) commit() {
	if s := d.stream.Load(); s != nil {
		s.Commit()
	}
}

// awaitEntries returns when the log's entries were fsynced, or have failed.
func (d *durability) awaitEntries() {
	if s := d.stream.Load(); s != nil {
		s.Sync()
	}
}

// awaitRoom is journal.Stream.AwaitRoom.
func (d *durability) awaitRoom() {
	if s := d.stream.Load(); s != nil {
		s.AwaitRoom()
	}
}

// createMark gives the log a new token.
func (d *durability) createMark() error {
	token := journal.NewToken()
	created, err := logfile.Touch(d.dir.FS, d.dir.Path(token.Mark()))
	if created {
		d.mark = journalMark{token: token}
	}
	return err
}

// removeMark durably ends the log's entries in j, which may be nil. The segments must have their records.
func (d *durability) removeMark(j *journal.Journal) error {
	if d.mark.token != 0 {
		if err := d.dir.Remove(d.mark.token.Mark()); err != nil {
			return err
		}
		if err := d.dir.Sync(); err != nil {
			return err
		}
	}
	d.forget(j)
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
