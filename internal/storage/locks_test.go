package storage

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// A stallingFS holds up one fsync, of a file or a directory, until resume is closed.
type stallingFS struct {
	*vfs.Mem
	countdown atomic.Int64 // the fsync that takes it to 0 stalls
	stalled   atomic.Pointer[string]
	resume    chan struct{}
}

func (s *stallingFS) await(name string) {
	if s.countdown.Add(-1) == 0 {
		s.stalled.Store(&name)
		<-s.resume
	}
}

func (s *stallingFS) SyncDir(name string) error {
	s.await(name)
	return s.Mem.SyncDir(name)
}

func (s *stallingFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := s.Mem.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return stallingFile{f, s}, nil
}

type stallingFile struct {
	vfs.File
	disk *stallingFS
}

func (f stallingFile) Sync() error {
	f.disk.await(f.Name())
	return f.File.Sync()
}

// begin runs do in a goroutine, as far as it gets.
func begin(do func() error) chan error {
	result := make(chan error, 1)
	go func() { result <- do() }()
	synctest.Wait()
	return result
}

// A slowChange is something that a log of fourSegments does with fsyncs.
type slowChange struct {
	options func(*LogOptions)
	prepare func(*Log) error
	change  func(*Log) error
	// heldAppends is how many of its first fsyncs a roll needs before the next append.
	heldAppends int
	flushes     bool // it flushes or saves the leader epochs, so a flush may have to wait for it
}

func tiered(o *LogOptions) { o.Config.Tiered = true }

func appendInEpoch(l *Log) error {
	return errOf(l.Append(batch(2, 20_000), AppendOptions{LeaderEpoch: 1}))
}

func deleteBelow13(l *Log) error {
	return errors.Join(errOf(l.DeleteRecords(13)), errOf(l.DeleteOldSegments(24)))
}

// mergeOldest replaces the first two segments by one with the same batches.
func mergeOldest(r Rewrite) error {
	out, err := r.NewSegment(0, make([]byte, 0, 4096))
	if err != nil {
		return err
	}
	defer out.Discard()
	for offset := Offset(0); offset < 12; offset += 2 {
		b := batch(2, 1000)
		b.SetBaseOffset(offset)
		b.SetLeaderEpoch(0)
		err = errors.Join(err, out.Append(b))
	}
	return errors.Join(err, out.Seal(1000, false), r.Replace(r.Segments[:2], []*CleanedSegment{out}))
}

func duringRewrite(do func(Rewrite) error) func(*Log) error {
	return func(l *Log) error {
		r, err := l.BeginRewrite(context.Background())
		if err != nil {
			return err
		}
		defer r.End()
		return do(r)
	}
}

func slowChanges() map[string]slowChange {
	abort := func(l *Log) error {
		marker := record.AppendEndTxnMarker(nil, 7, 0, false, 0, 1000)
		_, err := l.Append(batch(1, 1000, by(7, 0, 0), transactional), AppendOptions{})
		return errors.Join(err, errOf(l.Append(marker, AppendOptions{Origin: FromCoordinator})))
	}
	fillIndex := func(l *Log) error { return errors.Join(appendInEpoch(l), appendInEpoch(l)) }
	deleteCopies := func(l *Log) error {
		l.AttachRemote(func(*Log) RemoteTier { return confirmingAll{} })
		cfg := l.Config()
		cfg.LocalRetentionBytes, cfg.LocalRetentionMs = l.Size()/2, -1
		l.SetConfig(cfg)
		return errOf(l.DeleteOldSegments(24))
	}
	return map[string]slowChange{
		"a flush in a new epoch": {prepare: appendInEpoch, change: (*Log).Flush, flushes: true},
		"a roll":                 {prepare: fillIndex, change: (*Log).Roll, heldAppends: 1, flushes: true},
		"a roll after an abort":  {prepare: abort, change: (*Log).Roll, heldAppends: 3, flushes: true},
		"retention":              {change: deleteBelow13, flushes: true},
		"metadata retention":     {options: func(o *LogOptions) { o.Metadata = true }, change: deleteBelow13, flushes: true},
		"tiered retention":       {options: tiered, change: deleteBelow13, flushes: true},
		"local retention":        {options: tiered, change: deleteCopies},
		"a swap":                 {change: duringRewrite(mergeOldest)},
		"marks":                  {change: func(l *Log) error { return errors.Join(l.SetFsyncMark(true), l.SetLossMark(true)) }},
		"the end of an erasure": {
			change: duringRewrite(func(r Rewrite) error { return r.FinishFilter(reachingNothing{}) }), flushes: true,
		},
	}
}

