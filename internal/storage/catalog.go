package storage

import (
	"slices"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A catalog maintains the logfile.SegmentList of a log, by which a start tells a lost segment from a deleted one. A segment is listed
// some time after its fsync, and unlisted before it is deleted, replaced or truncated (I31).
type catalog struct {
	// mu guards the fields below, and is held while the file is written. It may be taken under the log's mu.
	mu     lock.Mutex
	stored []logfile.ListedSegment
	// unknown means that the file may differ from stored: it is damaged, or a write of it failed.
	unknown bool
}

// save writes the file if the listed segments or their health have changed.
func (c *catalog) save(dir *logfile.Dir, current func() []*Segment) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var entries []logfile.ListedSegment
	segs := current()
	for i, s := range segs {
		if s.listed.Load() && i+1 < len(segs) {
			entries = append(entries, logfile.ListedSegment{Base: s.base, End: segs[i+1].base, Size: s.Size(), Health: s.health()})
		}
	}
	return c.write(dir, entries)
}

// write is called with mu held.
func (c *catalog) write(dir *logfile.Dir, entries []logfile.ListedSegment) error {
	if !c.unknown && slices.Equal(entries, c.stored) {
		return nil
	}
	err := logfile.WriteSegmentList(dir, entries)
	c.stored, c.unknown = entries, err != nil
	return err
}

// remove durably takes segments out of the file. If the disk is full, it removes the whole file, because retention must go on.
func (c *catalog) remove(dir *logfile.Dir, gone []*Segment) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	bases := map[Offset]bool{}
	for _, s := range gone {
		s.listed.Store(false)
		bases[s.base] = true
	}
	err := c.write(dir, slices.DeleteFunc(slices.Clone(c.stored), func(l logfile.ListedSegment) bool { return bases[l.Base] }))
	if vfs.Exhausted(err) {
		return c.write(dir, nil)
	}
	return err
}

// unlist must succeed before segments are deleted, replaced or truncated. mu is held. keeps I31
func (l *Log) unlist(segs []*Segment) error { return l.diskError(l.catalog.remove(l.dir, segs)) }

// listSegments lists the closed segments that are fsynced. syncMu is held, and mu is not.
func (l *Log) listSegments() error {
	l.mu.Lock()
	err := l.usable()
	segs, synced := l.list(), l.StoredRecoveryPoint()
	for i := 0; i+1 < len(segs) && segs[i+1].base <= synced && !l.metadata && l.active.nameSynced; i++ {
		if !segs[i].needsSync.Load() {
			segs[i].listed.Store(true)
		}
	}
	l.mu.Unlock()
	if err != nil {
		return err
	}
	return l.saveCatalog()
}

// saveCatalog stores additions and findings, which can wait until the disk has room.
func (l *Log) saveCatalog() error {
	if err := l.catalog.save(l.dir, l.list); !vfs.Exhausted(err) {
		return l.diskError(err)
	}
	return nil
}

// updateCatalog is listSegments for a caller that holds no lock.
func (l *Log) updateCatalog() error {
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	return l.listSegments()
}
