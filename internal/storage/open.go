package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"math"
	"path"
	"sort"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// OpenLog opens or creates a log, recovering what must be. When it returns, everything that it created is fsynced, names too.
func OpenLog(o LogOptions) (*Log, error) {
	at := logfile.NewDir(o.FS, path.Clean(o.Dir))
	l := &Log{partition: o.Partition, name: o.Partition.String(), metadata: o.Metadata, events: o.Events, failed: o.Failed, compacts: o.Compacts, rewriting: make(chan struct{}, 1), at: at, epochs: newEpochCache(at)}
	l.shared = segmentContext{at: at, config: &l.config, event: l.event}
	l.placement.Store(&LogDir{o.SyncParent, o.DiskFull})
	l.flushMsChanged, l.flushSlots = make(chan struct{}, 1), o.FlushSlots
	if l.flushSlots == nil {
		l.flushSlots = make(chan struct{}, 1)
	}
	l.replicated.Store(math.MaxInt64)
	l.config.Store(&o.Config)
	l.segments.Store(nil)
	op := &opening{Log: l, clean: o.Clean && !o.Metadata, logStart: max(o.LogStart, 0), recoveryPoint: o.RecoveryPoint, wantID: o.TopicID, idRead: o.TopicIDRead}
	if o.Metadata {
		op.recoveryPoint = 0
	}
	l.mu.Lock()
	err := op.run()
	if err == nil && (o.AfterFailure || op.list.failed || !o.Clean && !o.Metadata && o.Config.flushes()) {
		err = op.rewriteUnflushed()
	}
	if err != nil {
		l.shut()
	}
	l.unlock()
	if err != nil {
		l.background.Stop()
		return nil, fmt.Errorf("%s: opening %s: %w", o.Partition, o.Dir, err)
	}
	if l.RecoveryPoint() < l.EndOffset() {
		l.scheduleFlush(&o.Config)
	}
	return l, nil
}

// An opening is a log while it opens. Its steps:
//
//	leftovers   what an interrupted deletion or compaction left is removed or completed
//	load        segments from the names in the directory
//	recover     those that may hold anything are read whole, and cut before the first bad batch
//	settle      log start, epochs, producers, and the active segment follow from what there is
type opening struct {
	*Log
	clean         bool
	logStart      Offset
	recoveryPoint Offset
	wantID        TopicID
	idRead        bool // wantID is what partition.metadata says

	list    listing
	created bool // files or the directory: their names are to be fsynced
	newDir  bool
	end     Offset
	endOK   bool // end is known: the last segment was recovered
}

// A listing is the names of a partition's directory.
type listing struct {
	segments  []listedSegment // ascending
	snapshots []Offset        // ascending
	windows   []Offset
	leftovers []string // .deleted, .cleaned, .swap
	orphans   []string // index files without their .log
	epochs    bool
	meta      bool
	failed    bool // the failure mark is there

	txnChecksums bool
}

type listedSegment struct {
	base     Offset
	size     int64
	modified int64
	index    bool
	txnIndex bool
}

func (op *opening) run() error {
	if err := op.read(); err != nil {
		return err
	}
	if err := op.leftovers(); err != nil {
		return err
	}
	if err := op.identify(); err != nil {
		return err
	}
	for {
		err := op.load()
		if errors.Is(err, errSplit) {
			for _, s := range op.segments.Load() {
				s.retire()
			}
			op.created = true
			err = op.read()
			if err == nil {
				continue
			}
		}
		if err != nil {
			return err
		}
		break
	}
	if err := op.settle(); err != nil {
		return err
	}
	if err := op.checkNewestEpochs(); err != nil {
		return err
	}
	if err := op.checkTxnIndexes(); err != nil {
		return err
	}
	if op.created {
		if err := op.at.Sync(); err != nil {
			return err
		}
	}
	op.active.named = op.created || op.clean // a clean stop left durable names
	if op.newDir {
		return op.syncParent()
	}
	return nil
}

