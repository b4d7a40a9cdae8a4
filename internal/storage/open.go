package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"slices"
	"sort"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// OpenLog opens or creates a log, and recovers it if necessary. Every file and directory that it creates is durable on
// return.
func OpenLog(o LogOptions) (*Log, error) {
	dir := logfile.NewDir(o.FS, path.Clean(o.Dir))
	if o.Expected != nil {
		o.Expected = new(*o.Expected)
		o.Expected.TopicID, o.Expected.Partition, o.Expected.Tiered = o.TopicID, o.Partition.Partition, o.Config.Tiered
		o.LogStart = o.Expected.Start
	}
	l := &Log{
		partition: o.Partition, name: o.Partition.String(), metadata: o.Metadata, events: o.Events, onFailure: o.Failed,
		onCompactionDue: o.CompactionDue, outdated: o.Outdated, retention: newRetention(o),
		rewriting: make(chan struct{}, 1), dir: dir, epochs: newEpochCache(dir), limits: o.Limits,
	}
	l.shared = segmentContext{dir: dir, config: &l.config, event: l.event}
	l.placement.Store(&LogDir{o.SyncParent, o.DiskFull, o.DiskFilling, o.Journal})
	owner := journal.Owner{
		Flush: l.flushForJournal, Changed: l.journalChanged, StartWriteback: l.writeBackActive, WriteBack: l.writeBackInSteps,
	}
	l.trust.init(l, owner)
	l.journaling.trust = &l.trust
	l.flushTimer = newFlushTimer(&l.config, &l.background, o.FlushSlots, l.flushOnTime)
	l.filter.dir, l.remote.partition = dir, o.Partition
	l.active = activeWriter{
		segmentContext: &l.shared, partition: o.Partition.Partition, headroom: headroom{Headroom: o.Headroom}, keepsMark: o.Limits != nil,
	}
	l.replicated.Store(math.MaxInt64)
	l.config.Store(o.Config.shared())
	l.segments.Store(nil)
	op := &loader{
		Log: l, clean: o.Clean && !o.Metadata, logStart: max(o.LogStart, 0), recoveryPoint: o.RecoveryPoint,
		wantID: o.TopicID, idRead: o.TopicIDRead, recoverySlots: o.RecoverySlots,
		expected: o.Expected, afterFailure: o.AfterFailure,
	}
	if o.Metadata {
		op.recoveryPoint = 0
	}
	replay := o.Journal != nil && o.Journal.Concerns(o.Partition)
	if replay {
		op.logStart = 0
	}
	unlock := l.lockAndStop(forOpening)
	err := op.run()
	if err == nil && (l.trust.found.afterFailure || (!o.Clean && !o.Metadata && o.Config.flushes())) {
		err = op.rewriteUnflushed()
	} else if err == nil && op.intact {
		op.active.close()
	}
	if err != nil {
		l.closeFiles()
	}
	l.hasMarkers.Store(err == nil && l.hasTransactions())
	unlock()
	if err == nil && replay {
		err = l.replayJournal(o)
	}
	if err == nil {
		err = l.trust.settleDoubt()
	}
	if err == nil && o.Config.Filter != nil {
		err = op.checkFilterMark(o.Config.Filter)
	}
	if err == nil && o.Journal != nil && o.Config.Durable() { // after a killed process, the last records may be only in memory
		err = l.Flush()
	}
	if err != nil {
		l.Abandon()
		return nil, fmt.Errorf("%s: opening %s: %w", o.Partition, o.Dir, err)
	}
	l.RenewHeadroom()
	if o.Expected == nil {
		op.noteFoundStart(o.LogStart)
	}
	if o.Config.Filter != nil {
		l.noteFilter()
	}
	if l.RecoveryPoint() < l.EndOffset() {
		l.flushTimer.schedule()
	}
	return l, nil
}

// A loader builds a Log from its files, before anybody else has it. run lists the steps. Those before applyPlan may change files too.
type loader struct {
	*Log
	clean         bool
	afterFailure  bool // see LogOptions
	logStart      Offset
	recoveryPoint Offset
	wantID        kmeta.UUID
	idRead        bool              // wantID was read from partition.metadata
	recoverySlots chan struct{}     // see LogOptions
	expected      *logfile.Expected // see LogOptions; logStart is 0 until a journal is replayed

	files        listing
	plan         []logfile.SegmentPlan
	storedEpochs EpochHistory // as leader-epoch-checkpoint had them
	lostMark     bool         // the partition mark was missing, so the checksums of the transaction indexes may be too
	lostActive   bool         // the last segment was missing
	created      bool         // files were created, so the directory needs an fsync
	newDir       bool
	end          Offset
	endKnown     bool // end is known, because the last segment was recovered
	intact       bool // the active segment and its indexes are as a clean shutdown left them
}