type confirmingAll struct{ RemoteTier }

func (confirmingAll) ConfirmedEnd() Offset { return 18 }
func (confirmingAll) Unfenced() bool       { return false }

type reachingNothing struct{ BatchFilter }

func (reachingNothing) Fingerprint() string               { return "nothing" }
func (reachingNothing) Reaches(int32, Epoch, Offset) bool { return false }

// Each fsync of each change stalls in turn. Reads, appends and rolls go on, and a power cut at that moment does no harm. keeps I42
func TestAppendsAndReadsGoOnDuringAnFsync(t *testing.T) {
	needsSimulatedLocks(t)
	for name, c := range slowChanges() {
		t.Run(name, func(t *testing.T) {
			n := 0
			for stalled := true; stalled; n++ {
				for _, cutPower := range []bool{false, true} {
					synctest.Test(t, func(t *testing.T) { stalled = c.stall(t, n+1, cutPower) })
				}
			}
			if n < 2 {
				t.Error("it has no fsync")
			}
		})
	}
}

func needsSimulatedLocks(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("synctest cannot wait for a goroutine that waits for a sync.Mutex")
	}
}

// stall runs the change, and reports whether it has an n-th fsync.
func (c slowChange) stall(t *testing.T, n int, cutPower bool) bool {
	disk := &stallingFS{Mem: newMem(t), resume: make(chan struct{})}
	o := testOptions(disk, testConfig())
	if c.options != nil {
		c.options(&o)
	}
	l := fourSegments(t, o)
	synctest.Wait() // the flush of the last roll must not do the work of the change
	if c.prepare != nil {
		must.Succeed(t, c.prepare(l))
	}
	synctest.Wait()
	disk.countdown.Store(int64(n))
	pending := []chan error{begin(func() error { return c.change(l) })}
	if disk.stalled.Load() == nil {
		must.Succeed(t, <-pending[0])
		return false
	}
	when := fmt.Sprintf("fsync %d, of %s", n, *disk.stalled.Load())
	try := func(what string, mayWait bool, do func() error) {
		result := begin(do)
		if pending = append(pending, result); len(result) == 0 && !mayWait {
			t.Errorf("%s waits for %s", what, when)
		}
	}
	held := n <= c.heldAppends
	try("a read", false, func() error { return errors.Join(errOf(l.View()), readAllLocal(l)) })
	try("an append", held, func() error { return appendInEpoch(l) })
	try("a roll", held, l.Roll)
	try("a new start", held || o.Config.Tiered, func() error { return l.ApplyStart(Limits{Start: 2}) })
	try("a committed start", held, func() error { return l.ApplyStart(Limits{Start: 4, Cause: "retention.ms"}) })
	try("a flush", c.flushes && !held, l.Flush)
	if marks := filesLike(o, "*"+rollMarkInfix+"*"); n == c.heldAppends && len(marks) != 1 {
		t.Errorf("a flush during %s leaves the roll marks %v", when, marks)
	}
	if cutPower {
		defer close(disk.resume)
		checkPowerCut(t, l, disk.Mem, o, when)
		return true
	}
	close(disk.resume)
	for _, result := range pending {
		must.Succeed(t, <-result)
	}
	synctest.Wait()
	must.Succeed(t, readAllLocal(l), l.Flush())
	checkPowerCut(t, l, disk.Mem, o, "the end, after "+when)
	return true
}

