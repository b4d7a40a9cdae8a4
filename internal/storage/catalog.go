package storage

import (
	"errors"
	"io/fs"
	"math"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A catalog maintains the logfile.SegmentList of a log, by which a start knows that the segments are those that the log had. A segment
// is listed some time after its fsync, and unlisted before it is deleted, replaced or truncated (I31).
type catalog struct {
	// mu guards the fields below, and is held while the file is written. It is taken after the log's locks.
	mu        lock.Mutex
	topic     logfile.TopicHash
	partition int32
	tiered    bool          // see logfile.List
	cleanedTo atomic.Int64  // see Log.LimitCleanedTo; it is also read without mu
	stored    *logfile.List // nil if there is no file
	// unknown means that the file may differ from stored: it is damaged, or a write of it failed.
	unknown  bool
	hasSpare bool // the logfile.SpareList exists, and is not older than the list
}

// checkSpareList puts the logfile.SpareList in the place of a lost list, or removes it if it may be outdated.
func (op *loader) checkSpareList() error {
	exists := slices.ContainsFunc(op.files.Entries, func(e fs.DirEntry) bool { return e.Name() == logfile.SpareList })
	op.catalog.hasSpare = exists && op.expected != nil && op.files.HasList
	switch {
	case !exists || op.catalog.hasSpare:
		return nil
	case op.expected == nil:
		return errors.Join(op.dir.Remove(logfile.SpareList), op.dir.Sync())
	}
	op.event(EventRecover, -1, "the list of segments is missing or damaged, so its copy is used")
	if err := op.dir.FS.Rename(op.dir.Path(logfile.SpareList), op.dir.Path(logfile.SegmentList)); err != nil {
		return err
	}
	return op.listDir()
}

// load takes over what a start has found. want may be nil.
func (c *catalog) load(topic kmeta.UUID, partition int32, inv *logfile.Inventory, want *logfile.Expected) {
	expectsList := want != nil && want.Replicated // a compacted log would have one
	c.topic, c.tiered = logfile.HashTopic(topic), inv.WasTiered(want)
	c.partition, c.unknown = partition, inv.ListFault != nil
	switch {
	case inv.HasList:
		c.stored = new(inv.List)
		c.cleanedTo.Store(int64(inv.List.CleanedTo))
	case !expectsList:
		c.cleanedTo.Store(math.MaxInt64)
	}
}

// savePlan writes the entries of a plan.
func (c *catalog) savePlan(dir *logfile.Dir, plan []logfile.SegmentPlan) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	var entries []logfile.ListedSegment
	for _, v := range plan {
		if v.Listed {
			entries = append(entries, v.ListedSegment)
		}
	}
	return c.write(dir, entries, c.tiered)
}

// save writes the file if the listed segments or their health have changed.
func (c *catalog) save(l *Log) error {
	lock.CheckFsync()
	c.mu.Lock()
	defer c.mu.Unlock()
	segs := l.list()
	entries := make([]logfile.ListedSegment, 0, len(segs)-1)
	for i := 0; i+1 < len(segs); i++ {
		s := segs[i]
		entry := logfile.ListedSegment{Base: s.base, End: segs[i+1].base, Health: logfile.Replacing}
		if !s.replacing.Load() {
			if !s.listed.Load() {
				continue
			}
			entry.Size, entry.Health, entry.FirstCRC = s.Size(), s.health(), s.firstCRC.Load()
		}
		entries = append(entries, entry)
	}
	c.tiered = l.Tiered() || (c.tiered && segs[0].base > l.StartOffset())
	// An empty list shows that a tiered log has lost no segment before its active one.
	evenIfEmpty := c.tiered && (c.stored != nil || (segs[0].base > 0 && !segs[0].Damaged()))
	if err := c.write(l.dir, entries, evenIfEmpty); err != nil {
		return err
	}
	return c.saveSpare(l)
}

