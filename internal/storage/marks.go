package storage

import (
	"maps"
	"slices"
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A mark is an empty file in a log's directory. It tells the next start something that the segments cannot show.
type mark int

const (
	// lossMark says that the log lost committed records. The checkpoints that showed the loss are soon rewritten, and after a
	// restart the log would pass for complete.
	lossMark mark = iota
	// fsyncMark says that the log has fsynced every record that it acknowledged.
	fsyncMark
	// cacheMark says that the page cache has every record that a log without fsync acknowledged.
	cacheMark
	// doubtMark says that a recovery has cut a write which may have been acknowledged.
	doubtMark
	// tornMark says that a recovery has cut a write which looked unfinished, and may have bypassed the journal.
	tornMark
	// failureMark says that a write or an fsync has failed.
	failureMark
	markCount
)

// A markRule gives the file of a mark, and what the mark survives.
type markRule struct {
	// file ends in .cleaned if the mark would be wrong after Kafka or an older release has had the log. They remove such files.
	// OpenLog does the same with those that it does not know, such as the idle mark of 0.7.0.
	file    string
	restart restartRule
	move    bool // it survives a move to another log directory
	loss    bool // it survives the discovery that the log may lack records
}

// markRules is the only place that says when a mark ends by itself. See docs/decisions/0076.
var markRules = [markCount]markRule{
	lossMark:    {file: ".quire-lost-records", restart: anyRestart, move: true, loss: true},
	fsyncMark:   {file: "09223372036854775807.fsynced.cleaned", restart: anyRestart, move: false, loss: false},
	cacheMark:   {file: "09223372036854775807.cached-*.cleaned", restart: onlySameCache, move: false, loss: false},
	doubtMark:   {file: "09223372036854775807.doubt.cleaned", restart: anyRestart, move: true, loss: true},
	tornMark:    {file: "09223372036854775807.torn.cleaned", restart: anyRestart, move: true, loss: true},
	failureMark: {file: ".quire-failed", restart: atLeastSameCache, move: true, loss: true},
}

// A restartRule says which restarts a mark survives.
type restartRule int

const (
	// anyRestart includes one after a power cut, so each change of the mark is fsynced.
	anyRestart restartRule = iota
	// atLeastSameCache needs no fsync, because the mark no longer matters once the page cache is gone.
	atLeastSameCache
	// onlySameCache ends with the page cache, and when that may have lost a write. The * in the file's name stands for
	// vfs.FS.CacheID. It needs no fsync, because whatever undoes a change of the file also changes that id.
	onlySameCache
)

// markOfFile returns the mark that a file is, or was under another page cache.
func markOfFile(name string) (_ mark, isMark bool) {
	for m := range markCount {
		prefix, suffix, hasID := strings.Cut(markRules[m].file, "*")
		if name == markRules[m].file || (hasID && strings.HasPrefix(name, prefix) && strings.HasSuffix(name, suffix)) {
			return m, true
		}
	}
	return 0, false
}

// marks are those that one log has. Changes need the log's filesMu, except for adding the failureMark.
type marks struct {
	dir *logfile.Dir
	// files is nil for a mark that the log lacks. The name is empty for one that exists only in memory.
	files [markCount]atomic.Pointer[string]
}

func (ms *marks) has(m mark) bool { return ms.files[m].Load() != nil }

// fileOf returns "" if the name needs a cache id, and the file system has none.
func (ms *marks) fileOf(m mark) (string, error) {
	rule := markRules[m]
	if rule.restart != onlySameCache {
		return rule.file, nil
	}
	id, err := ms.dir.FS.CacheID(ms.dir.Name())
	if id == "" {
		return "", err
	}
	return strings.Replace(rule.file, "*", id, 1), nil
}

func (ms *marks) add(m mark) error {
	name, err := ms.fileOf(m)
	if err == nil && name != "" {
		_, err = logfile.Touch(ms.dir.FS, ms.dir.Path(name))
	}
	if err != nil {
		return err
	}
	return ms.commit(m, &name)
}

// assume adds a mark for this run, even if a full disk has refused its file.
func (ms *marks) assume(m mark) { ms.files[m].Store(&markRules[m].file) }

func (ms *marks) remove(m mark) error {
	name := ms.files[m].Load()
	if name == nil {
		return nil
	}
	if *name != "" {
		if err := ms.dir.Remove(*name); err != nil {
			return err
		}
	}
	return ms.commit(m, nil)
}

// commit publishes a change of a mark's file, once that is as durable as its rule demands.
func (ms *marks) commit(m mark, name *string) error {
	if markRules[m].restart == anyRestart {
		if err := ms.dir.Sync(); err != nil {
			return err
		}
	}
	ms.files[m].Store(name)
	return nil
}

// load takes the marks that have survived a restart, and removes the files of the others.
func (ms *marks) load(found map[string]mark) error {
	for _, name := range slices.Sorted(maps.Keys(found)) {
		current, err := ms.fileOf(found[name])
		if err != nil {
			return err
		}
		if name == current {
			ms.files[found[name]].Store(&current)
		} else if err := ms.dir.Remove(name); err != nil {
			return err
		}
	}
	return nil
}

// distrustCache removes the marks that rely on the page cache, because it may have lost a write.
func (ms *marks) distrustCache() error {
	for m := range markCount {
		if markRules[m].restart != onlySameCache {
			continue
		}
		if err := ms.remove(m); err != nil {
			return err
		}
	}
	return nil
}

// moved forgets the marks whose files a move has left behind.
func (ms *marks) moved() {
	for m := range markCount {
		if !markRules[m].move {
			ms.files[m].Store(nil)
		}
	}
}
