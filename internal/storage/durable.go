package storage

import (
	"github.com/quire-log/quire/internal/storage/journal"
)

// A durable log adds each append to the journal of its log directory. What the journal leaves out or fails to write, the log makes
// durable with an fsync of its own, in the background. The journal's entries count only while the log's directory has their mark.

// Durable reports whether every record must be fsynced before it is acknowledged.
func (c *Config) Durable() bool { return c.FlushMessages <= 1 || c.FlushMs <= 0 }

// Durable is Config().Durable().
func (l *Log) Durable() bool { return l.config.Load().Durable() }

// SafeEnd is the offset below which records may be acknowledged: the end offset, unless the log is durable (I28).
// The function of OnSafe is called when it has risen. It can fall for the time of a flush; what was safe stays so.
func (l *Log) SafeEnd() Offset {
	if !l.Durable() {
		return l.EndOffset()
	}
	return min(l.durable.end(), l.EndOffset())
}

// OnSafe sets a function that is called after an fsync. It must not block. The log is not locked.
func (l *Log) OnSafe(f func()) { l.durable.onSafe.Store(&f) }

// MakeDurable returns once no power cut loses a record that the log has now. Unlike Flush, it is content with the journal.
func (l *Log) MakeDurable() error {
	end := l.EndOffset()
	l.durable.awaitEntries()
	if l.durable.end() >= end {
		return l.Err()
	}
	err := l.flushTo(end)
	if err != nil {
		l.flushUnjournaled() // retries, unless the log has failed
	}
	return err
}

// AwaitJournal slows down a writer that is faster than the journal. It follows an append, and no lock may be held.
func (l *Log) AwaitJournal() { l.durable.awaitRoom() }

// journal is that of the log's directory, or nil.
func (l *Log) journal() *journal.Journal { return l.placement.Load().Journal }

// addToJournal follows an append that began at offset from. mu is held.
func (l *Log) addToJournal(from Offset, batches []byte) {
	j := l.journal()
	if !l.Durable() || l.diskFull() {
		j = nil
	}
	if newMark := l.durable.add(j, from, l.EndOffset(), batches); newMark {
		l.renamesUnsynced = true
	}
}

func (l *Log) journalChanged() {
	l.flushUnjournaled()
	l.durable.notify()
}

// flushUnjournaled starts a flush if the log is durable and the journal alone cannot make it so.
func (l *Log) flushUnjournaled() {
	if l.Durable() && l.durable.needsFlush(l.EndOffset()) {
		l.flushTimer.schedule()
	}
}

// leaveJournal fsyncs the segments, and then durably removes the mark. It precedes whatever lowers the end offset (I29). mu is held.
func (l *Log) leaveJournal() error {
	if !l.durable.journaled() {
		return nil
	}
	segs := l.list()
	for i := SegmentAt(segs, l.durable.syncedEnd()); i < len(segs); i++ {
		if err := segs[i].sync(i < len(segs)-1); err != nil {
			return l.dirSyncError(err)
		}
	}
	if !l.active.nameSynced || l.renamesUnsynced {
		if err := l.dir.Sync(); err != nil {
			return l.dirSyncError(err)
		}
	}
	if err := l.durable.removeMark(l.journal()); err != nil {
		return l.fail(err)
	}
	return nil
}

// purgeJournal removes the log's records from the journal's files.
func (l *Log) purgeJournal() error {
	if j := l.journal(); j != nil {
		return j.Purge(l.partition)
	}
	return nil
}