// read lists the directory, which is made if it is missing.
func (op *opening) read() error {
	entries, err := op.at.FS.ReadDir(op.Dir())
	if errors.Is(err, fs.ErrNotExist) {
		op.newDir, op.created = true, true
		return op.at.FS.MkdirAll(op.Dir(), 0o755)
	}
	if err != nil {
		return err
	}
	op.list, op.rollMarks = listing{}, nil
	type rest struct {
		base Offset
		name string
	}
	var indexes []rest
	logs := make([]fs.DirEntry, 0, len(entries)/3)
	for _, e := range entries {
		name := e.Name()
		switch {
		case name == logfile.LeaderEpochs:
			op.list.epochs = true
			continue
		case strings.Contains(name, rollMarkInfix):
			op.rollMarks = append(op.rollMarks, name)
			continue
		case name == logfile.TxnChecksums:
			op.list.txnChecksums = true
			continue
		case name == lossMarkName:
			op.lossMarked.Store(true)
			continue
		case name == failureMarkName:
			op.list.failed = true
			continue
		case name == logfile.PartitionMetadata:
			op.list.meta = true
			continue
		case strings.HasSuffix(name, logfile.CleanedSuffix) || strings.HasSuffix(name, logfile.SwapSuffix) ||
			strings.HasSuffix(name, logfile.DeletedSuffix) && !strings.HasSuffix(name, ".checkpoint"+logfile.DeletedSuffix):
			op.list.leftovers = append(op.list.leftovers, name)
			continue
		}
		base, suffix, ok := logfile.ParseName(name)
		if !ok || e.IsDir() {
			continue
		}
		switch suffix {
		case logfile.LogSuffix:
			op.list.segments = append(op.list.segments, listedSegment{base: base})
			logs = append(logs, e)
		case logfile.SnapshotSuffix:
			op.list.snapshots = append(op.list.snapshots, base)
		case logfile.WindowSuffix:
			op.list.windows = append(op.list.windows, base)
		case logfile.IndexSuffix, logfile.TimeIndexSuffix, logfile.TxnIndexSuffix:
			indexes = append(indexes, rest{base, name})
		}
	}
	segs := op.list.segments
	for _, x := range indexes {
		i := sort.Search(len(segs), func(i int) bool { return segs[i].base >= x.base })
		switch {
		case i == len(segs) || segs[i].base != x.base:
			op.list.orphans = append(op.list.orphans, x.name)
		case strings.HasSuffix(x.name, logfile.TxnIndexSuffix):
			segs[i].txnIndex = true
		case strings.HasSuffix(x.name, logfile.IndexSuffix) && !strings.HasSuffix(x.name, logfile.TimeIndexSuffix):
			segs[i].index = true
		}
	}
	for i, e := range logs {
		info, err := e.Info()
		if err != nil {
			return err
		}
		segs[i].size, segs[i].modified = info.Size(), info.ModTime().UnixMilli()
		if segs[i].size > segmentBytesLimit && i < len(logs)-1 {
			return fmt.Errorf("%s has %d bytes, more than any segment", e.Name(), info.Size())
		}
	}
	return nil
}

// identify compares the topic id with the directory's, or writes it down, before any data is.
func (op *opening) identify() error {
	name := op.at.Path(logfile.PartitionMetadata)
	if op.idRead && op.list.meta && op.wantID != (TopicID{}) {
		op.topicID = op.wantID
		return nil
	}
	if op.list.meta {
		id, err := ReadPartitionMetadata(op.at.FS, name)
		switch {
		case err == nil && op.wantID != (TopicID{}) && id != op.wantID:
			return &TopicIDError{op.partition, id, op.wantID}
		case err == nil:
			op.topicID = id
			return nil
		case errors.As(err, new(*fs.PathError)): // unreadable, not malformed
			return err
		case op.wantID == (TopicID{}):
			op.event("recover", -1, "the topic id is not known: %v", err)
			return nil
		}
		op.event("recover", -1, "%s rewritten with id %s: %v", logfile.PartitionMetadata, op.wantID, err)
	}
	if op.topicID = op.wantID; op.topicID == (TopicID{}) {
		return nil
	}
	op.created = true
	return writePartitionMetadata(op.at.FS, name, op.topicID)
}

// load makes the segments, and recovers those that need it.
func (op *opening) load() error {
	segs := make([]*Segment, len(op.list.segments))
	for i, s := range op.list.segments {
		segs[i] = newSegment(&op.shared, s.base, s.size)
		segs[i].modified = s.modified
	}
	op.segments.Store(segs)
	op.producers = producer.New(op.at, op.list.snapshots, op.list.windows)

	epochsLost, err := op.loadEpochs()
	if err != nil {
		return err
	}
	from := len(segs) // the first to be recovered for lack of a clean stop
	if !op.clean {
		from = max(sort.Search(len(segs), func(i int) bool { return segs[i].base > op.recoveryPoint })-1, 0)
	}
	for i := 0; i < len(segs); i++ {
		s, why := segs[i], ""
		if op.list.segments[i].txnIndex {
			txns, err := index.ReadTxns(op.at, s.base)
			if logfile.NeedsRebuild(err) {
				why = err.Error()
			} else if err != nil {
				return err
			}
			s.setAborted(txns)
			op.anyAborted.Store(true)
		}
		switch {
		case i >= from && op.metadata:
			why = "the metadata log is always scanned in full"
		case i >= from:
			why = fmt.Sprintf("not stopped cleanly; recovery point %d", op.recoveryPoint)
		case !op.list.segments[i].index:
			why = s.name(logfile.IndexSuffix) + " is missing"
		case why == "":
			continue
		}
		if err := op.recoverSegment(segs, i, i >= from, why); err != nil {
			return err
		}
		segs = op.segments.Load()
	}
	if epochsLost {
		op.epochs.cutEnd(0) // recovery has seen only the last segments
		_, err = op.rebuildEpochs()
	}
	return err
}

