package replica_test

import (
	"errors"
	"io/fs"
	"path"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
)

const (
	// slowSync is how long a slow journal's fsync takes. Most steps take no time, so a leader's fsync can outlast many of them.
	slowSync = time.Millisecond
	// smallJournalFile holds one group, so that a history reaches checkpoints and reuses files.
	smallJournalFile = 512
)

var errKilled = errors.New("the process was killed before its fsync began")

// toggleSlowJournal needs the tag invariants, or a goroutine that waits for a mutex would stop the fake clock.
func (c *cluster) toggleSlowJournal(h *host, _ uint32) {
	h.slowJournal.Store(invariants.Enabled && !h.slowJournal.Load())
}

// A processDisk is a host's disk as one process sees it.
type processDisk struct {
	vfs.FS
	host    *host
	process *process
}

func (d processDisk) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil || !strings.HasPrefix(path.Base(name), ".quire-journal-") {
		return f, err
	}
	return journalFile{f, d}, nil
}

type journalFile struct {
	vfs.File
	disk processDisk
}

func (f journalFile) Sync() error {
	if f.disk.host.slowJournal.Load() {
		time.Sleep(slowSync)
	}
	if f.disk.process.killed.Load() {
		return errKilled
	}
	return f.File.Sync()
}
