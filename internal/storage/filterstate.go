package storage

import (
	"strings"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// filterMarkName holds the fingerprint of the BatchFilter whose records the log's files do not have.
// It is empty if the log has only copied empty batches from another; see markEmptyBatches.
const filterMarkName = ".quire-erased"

// A filterState knows which BatchFilter has been applied to the files of a log. Its caller serializes load, store and distrust.
type filterState struct {
	dir      *logfile.Dir
	mark     atomic.Pointer[string]      // the content of filterMarkName; nil without that file
	begun    atomic.Pointer[filterStart] // of the latest filter; nil if it is not known
	emptyRun atomic.Pointer[emptyRun]    // the last one that ReadRecords found
}

// A filterStart is where the journal was when a filter was set.
type filterStart struct {
	filter  BatchFilter
	journal journal.Position
}

// journaledBefore returns a position of j after which the log has added no record that filter removes.
func (f *filterState) journaledBefore(filter BatchFilter, j *journal.Journal, tp TopicPartition) journal.Position {
	begun := f.begun.Load()
	if begun != nil && begun.filter != nil && begun.filter.Fingerprint() == filter.Fingerprint() && begun.journal.In(j) {
		return begun.journal
	}
	return j.After(tp)
}

// load reads the mark, which must exist.
func (f *filterState) load() error {
	text, err := vfs.ReadFile(f.dir.FS, f.dir.Path(filterMarkName))
	f.mark.Store(new(strings.TrimSpace(string(text))))
	return err
}

// marked reports whether the log has a mark, even an empty one.
func (f *filterState) marked() bool { return f.mark.Load() != nil }

// pending reports whether the files may hold records that filter removes.
func (f *filterState) pending(filter BatchFilter) bool {
	if filter == nil {
		return false
	}
	mark := f.mark.Load()
	return mark == nil || *mark != filter.Fingerprint()
}

// store durably writes the mark. ReadRecords needs it once the filter is gone.
func (f *filterState) store(fingerprint string) error {
	var text []byte
	if fingerprint != "" {
		text = []byte(fingerprint + "\n")
	}
	if err := f.dir.Write(filterMarkName, text, true); err != nil {
		return err
	}
	if err := f.dir.Sync(); err != nil {
		return err
	}
	f.mark.Store(&fingerprint)
	return nil
}

// distrust makes every filter pending again.
func (f *filterState) distrust() error {
	f.mark.Store(nil)
	f.begun.Store(nil)
	return f.dir.Remove(filterMarkName)
}