// removeAfter durably removes the segments after number i. It runs before segment i is cut: otherwise an interruption would
// leave a gap that looks like one of compaction.
func (op *opening) removeAfter(segs []*Segment, i int) error {
	op.event("recover", segs[i+1].base, "%d segments from %s on removed: they follow the truncation point", len(segs)-i-1, segs[i+1].name(logfile.LogSuffix))
	for _, gone := range segs[i+1:] {
		if err := op.removeFiles(gone); err != nil {
			return err
		}
	}
	op.segments.Store(segs[: i+1 : i+1])
	return op.at.Sync()
}

// removeFiles unlinks a segment that Open decided against. Nobody reads yet, so nothing waits.
func (op *opening) removeFiles(s *Segment) error {
	s.retire()
	for _, suffix := range logfile.SegmentSuffixes {
		if err := op.at.FS.Remove(op.at.Path(s.name(suffix))); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
	}
	base := s.base
	return op.producers.RemoveSnapshots(func(o Offset) bool { return o == base })
}

// loadEpochs reads leader-epoch-checkpoint. lost: it is missing, empty or makes no sense, and the batches must tell.
func (op *opening) loadEpochs() (lost bool, err error) {
	err = op.epochs.load()
	var malformed *checkpoint.Error
	switch {
	case errors.Is(err, fs.ErrNotExist):
		_, err := logfile.Touch(op.at.FS, op.at.Path(logfile.LeaderEpochs))
		if err != nil && !vfs.Exhausted(err) {
			return false, err
		}
		op.epochs.unknown = err != nil
		op.created = true
		return true, nil
	case errors.As(err, &malformed):
		op.event("recover", -1, "leader epochs are read from the batches: %v", err)
		return true, nil
	}
	return len(op.epochs.list()) == 0, err
}

// settle derives everything else from the segments.
func (op *opening) settle() error {
	segs := op.segments.Load()
	cfg := op.config.Load()
	if len(segs) > 0 {
		if err := op.activate(segs[len(segs)-1]); err != nil {
			return err
		}
	}
	op.lostFlushed = len(segs) == 0 && !op.newDir || len(segs) > 0 && op.end < op.recoveryPoint
	if len(segs) > 0 && op.end < op.logStart {
		op.event("recover", op.logStart, "all segments removed: the log ends at %d, and its start was %d", op.end, op.logStart)
		op.active.seg.Release()
		op.active = activeSegment{}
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
		op.becomeActive(s)
		segs = []*Segment{s.seg}
		op.segments.Store(segs)
		op.end, op.created = op.logStart, true
	}
	start := max(op.logStart, segs[0].base)
	if cfg.Tiered {
		start = op.logStart // SetRemote corrects an old checkpoint
	}
	op.epochs.cutEnd(op.end)
	op.epochs.cutStart(start)
	if err := op.epochs.saveIfRoom(op.end); err != nil {
		return err
	}
	op.Log.end.Store(int64(op.end))
	op.start.Store(int64(start))
	rp := min(op.recoveryPoint, op.end)
	if op.clean {
		rp = op.end
	}
	op.synced = rp
	op.Log.recoveryPoint.Store(int64(max(rp, start)))
	if err := op.settleProducers(segs, start); err != nil {
		return err
	}
	note, err := op.producers.RestoreWindow(op.clean)
	if note != "" {
		op.event("recover", op.end, "only the last batch of each producer is known: %s", note)
	}
	return err
}

// settleProducers removes snapshots that belong to nothing, and brings the producers' state to the log's end.
func (op *opening) settleProducers(segs []*Segment, start Offset) error {
	ps := op.producers
	isBase := func(o Offset) bool {
		i := sort.Search(len(segs), func(i int) bool { return segs[i].base >= o })
		return i < len(segs) && segs[i].base == o
	}
	stray := Offset(-1) // the newest one that is no segment's is kept, if it lies beyond the last segment's base
	for _, o := range ps.Snapshots() {
		if !isBase(o) && o > segs[len(segs)-1].base {
			stray = o
		}
	}
	if err := ps.RemoveSnapshots(func(o Offset) bool { return o != stray && !isBase(o) }); err != nil {
		return err
	}
	// Kafka assumes that a cleanly stopped log without snapshots has no producers. Here the batches are read instead: a full
	// disk may have refused the snapshot, and a forgotten open transaction would become visible.
	if err := ps.RemoveSnapshots(func(o Offset) bool { return o > op.end || o <= start }); err != nil {
		return err
	}
	if err := op.producersTo(segs, op.end, start); err != nil {
		return err
	}
	ps.AdvanceLogStart(start)
	return ps.TakeSnapshot(false)
}