// A listing is the files of a partition's directory.
type listing struct {
	logfile.Inventory
	segments  []listedSegment // ascending
	snapshots []Offset        // ascending
	windows   []Offset
	leftovers []string        // .deleted, .cleaned, .swap
	orphans   []string        // index files without their .log
	marks     map[string]mark // by file name
	epochs    bool
	meta      bool
	syncedEnd bool
}

type listedSegment struct {
	logfile.SegmentFile
	index    bool
	txnIndex bool
}

func (op *loader) run() error {
	if err := op.listDir(); err != nil {
		return err
	}
	if err := op.checkSpareList(); err != nil {
		return err
	}
	if err := op.checkPartitionMark(); err != nil {
		return err
	}
	defer op.awaitRecoverySlot()()
	if err := op.setAsideOverlapping(); err != nil {
		return err
	}
	if err := op.resolveLeftovers(); err != nil {
		return err
	}
	if err := op.checkTopicID(); err != nil {
		return err
	}
	if err := op.trust.load(op.files.marks, op.afterFailure); err != nil {
		return err
	}
	if err := op.applyPlan(); err != nil {
		return err
	}
	err := op.loadSegments()
	for errors.Is(err, errSplit) {
		for _, s := range op.segments.Load() {
			s.retire()
		}
		op.created = true
		if err = op.listDir(); err == nil {
			err = op.loadSegments()
		}
	}
	if err != nil {
		return err
	}
	if err := op.deriveState(); err != nil {
		return err
	}
	if err := op.checkNewestEpochs(); err != nil {
		return err
	}
	if err := op.checkTxnIndexes(); err != nil {
		return err
	}
	if op.newDir && op.placement.Load().Journal != nil && op.config.Load().Durable() {
		if err := op.trust.renewJournalMark(); err != nil {
			return err
		}
	}
	if op.created {
		if err := op.dir.Sync(); err != nil {
			return err
		}
	}
	op.active.nameSynced = op.created || op.clean // a clean shutdown fsynced the directory
	op.trust.journalMark.synced = op.active.nameSynced
	if op.active.nameSynced {
		op.syncedFirstBase.Store(int64(op.FirstBaseOffset()))
	}
	if op.newDir {
		return op.syncParent()
	}
	return op.saveCatalog()
}

// listDir lists the directory, which it creates if it is missing.
func (op *loader) listDir() error {
	inv, err := logfile.TakeInventory(op.dir)
	if errors.Is(err, fs.ErrNotExist) {
		op.newDir, op.created = true, true
		return op.dir.FS.MkdirAll(op.Dir(), 0o755)
	}
	if err != nil {
		return err
	}
	op.files, op.rollMarks, op.overlapping = listing{Inventory: inv, marks: map[string]mark{}}, nil, nil
	type indexFile struct {
		base Offset
		name string
	}
	var indexes []indexFile
	for i, s := range inv.Segments {
		if s.Size > segmentBytesLimit && i < len(inv.Segments)-1 {
			return fmt.Errorf("%s has %d bytes, more than any segment", logfile.Name(s.Base, logfile.LogSuffix), s.Size)
		}
		op.files.segments = append(op.files.segments, listedSegment{SegmentFile: s})
	}
	for _, e := range inv.Entries {
		name := e.Name()
		base, suffix, ok := logfile.ParseName(name)
		m, isMark := markOfFile(name)
		switch {
		case name == logfile.LeaderEpochs:
			op.files.epochs = true
		case strings.Contains(name, rollMarkInfix):
			op.rollMarks = append(op.rollMarks, name)
		case name == logfile.TxnChecksums:
			op.hasTxnChecksums = true
		case isMark:
			op.files.marks[name] = m
		case name == syncedEndName:
			op.files.syncedEnd = true
		case name == filterMarkName:
			if err := op.filter.load(); err != nil {
				return err
			}
		case journal.ParseMark(name) != 0:
			op.trust.foundJournalMark(name)
		case name == logfile.PartitionMetadata:
			op.files.meta = true
		case strings.HasSuffix(name, logfile.CleanedSuffix) || strings.HasSuffix(name, logfile.SwapSuffix) ||
			strings.HasSuffix(name, logfile.DeletedSuffix) &&
				!strings.HasSuffix(name, ".checkpoint"+logfile.DeletedSuffix):
			op.files.leftovers = append(op.files.leftovers, name)
		case !ok || e.IsDir():
		case suffix == logfile.SnapshotSuffix:
			op.files.snapshots = append(op.files.snapshots, base)
		case suffix == logfile.LogSuffix+logfile.OverlappingSuffix:
			op.overlapping = append(op.overlapping, base)
		case suffix == logfile.WindowSuffix, suffix == logfile.EarlierWindowSuffix:
			op.files.windows = append(op.files.windows, base)
		case suffix == logfile.IndexSuffix, suffix == logfile.TimeIndexSuffix, suffix == logfile.TxnIndexSuffix:
			indexes = append(indexes, indexFile{base, name})
		}
	}
	segs := op.files.segments
	for _, x := range indexes {
		i := sort.Search(len(segs), func(i int) bool { return segs[i].Base >= x.base })
		switch {
		case i == len(segs) || segs[i].Base != x.base:
			op.files.orphans = append(op.files.orphans, x.name)
		case strings.HasSuffix(x.name, logfile.TxnIndexSuffix):
			segs[i].txnIndex = true
		case strings.HasSuffix(x.name, logfile.IndexSuffix) && !strings.HasSuffix(x.name, logfile.TimeIndexSuffix):
			segs[i].index = true
		}
	}
	return nil
}

