package storage

import (
	"errors"
	"io/fs"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// The journal's entries count only while the log's directory has their mark. Except for entries and journaled, the methods of this
// file need Log.mu.

// A journalMark is the log's file that gives its journal entries their token.
type journalMark struct {
	name   string // empty if there is no such file
	token  journal.Token
	synced bool // its name was durable when the stream began
	// syncedWith is the offset whose flush makes the name durable otherwise.
	syncedWith Offset
}

// entries is nil unless the journal may have entries of the log.
func (t *endTrust) entries() *journal.Stream { return t.stream.Load() }

// journaled reports whether the journal may have entries of the log.
func (t *endTrust) journaled() bool { return t.entries() != nil }

// beginEntries gives the log a stream in j, for an append up to end. newMark means that the next flush must also fsync the directory.
func (t *endTrust) beginEntries(j *journal.Journal, end Offset) (newMark bool, _ error) {
	if t.journalMark.name != t.journalMark.token.Mark() { // it is missing, or has the name that 0.4.0 used
		if err := t.renewJournalMark(); err != nil {
			return false, err
		}
	}
	t.stream.Store(j.Stream(t.partition, t.journalMark.token, t.owner))
	if t.journalMark.synced {
		return false, nil
	}
	t.journalMark.syncedWith = end
	return true, nil
}

// takesEntries is false until a flush has made a new mark durable. An entry without a mark would count as a loss (J9).
func (t *endTrust) takesEntries() bool { return t.syncedEnd() >= t.journalMark.syncedWith }

// withdrawEntries durably ends the log's entries. The segments must have their records. keeps I29
func (t *endTrust) withdrawEntries() error {
	var mark journalMark
	if t.journalMark.name != "" {
		err := t.renewJournalMark()
		mark = t.journalMark
		if vfs.Exhausted(err) { // a full disk must not keep a log from being truncated
			mark, err = journalMark{}, t.dir.Remove(t.journalMark.name)
		}
		if err == nil {
			err = t.dir.Sync()
		}
		if err != nil {
			return err
		}
		mark.synced = mark.name != ""
	}
	t.forgetEntries()
	t.journalMark = mark
	return nil
}

// forgetEntries is for a log whose directory no longer has the mark under the partition's name.
func (t *endTrust) forgetEntries() {
	t.journalMark = journalMark{}
	t.stream.Store(nil)
	if j := t.log.journal(); j != nil {
		j.Forget(t.partition)
	}
}

// foundJournalMark takes the mark that the log's directory has when it opens.
func (t *endTrust) foundJournalMark(name string) {
	t.journalMark = journalMark{name: name, token: journal.ParseMark(name)}
}

// renewJournalMark gives the log a new token. It renames the old mark, so that a crash leaves exactly one.
func (t *endTrust) renewJournalMark() error {
	token := journal.NewToken()
	err := fs.ErrNotExist
	if t.journalMark.name != "" {
		err = t.dir.FS.Rename(t.dir.Path(t.journalMark.name), t.dir.Path(token.Mark()))
	}
	exists := err == nil
	if errors.Is(err, fs.ErrNotExist) {
		exists, err = logfile.Touch(t.dir.FS, t.dir.Path(token.Mark()))
	}
	if exists {
		t.journalMark = journalMark{name: token.Mark(), token: token}
	}
	return err
}

// restoreJournalMark creates the mark again if someone has deleted it, and reports whether that was so. The directory then needs an fsync.
func (t *endTrust) restoreJournalMark() (restored bool, _ error) {
	if t.journalMark.name == "" {
		return false, nil
	}
	if _, err := t.dir.FS.Stat(t.dir.Path(t.journalMark.name)); !errors.Is(err, fs.ErrNotExist) {
		return false, err
	}
	return logfile.Touch(t.dir.FS, t.dir.Path(t.journalMark.name))
}