// readAllLocal reads each local offset of a log without gaps.
func readAllLocal(l *Log) error {
	for offset := l.LocalStartOffset(); offset < l.EndOffset(); offset++ {
		d, err := l.Read(offset, ReadOptions{MaxBytes: 1, Limit: l.EndOffset(), MinOneBatch: true})
		if err != nil {
			return err
		}
		first, size := d.First, d.Size
		if d.Release(); first > offset || size == 0 {
			return fmt.Errorf("a read at %d returns %d bytes from %d on", offset, size, first)
		}
	}
	return nil
}

// checkPowerCut cuts the power under a running log, and opens what is left.
func checkPowerCut(t *testing.T, l *Log, mem *vfs.Mem, o LogOptions, when string) {
	o.RecoveryPoint, o.LogStart = l.StoredRecoveryPoint(), l.StartOffset()
	for seed := range uint64(4) {
		o.FS = mem.AfterCrash(seed)
		after := must.Get(OpenLog(o))
		end := o.RecoveryPoint
		if !after.Whole() || after.EndOffset() < end || after.Epochs().At(end-1) != l.Epochs().At(end-1) {
			t.Errorf("power cut at %s: the log is whole: %t, ends at %d of %d, and has the epochs %v",
				when, after.Whole(), after.EndOffset(), end, after.Epochs())
		}
		must.Succeed(t, readAllLocal(after))
		after.Abandon()
	}
}

// A follower's first batch may need a truncation, which must not run in the middle of a deletion. Any other batch need not wait.
func TestOnlyADivergedAppendWaitsForTheFiles(t *testing.T) {
	needsSimulatedLocks(t)
	for first, waits := range map[Offset]bool{24: false, 23: true} {
		synctest.Test(t, func(t *testing.T) {
			disk := &stallingFS{Mem: newMem(t), resume: make(chan struct{})}
			l := fourSegments(t, testOptions(disk, testConfig()))
			must.Succeed(t, errOf(l.DeleteRecords(24)))
			synctest.Wait()
			disk.countdown.Store(1)
			deletion := begin(func() error { return errOf(l.DeleteOldSegments(18)) })
			b := must.Get(plainBatches(t.Context(), first))
			appended := begin(func() error { return errOf(l.AppendAsFollower(b)) })
			if len(deletion) > 0 || (len(appended) == 0) != waits {
				t.Errorf("a batch at %d: %d deletions and %d appends have ended", first, len(deletion), len(appended))
			}
			close(disk.resume)
			must.Succeed(t, <-deletion, <-appended, readAllLocal(l))
		})
	}
}

// keeps I42
func TestAnFsyncUnderTheLockFailsTheTest(t *testing.T) {
	needsSimulatedLocks(t)
	l := fourSegments(t, testOptions(newMem(t), testConfig()))
	for name, fsync := range map[string]func(Locked) error{
		"directory": func(Locked) error { return l.dir.Sync() },
		"file":      func(h Locked) error { return logfile.Sync(l.dir.FS, l.dir.Path(h.Segments[0].FileName())) },
	} {
		func() {
			defer func() {
				if got := fmt.Sprint(recover()); !strings.Contains(got, "storage I42") {
					t.Errorf("the fsync of a %s gives %s", name, got)
				}
			}()
			must.Succeed(t, l.WithLock(fsync))
		}()
	}
}

// A flush that takes a segment for the active one can reach it after a roll. keeps I30
func TestALateFlushLeavesTheIndexesOfARolledSegmentToTheNext(t *testing.T) {
	l := fourSegments(t, testOptions(newMem(t), testConfig()))
	must.Succeed(t, l.Flush())
	l.syncMu.Lock()
	defer l.syncMu.Unlock()
	rolled := l.active.seg
	must.Succeed(t, l.Roll(), rolled.sync(false))
	if !rolled.needsSync.Load() {
		t.Error("no flush is going to fsync the indexes")
	}
}