// checkTopicID compares the topic id with partition.metadata, or writes that file before any data is written.
func (op *loader) checkTopicID() error {
	name := op.dir.Path(logfile.PartitionMetadata)
	if op.idRead && op.files.meta && op.wantID != (kmeta.UUID{}) {
		op.topicID = op.wantID
		return nil
	}
	if op.files.meta {
		id, err := ReadPartitionMetadata(op.dir.FS, name)
		switch {
		case err == nil && op.wantID != (kmeta.UUID{}) && id != op.wantID:
			return &TopicIDError{op.partition, id, op.wantID}
		case err == nil:
			op.topicID = id
			return nil
		case errors.As(err, new(*fs.PathError)): // unreadable, not malformed
			return err
		case op.wantID == (kmeta.UUID{}):
			op.event(EventRecover, -1, "the topic id is not known: %v", err)
			return nil
		}
		op.event(EventRecover, -1, "%s rewritten with id %s: %v", logfile.PartitionMetadata, op.wantID, err)
	}
	if op.topicID = op.wantID; op.topicID == (kmeta.UUID{}) {
		return nil
	}
	op.created = true
	return WritePartitionMetadata(op.dir.FS, name, op.topicID)
}

// loadSegments creates the Segments, and recovers those that need it.
func (op *loader) loadSegments() error {
	segs := make([]*Segment, len(op.files.segments))
	for i, s := range op.files.segments {
		segs[i] = newSegment(&op.shared, s.Base, s.Size)
		segs[i].modified = s.Modified
		op.adoptVerdict(segs[i])
	}
	op.segments.Store(segs)
	op.producers = producer.New(op.dir, op.files.snapshots, op.files.windows)

	epochsLost, err := op.loadEpochs()
	if err != nil {
		return err
	}
	from := len(segs) // the first segment that may hold unflushed bytes
	if !op.clean {
		from = SegmentAt(segs, op.recoveryPoint)
	}
	for i := 0; i < len(segs); i++ {
		s, why := segs[i], ""
		s.needsSync.Store(op.hasRollMark(s.base)) // the next flush removes the mark
		if op.files.segments[i].txnIndex {
			txns, err := index.ReadTxns(op.dir, s.base)
			if logfile.NeedsRebuild(err) {
				why = err.Error()
			} else if err != nil {
				return err
			}
			s.setAborted(txns)
			if i+1 < len(segs) {
				s.unloadAborted()
			}
			op.anyAborted.Store(true)
		}
		switch {
		case s.Damaged() && i < from:
			continue
		case i >= from && op.metadata:
			why = "the metadata log is always scanned in full"
		case i >= from:
			why = fmt.Sprintf("not stopped cleanly; recovery point %d", op.recoveryPoint)
		case !op.files.segments[i].index:
			why = s.name(logfile.IndexSuffix) + " is missing"
		case why == "" && i+1 < len(segs) && op.hasRollMark(s.base):
			if err := op.finishRoll(s, segs[i+1].base); err != nil {
				return err
			}
			continue
		case why == "":
			continue
		}
		if err := op.recoverSegment(segs, i, i >= from, why); err != nil {
			return err
		}
		segs = op.segments.Load()
	}
	if epochsLost {
		op.epochs.truncateFromEnd(0) // recovery has seen only the last segments
		_, err = op.rebuildEpochs()
	}
	return err
}

// removeAfter removes the segments after number i, newest first and each durably. It runs before segment i is cut. In any other
// order, an interruption could leave a gap that looks like one of compaction. keeps I41
func (op *loader) removeAfter(segs []*Segment, i int) error {
	op.event(EventRecover, segs[i+1].base, "%d segments from %s on removed: they follow the truncation point",
		len(segs)-i-1, segs[i+1].FileName())
	for _, gone := range slices.Backward(segs[i+1:]) {
		if err := op.dir.Sync(); err != nil { // an earlier start may have made the previous removal
			return err
		}
		if err := op.removeFiles(gone); err != nil {
			return err
		}
	}
	op.segments.Store(segs[: i+1 : i+1])
	return op.dir.Sync()
}

