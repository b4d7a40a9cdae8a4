package storage

import (
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A durable log adds each append to the journal of its log directory. What the journal leaves out or fails to write, the log makes
// durable with an fsync of its own, in the background. The journal's entries count only while the log's directory has their mark.

// Durable reports whether every record must be fsynced before it is acknowledged.
func (c *Config) Durable() bool { return c.FlushMessages <= 1 || c.FlushMs <= 0 }

// Durable is Config().Durable().
func (l *Log) Durable() bool { return l.config.Load().Durable() }

// A journalMark is the log's file that gives its journal entries their token.
type journalMark struct {
	token  journal.Token // zero if there is no such file
	synced bool          // its name is known to be durable
}

// SafeEnd is the offset below which records may be acknowledged: the end offset, unless the log is durable (I28).
// The function of OnSafe is called when it has risen. It can fall for the time of a flush; what was safe stays so.
func (l *Log) SafeEnd() Offset {
	if !l.Durable() {
		return l.EndOffset()
	}
	return min(l.durableEnd(), l.EndOffset())
}

// durableEnd is the offset below which no power cut loses a record.
func (l *Log) durableEnd() Offset {
	if s := l.stream.Load(); s != nil {
		return s.Durable(l.syncedEnd())
	}
	return l.syncedEnd()
}

// OnSafe sets a function that is called after an fsync. It must not block. The log is not locked.
func (l *Log) OnSafe(f func()) { l.onSafe.Store(&f) }

func (l *Log) notifySafe() {
	if f := l.onSafe.Load(); f != nil {
		(*f)()
	}
}

// MakeDurable returns once no power cut loses a record that the log has now. Unlike Flush, it is content with the journal.
func (l *Log) MakeDurable() error {
	end := l.EndOffset()
	if s := l.stream.Load(); s != nil {
		s.Sync()
	}
	if l.durableEnd() >= end {
		return l.Err()
	}
	err := l.flushTo(end)
	if err != nil {
		l.flushUnjournaled() // retries, unless the log has failed
	}
	return err
}

// AwaitJournal slows down a writer that is faster than the journal. It follows an append, and no lock may be held.
func (l *Log) AwaitJournal() {
	if s := l.stream.Load(); s != nil {
		s.AwaitRoom()
	}
}

// addToJournal follows an append that began at offset from. mu is held.
func (l *Log) addToJournal(from Offset, batches []byte) {
	j, s := l.placement.Load().Journal, l.stream.Load()
	wanted := j != nil && l.Durable() && !l.diskFull()
	if s == nil && wanted {
		if l.mark.token == 0 && l.createMark() != nil {
			return // the append is flushed instead, and that reports a failing disk
		}
		s = j.Stream(l.partition, l.mark.token, journal.Owner{Flush: l.Flush, Changed: l.journalChanged})
		l.stream.Store(s)
		if !l.mark.synced { // the next appends then wait for the flush of this one, which fsyncs the directory
			l.renamesUnsynced, wanted = true, false
		}
	}
	switch {
	case wanted:
		s.Add(from, l.EndOffset(), batches)
	case s != nil:
		s.LeaveOut(l.EndOffset())
	}
}

// createMark gives the log a new token. mu is held.
func (l *Log) createMark() error {
	token := journal.NewToken()
	created, err := logfile.Touch(l.dir.FS, l.dir.Path(token.Mark()))
	if created {
		l.mark = journalMark{token: token}
	}
	return err
}

func (l *Log) journalChanged() {
	l.flushUnjournaled()
	l.notifySafe()
}

// flushUnjournaled starts a flush if the log is durable and the journal alone cannot make it so.
func (l *Log) flushUnjournaled() {
	needed := l.EndOffset()
	if s := l.stream.Load(); s != nil {
		needed = s.Gap()
	}
	if cfg := l.config.Load(); cfg.Durable() && l.syncedEnd() < needed {
		l.scheduleFlush(cfg)
	}
}

// leaveJournal fsyncs the segments, and then durably removes the mark. It precedes whatever lowers the end offset (I29). mu is held.
func (l *Log) leaveJournal() error {
	if l.stream.Load() == nil {
		return nil
	}
	segs := l.list()
	for i := SegmentAt(segs, l.syncedEnd()); i < len(segs); i++ {
		if err := segs[i].sync(i < len(segs)-1); err != nil {
			return l.dirSyncError(err)
		}
	}
	if !l.active.nameSynced || l.renamesUnsynced {
		if err := l.dir.Sync(); err != nil {
			return l.dirSyncError(err)
		}
	}
	if err := l.removeMark(); err != nil {
		return l.fail(err)
	}
	return nil
}

// removeMark durably ends the log's journal entries. The segments must have their records. mu is held.
func (l *Log) removeMark() error {
	if l.mark.token != 0 {
		if err := l.dir.Remove(l.mark.token.Mark()); err != nil {
			return err
		}
		if err := l.dir.Sync(); err != nil {
			return err
		}
	}
	l.forgetJournal()
	return nil
}

// forgetJournal is for a log whose directory no longer has the mark under the partition's name. mu is held.
func (l *Log) forgetJournal() {
	l.mark = journalMark{}
	l.stream.Store(nil)
	if j := l.placement.Load().Journal; j != nil {
		j.Forget(l.partition)
	}
}

// purgeJournal removes the log's records from the journal's files.
func (l *Log) purgeJournal() error {
	if j := l.placement.Load().Journal; j != nil {
		return j.Purge(l.partition)
	}
	return nil
}