// saveSpare writes the copy of the list, if there is none. mu is held.
func (c *catalog) saveSpare(l *Log) error {
	if c.hasSpare || c.stored == nil || l.limits == nil {
		return nil
	}
	c.hasSpare = true // also after a failure, so that the next change removes what there is
	if err := logfile.WriteSpareList(l.dir, c.stored); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// write is called with mu held.
func (c *catalog) write(dir *logfile.Dir, entries []logfile.ListedSegment, evenIfEmpty bool) error {
	var list *logfile.List
	if len(entries) > 0 || evenIfEmpty {
		list = &logfile.List{
			Partition: c.partition, CleanedTo: Offset(c.cleanedTo.Load()), Segments: entries, Topic: c.topic, Tiered: c.tiered,
		}
	}
	if !c.unknown && list.Equal(c.stored) {
		return nil
	}
	if c.hasSpare {
		if err := dir.Remove(logfile.SpareList); err != nil {
			return err
		}
		c.hasSpare = false
	}
	err := logfile.WriteSegmentList(dir, list)
	c.stored, c.unknown = list, err != nil
	return err
}

// saveOrRemove is save, but removes the file if the disk is full, because retention must go on.
func (c *catalog) saveOrRemove(l *Log) error {
	if err := c.save(l); !vfs.Exhausted(err) {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.write(l.dir, nil, false)
}

// checkFile makes the next save write the file again if it was removed while the log was open.
func (c *catalog) checkFile(dir *logfile.Dir) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stored == nil {
		return nil
	}
	_, err := dir.FS.Stat(dir.Path(logfile.SegmentList))
	if errors.Is(err, fs.ErrNotExist) {
		c.unknown = true
		return nil
	}
	return err
}

// upgrade makes the next save replace a list that names no topic. A start leaves that for later, because it would cost each log an fsync.
func (c *catalog) upgrade() {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.stored != nil && c.stored.Topic != c.topic {
		c.unknown = true
	}
}

// LimitCleanedTo returns how much of the cleaner's checkpoint holds for these files, which may be older than the checkpoint.
func (l *Log) LimitCleanedTo(checkpoint Offset) Offset {
	l.catalog.mu.Lock()
	defer l.catalog.mu.Unlock()
	l.catalog.cleanedTo.Store(int64(min(l.CleanedTo(), max(checkpoint, 0))))
	return min(l.CleanedTo(), checkpoint)
}

// CleanedTo returns the offset below which the list of segments calls them compacted. It never waits for the disk.
func (l *Log) CleanedTo() Offset { return Offset(l.catalog.cleanedTo.Load()) }

// SetCleanedTo records with the list of segments that they are compacted up to an offset. End stores it.
func (c *Compaction) SetCleanedTo(offset Offset) {
	c.log.catalog.mu.Lock()
	defer c.log.catalog.mu.Unlock()
	c.log.catalog.cleanedTo.Store(int64(offset))
}

// unlist must succeed before segments are deleted or truncated. The files are locked. keeps I31
func (l *Log) unlist(segs []*Segment) error {
	for _, s := range segs {
		s.listed.Store(false)
		s.replacing.Store(false)
		s.firstCRC.Store(0)
	}
	return l.saveOrRemoveCatalog()
}

// listAsReplacing must succeed before segments are replaced. A start then accepts the old files and the new ones.
// The files are locked. keeps I31
func (l *Log) listAsReplacing(segs []*Segment) error {
	for _, s := range segs {
		s.replacing.Store(true)
	}
	return l.saveOrRemoveCatalog()
}

func (l *Log) saveOrRemoveCatalog() error {
	return l.diskError(l.unlocked(func() error { return l.catalog.saveOrRemove(l) }))
}

// ListSegments lists the closed segments that are fsynced. The caller holds no lock.
func (l *Log) ListSegments() error {
	synced, truncations := l.syncedSegments()
	return l.WithLock(func(h Locked) error {
		if h.truncations != truncations {
			synced = nil // the next roll lists them
		}
		for _, s := range synced {
			s.listed.Store(true)
			s.replacing.Store(false)
		}
		if err := l.unlocked(l.inspectListed); err != nil {
			return l.diskError(err)
		}
		return l.saveCatalog()
	})
}

// syncedSegments returns the segments that may be listed. That stays so until the log's count of truncations changes.
func (l *Log) syncedSegments() (synced []*Segment, truncations uint64) {
	l.syncMu.Lock() // a running flush clears needsSync before its fsync
	defer l.syncMu.Unlock()
	l.mu.Lock()
	defer l.mu.Unlock()
	segs, end := l.list(), l.StoredRecoveryPoint()
	for i := 0; i+1 < len(segs) && segs[i+1].base <= end && !l.metadata && l.active.nameSynced; i++ {
		if !segs[i].needsSync.Load() {
			synced = append(synced, segs[i])
		}
	}
	return synced, l.truncations.Load()
}

// inspectListed reads what the next save of the list needs from the disk. filesMu is held.
func (l *Log) inspectListed() error {
	if err := l.catalog.checkFile(l.dir); err != nil {
		return err
	}
	for _, s := range l.list() {
		if !s.listed.Load() || s.firstCRC.Load() != 0 || s.Size() == 0 || s.Damaged() {
			continue
		}
		crc, err := s.readFirstCRC()
		s.firstCRC.Store(crc)
		if err != nil {
			l.RequestScrub() // it reports the error; the segment is listed without a CRC meanwhile
		}
	}
	return nil
}

func (s *Segment) readFirstCRC() (uint32, error) {
	f, err := s.Acquire()
	if errors.Is(err, ErrSegmentGone) {
		return 0, nil
	}
	if err != nil {
		return 0, err
	}
	defer s.Release()
	return firstCRC(f, s.Size(), 0)
}

// saveCatalog stores additions and findings, which can wait until the disk has room. The files are locked.
func (l *Log) saveCatalog() error {
	if err := l.unlocked(func() error { return l.catalog.save(l) }); !vfs.Exhausted(err) {
		return l.diskError(err)
	}
	return nil
}