// removeFiles unlinks a segment at once. The log has no readers yet.
func (op *loader) removeFiles(s *Segment) error {
	s.retire()
	for _, suffix := range logfile.SegmentSuffixes {
		if err := op.dir.Remove(s.name(suffix)); err != nil {
			return err
		}
	}
	base := s.base
	return op.producers.RemoveSnapshots(func(o Offset) bool { return o == base })
}

// loadEpochs reads leader-epoch-checkpoint. lost means that it is missing, empty or malformed, so that the epochs must
// be read from the batches.
func (op *loader) loadEpochs() (lost bool, err error) {
	err = op.epochs.load()
	var malformed *checkpoint.Error
	switch {
	case errors.Is(err, fs.ErrNotExist):
		_, err := logfile.Touch(op.dir.FS, op.dir.Path(logfile.LeaderEpochs))
		if err != nil && !vfs.Exhausted(err) {
			return false, err
		}
		op.epochs.savedUnknown = err != nil
		op.created = true
		return true, nil
	case errors.As(err, &malformed):
		op.event(EventRecover, -1, "leader epochs are read from the batches: %v", err)
		return true, nil
	}
	op.storedEpochs = op.epochs.list()
	return len(op.storedEpochs) == 0, err
}

// deriveState derives the offsets, the epochs, the producer state and the active segment from the segments.
func (op *loader) deriveState() error {
	segs := op.segments.Load()
	cfg := op.config.Load()
	if len(segs) > 0 {
		if err := op.activate(segs[len(segs)-1]); err != nil {
			return err
		}
	}
	op.trust.found.lostFlushed = (len(segs) == 0 && !op.newDir) || (len(segs) > 0 && op.end < op.recoveryPoint)
	if op.lostActive && !op.clean { // after a clean shutdown, the recovery point shows whether it had records
		op.trust.found.lostFlushed = true
		op.event(EventLogShorter, op.end, "its last segment was missing, with the offsets from %d on", op.end)
	}
	if len(segs) > 0 && op.end < op.logStart {
		op.event(EventRecover, op.logStart, "all segments removed: the log ends at %d, and its start was %d",
			op.end, op.logStart)
		if err := op.unlist(segs); err != nil {
			return err
		}
		op.active.abandon()
		op.intact = false
		for _, s := range segs {
			if err := op.removeFiles(s); err != nil {
				return err
			}
		}
		segs = nil
	}
	if len(segs) == 0 {
		s, err := op.createSegment(op.logStart, cfg)
		if err != nil {
			return err
		}
		op.active.begin(s)
		segs = []*Segment{s.seg}
		op.segments.Store(segs)
		op.end, op.created = op.logStart, true
	}
	start := max(op.logStart, segs[0].base)
	if cfg.Tiered {
		start = op.logStart // the RemoteTier corrects an old checkpoint
	} else if op.files.WasTiered(op.expected) && op.logStart < start {
		start = op.logStart
		op.remote.left.Store(true)
	}
	op.epochs.truncateFromEnd(op.end)
	op.epochs.truncateFromStart(start)
	if err := op.extendEpochs(op.end); err != nil {
		return err
	}
	if err := op.epochs.saveUnlessFull(op.end); err != nil {
		return err
	}
	op.Log.end.Store(int64(op.end))
	op.start.Store(int64(start))
	rp := min(op.recoveryPoint, op.end)
	if op.clean {
		rp = op.end
	}
	op.trust.setSynced(rp)
	op.Log.recoveryPoint.Store(int64(max(rp, start)))
	return op.loadProducers(segs, start)
}

// loadProducers removes the snapshots that belong to no segment, and restores the producer state at the log end offset.
func (op *loader) loadProducers(segs []*Segment, start Offset) error {
	ps := op.producers
	isBase := func(o Offset) bool {
		i := sort.Search(len(segs), func(i int) bool { return segs[i].base >= o })
		return i < len(segs) && segs[i].base == o
	}
	stray := Offset(-1) // the newest snapshot beyond the last segment's base offset is kept
	for _, o := range ps.Snapshots() {
		if !isBase(o) && o > segs[len(segs)-1].base {
			stray = o
		}
	}
	if err := ps.RemoveSnapshots(func(o Offset) bool { return o != stray && !isBase(o) }); err != nil {
		return err
	}
	// Kafka assumes that a cleanly stopped log without snapshots has no producers. Here the batches are read instead: a
	// full disk may have refused the snapshot, and a forgotten open transaction would become visible.
	if err := ps.RemoveSnapshots(func(o Offset) bool { return o > op.end || o <= start }); err != nil {
		return err
	}
	if err := op.restoreProducers(segs, op.end, start); err != nil {
		return err
	}
	ps.AdvanceLogStart(start)
	return ps.TakeSnapshot(false)
}
