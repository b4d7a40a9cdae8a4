package storage

import (
	"bytes"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// fourSegments returns an open log with the segments 0, 6, 12 and 18, of three batches each.
func fourSegments(t *testing.T, o LogOptions) *Log {
	l := must.Get(OpenLog(o))
	for i := range 12 {
		if i > 0 && i%3 == 0 {
			must.Succeed(t, l.Roll())
		}
		must.Succeed(t, errOf(l.Append(batch(2, int64(1000*(i+1))), AppendOptions{})))
	}
	must.Succeed(t, errors.Join(l.Flush(), l.CheckFiles()))
	t.Cleanup(l.Abandon)
	return l
}

func segmentPath(o LogOptions, base Offset) string {
	return o.Dir + "/" + logfile.Name(base, logfile.LogSuffix)
}

func editFile(t *testing.T, fsys vfs.FS, name string, edit func([]byte) []byte) {
	content := edit(must.Get(vfs.ReadFile(fsys, name)))
	f := must.Get(fsys.OpenFile(name, os.O_RDWR, 0))
	must.Succeed(t, errors.Join(f.Truncate(int64(len(content))), errOf(f.WriteAt(content, 0)), f.Sync(), f.Close()))
}

// readable returns a dot for each batch that a read returns, and an x for each whose read reports damage.
func readable(t *testing.T, l *Log) (marks string) {
	for offset := l.StartOffset(); offset < l.EndOffset(); offset += 2 {
		d, err := l.Read(offset, ReadOptions{MaxBytes: 1, Limit: l.EndOffset(), MinOneBatch: true})
		switch {
		case errors.As(err, new(*CorruptError)):
			marks += "x"
		case err != nil || d.First != offset || d.Size == 0:
			t.Fatalf("a read at %d returns %d bytes from %d on: %v", offset, d.Size, d.First, err)
		default:
			marks += "."
		}
		d.Release()
	}
	return marks
}

// keeps I32
func TestLostBytesMoveNoOffset(t *testing.T) {
	for name, c := range map[string]struct {
		base Offset
		keep int // thirds of the file; -1 removes it
		want string
	}{
		"first removed":  {0, -1, "xxx........."},
		"middle removed": {6, -1, "...xxx......"},
		"emptied":        {12, 0, "......xxx..."},
		"shortened":      {6, 2, ".....x......"},
	} {
		for _, when := range []string{"stopped", "killed", "running"} {
			t.Run(name+"/"+when, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					o := testOptions(newMem(t), testConfig())
					l := fourSegments(t, o)
					if o.Clean = when != "killed"; o.Clean {
						must.Succeed(t, l.Close())
					}
					if when == "running" {
						l = must.Get(OpenLog(o))
					}
					if c.keep < 0 {
						must.Succeed(t, o.FS.Remove(segmentPath(o, c.base)))
					} else {
						editFile(t, o.FS, segmentPath(o, c.base), func(b []byte) []byte { return b[:len(b)/3*c.keep] })
					}
					if when == "running" {
						must.Succeed(t, l.CheckFiles())
					}
					for range 2 { // the damage is remembered, although the file has its size again
						l.Abandon()
						l = must.Get(OpenLog(o))
						if l.Whole() || l.StartOffset() != 0 || l.EndOffset() != 24 || readable(t, l) != c.want {
							t.Fatalf("whole %v, offsets %d to %d, batches %s", l.Whole(), l.StartOffset(), l.EndOffset(), readable(t, l))
						}
					}
					l.Abandon()
				})
			})
		}
	}
}

// keeps I33
func TestNoReadReturnsOrSkipsAFlippedBit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		intact := testOptions(newMem(t), testConfig())
		size := int(fourSegments(t, intact).list()[1].Size())
		for pos := range size {
			o := testOptions(newMem(t), testConfig())
			l := fourSegments(t, o)
			time.Sleep(2 * time.Second)
			editFile(t, o.FS, segmentPath(o, 6), func(b []byte) []byte { b[pos] ^= 1 << (pos % 3); return b })
			damaged := 3 + pos/(size/3)
			if got := readable(t, l); got[damaged] != 'x' || got[:3] != "..." || got[6:] != "......" || l.Whole() {
				t.Fatalf("after a flip in byte %d, the batches are %s", pos, got)
			}
			if d, err := l.Read(6, ReadOptions{MaxBytes: 1 << 20, Limit: 24}); d.Size > int64((damaged-3)*size/3) {
				t.Fatalf("after a flip in byte %d, a long read returns %d bytes: %v", pos, d.Size, err)
			}
			cursor := NewCursor(l, 24)
			var err error
			for offset := Offset(0); offset <= Offset(2*damaged) && err == nil; offset += 2 {
				_, _, err = cursor.Seek(offset)
			}
			if cursor.Release(); !errors.As(err, new(*CorruptError)) {
				t.Fatalf("after a flip in byte %d, a cursor passes the batch: %v", pos, err)
			}
			l.Abandon()
		}
	})
}

func TestTheTailIsNotRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := newMem(t)
		l := fourSegments(t, testOptions(mem, testConfig()))
		mem.FailEvery(syscall.EACCES, func(op, _ string) bool { return op == "read" })
		read := func(o ReadOptions) error {
			o.MaxBytes, o.Limit = 1<<20, l.EndOffset()
			d, err := l.Read(20, o)
			d.Release()
			return err
		}
		must.Succeed(t, read(ReadOptions{}))
		time.Sleep(2 * time.Second)
		if read(ReadOptions{}) == nil {
			t.Error("older batches are returned without being read")
		}
		mem = newMem(t)
		l = fourSegments(t, testOptions(mem, testConfig()))
		time.Sleep(2 * time.Second)
		reads := 0
		mem.FailEvery(syscall.EACCES, func(op, _ string) bool {
			if op == "read" {
				reads++
			}
			return reads > 1 // the first header, which identifies the file
		})
		must.Succeed(t, read(ReadOptions{TrustWritten: true}))
	})
}

// What the log does itself is no damage, wherever a power cut interrupts it. keeps I31, I35
func TestOwnChangesAreNoDamage(t *testing.T) {
	for name, change := range map[string]func(*Log) error{
		"retention of all but one segment": func(l *Log) error {
			return errors.Join(errOf(l.DeleteRecords(18)), errOf(l.DeleteOldSegments(24)), l.dir.Sync())
		},
		"retention":  func(l *Log) error { return errors.Join(errOf(l.DeleteRecords(13)), errOf(l.DeleteOldSegments(24))) },
		"truncation": func(l *Log) error { return l.Truncate(8) },
		"emptying":   func(l *Log) error { return l.TruncateFullyAndStartAt(100) },
	} {
		for n, done := 1, false; !done; n++ {
			mem := newMem(t)
			l := fourSegments(t, testOptions(mem, testConfig()))
			mem.CrashAfter(n)
			done = change(l) == nil
			l.Abandon()
			for seed := range uint64(4) {
				after := must.Get(OpenLog(testOptions(mem.AfterCrash(seed), testConfig())))
				if after.Abandon(); !after.Whole() || (after.LostFlushed() && name != "emptying") {
					t.Fatalf("%s, cut after %d steps, seed %d: the log counts as damaged", name, n, seed)
				}
			}
		}
	}
}

func TestRetentionGoesOnWhenTheListCannotBeWritten(t *testing.T) {
	mem := newMem(t)
	o := testOptions(mem, testConfig())
	l := fourSegments(t, o)
	mem.FailEvery(syscall.ENOSPC, func(op, _ string) bool { return op == "write" })
	must.Succeed(t, errOf(l.DeleteRecords(6)))
	if n, err := l.DeleteOldSegments(24); n != 1 || err != nil {
		t.Fatalf("deleted %d segments: %v", n, err)
	}
	if _, err := mem.Stat(o.Dir + "/" + logfile.SegmentList); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("the list still names the segment: %v", err)
	}
}

// keeps I34
func TestOnlyALeaderExpiresRecords(t *testing.T) {
	for _, exact := range []bool{false, true} {
		o := testOptions(newMem(t), testConfig())
		now, decides := int64(1<<50), false
		o.RetentionTime = func(TopicPartition) (int64, bool) { return now, decides }
		l := fourSegments(t, o)
		cfg := l.Config()
		cfg.RetentionMs, cfg.RetentionExact = 1000, exact
		l.SetConfig(cfg)
		check := func(want string) {
			t.Helper()
			must.Succeed(t, errors.Join(l.ExpireRecords(24), errOf(l.DeleteOldSegments(24))))
			if got := fmt.Sprint(l.FirstBaseOffset(), l.StartOffset()); got != want {
				t.Errorf("exact %v: the first segment and the log start at %s, want %s", exact, got, want)
			}
		}
		check("0 0")
		must.Succeed(t, l.ApplyStart(Limits{Start: 8}))
		check("6 8")
		now, decides = 7500, true
		check("12 12")
		decides = false
		must.Succeed(t, l.ApplyStart(Limits{Start: 24}))
		now = 1 << 50
		check("24 24")
	}
}

func TestAShortTimeIndexExpiresNothingEarly(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	o.Config.IndexInterval = 0
	must.Succeed(t, fourSegments(t, o).Close())
	editFile(t, o.FS, o.Dir+"/"+logfile.Name(0, logfile.TimeIndexSuffix), func(b []byte) []byte { return b[:12] })
	o.Clean = true
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	if ms := must.Get(l.list()[0].LargestTimestamp()); ms != 3000 {
		t.Errorf("the segment is dated %d, want 3000", ms)
	}
}

func TestLinkedSegments(t *testing.T) {
	o, elsewhere := testOptions(vfs.OS(), testConfig()), filepath.Join(t.TempDir(), "moved")
	o.Dir = filepath.Join(t.TempDir(), "orders-3")
	must.Succeed(t, fourSegments(t, o).Close())
	must.Succeed(t, os.Rename(segmentPath(o, 6), elsewhere))
	must.Succeed(t, os.Symlink(elsewhere, segmentPath(o, 6)))
	must.Succeed(t, os.Remove(o.Dir+"/"+logfile.Name(6, logfile.IndexSuffix)))
	o.Clean = true
	l := must.Get(OpenLog(o))
	if got := readable(t, l); got != "............" || !l.Whole() {
		t.Errorf("the batches are %s", got)
	}
	must.Succeed(t, errors.Join(l.Close(), os.Rename(elsewhere, elsewhere+".unmounted")))
	if _, err := OpenLog(o); err == nil {
		t.Error("a log opens although the target of a link cannot be reached")
	}
	must.Succeed(t, os.Rename(elsewhere+".unmounted", elsewhere))
	l = must.Get(OpenLog(o))
	defer l.Abandon()
	if got := readable(t, l); got != "............" || !l.Whole() {
		t.Errorf("with the target back, the batches are %s", got)
	}
}

// An operator puts a lost file back, after compaction has merged its neighbours. keeps I32
func TestAFileInsideAListedSegmentHidesNothing(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	l := fourSegments(t, o)
	lost := must.Get(vfs.ReadFile(o.FS, segmentPath(o, 6)))
	rewrite := must.Get(l.BeginRewrite(t.Context()))
	merged := must.Get(rewrite.NewSegment(0, make([]byte, 0, 4096)))
	for _, base := range []Offset{0, 6, 12} {
		damage, err := WalkBatches(o.FS, segmentPath(o, base), func(b record.Batch) error { return merged.Append(record.Entry(b)) })
		must.Succeed(t, errors.Join(damage, err))
	}
	must.Succeed(t, errors.Join(merged.Seal(1, false), rewrite.Replace(rewrite.Segments[:3], []*CleanedSegment{merged})))
	rewrite.End()
	must.Succeed(t, errors.Join(l.Close(), vfs.WriteFile(o.FS, segmentPath(o, 6), lost)))
	o.Clean = true
	l = must.Get(OpenLog(o))
	defer l.Abandon()
	if got := readable(t, l); got != "............" || !l.Whole() {
		t.Errorf("the batches are %s", got)
	}
	if kept, err := vfs.ReadFile(o.FS, segmentPath(o, 6)+logfile.OverlappingSuffix); !bytes.Equal(kept, lost) {
		t.Errorf("the file was not kept: %v", err)
	}
}

func TestAFileThatFillsAGapIsTakenBack(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	must.Succeed(t, fourSegments(t, o).Close())
	lost := must.Get(vfs.ReadFile(o.FS, segmentPath(o, 6)))
	must.Succeed(t, errors.Join(o.FS.Remove(segmentPath(o, 6)), o.FS.Remove(o.Dir+"/"+logfile.SegmentList))) // lost under an older release
	o.Clean = true
	must.Succeed(t, errors.Join(must.Get(OpenLog(o)).Close(), vfs.WriteFile(o.FS, segmentPath(o, 6), lost)))
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	if got := readable(t, l); got != "............" || !l.Whole() {
		t.Errorf("the batches are %s", got)
	}
}

// Only the leader expires records, so its time index decides for every replica.
func TestAWrongTimeIndexEntryDatesNoSegment(t *testing.T) {
	for _, base := range []Offset{0, 18} {
		o := testOptions(newMem(t), testConfig())
		must.Succeed(t, fourSegments(t, o).Close())
		editFile(t, o.FS, o.Dir+"/"+logfile.Name(base, logfile.TimeIndexSuffix), func(b []byte) []byte { b[len(b)-11] ^= 1; return b })
		o.Clean = true
		l := must.Get(OpenLog(o))
		if ms, want := must.Get(l.list()[base/6].LargestTimestamp()), 3000+500*int64(base); ms != want {
			t.Errorf("segment %d is dated %d, want %d", base, ms, want)
		}
		l.Abandon()
	}
}

func TestATimeIndexThatLeadsToNoBatchDatesNoSegment(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	must.Succeed(t, fourSegments(t, o).Close())
	foreign := map[string][]byte{logfile.IndexSuffix: {0, 0, 0, 3, 0, 0, 0, 9}, logfile.TimeIndexSuffix: {7: 1, 11: 3}}
	for suffix, entry := range foreign {
		editFile(t, o.FS, o.Dir+"/"+logfile.Name(0, suffix), func([]byte) []byte { return entry })
	}
	o.Clean = true
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	if ms := must.Get(l.list()[0].LargestTimestamp()); ms != 3000 {
		t.Errorf("the segment is dated %d", ms)
	}
}

// keeps I33
func TestABatchThatIsReturnedInPartIsVerified(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	must.Succeed(t, fourSegments(t, o).Close())
	var batchBytes int
	editFile(t, o.FS, segmentPath(o, 6), func(b []byte) []byte {
		batchBytes = len(b) / 3
		b[batchBytes+record.HeaderSize] ^= 1
		return b
	})
	o.Clean = true
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	d := must.Get(l.Read(6, ReadOptions{MaxBytes: int64(2*batchBytes - 1), Limit: 24}))
	defer d.Release()
	if d.Size != int64(batchBytes) {
		t.Errorf("the read returns %d bytes, but only the first %d are sound", d.Size, batchBytes)
	}
}

// No CRC covers the base offset, and no later batch contradicts that of the last one.
func TestTheLastBatchKeepsItsOffsets(t *testing.T) {
	for _, clean := range []bool{true, false} {
		for _, interval := range []int32{0, 4096} { // with and without an index entry for the batch
			o := testOptions(newMem(t), testConfig())
			o.Config.IndexInterval = interval
			must.Succeed(t, fourSegments(t, o).Close())
			editFile(t, o.FS, segmentPath(o, 18), func(b []byte) []byte { b[len(b)/3*2+6] ^= 1; return b })
			o.Clean, o.RecoveryPoint = clean, 24
			l := must.Get(OpenLog(o))
			if l.EndOffset() != 22 || !l.LostFlushed() {
				t.Errorf("clean %v, index interval %d: the log ends at %d, want 22 and a loss", clean, interval, l.EndOffset())
			}
			l.Abandon()
		}
	}
}

// raisedBaseOffset opens a log after a crash. Of its batches at 18, 20 and 22, none is flushed, and the nth begins 256 offsets too late.
func raisedBaseOffset(t *testing.T, n int) *Log {
	o := testOptions(newMem(t), testConfig())
	must.Succeed(t, fourSegments(t, o).Close())
	editFile(t, o.FS, segmentPath(o, 18), func(b []byte) []byte { b[len(b)/3*n+6] ^= 1; return b })
	o.RecoveryPoint = 18
	l := must.Get(OpenLog(o))
	t.Cleanup(func() { l.Abandon() })
	return l
}

func TestRecoveryDropsABaseOffsetThatTheNextBatchContradicts(t *testing.T) {
	for n, want := range []Offset{18, 20} {
		if end := raisedBaseOffset(t, n).EndOffset(); end != want {
			t.Errorf("batch %d is damaged: the log ends at %d, want %d", n, end, want)
		}
	}
}

// Nothing contradicts the last batch, but the leader has a follower truncate it. The follower must then fetch its real offsets.
func TestTruncationLeavesNoGapAtTheEnd(t *testing.T) {
	for _, offset := range []Offset{22, 23, 24, 278, 279} {
		l := raisedBaseOffset(t, 2)
		must.Succeed(t, l.Truncate(offset))
		if l.EndOffset() != 22 {
			t.Errorf("truncated to %d, the log ends at %d, want 22", offset, l.EndOffset())
		}
	}
}

func TestRetentionRemovesAnOverlappingFile(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	o.Config.FileDeleteDelayMs = 0
	name := segmentPath(o, 8) + logfile.OverlappingSuffix
	must.Succeed(t, fourSegments(t, o).Close(), vfs.WriteFile(o.FS, name, batch(2, 1)))
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	for _, start := range []Offset{6, 12} {
		must.Succeed(t, errOf(l.DeleteRecords(start)), errOf(l.DeleteOldSegments(24)))
		if _, err := o.FS.Stat(name); (err == nil) != (start < 8) {
			t.Errorf("the log starts at %d, and Stat of the file returns %v", start, err)
		}
	}
}

// Another link may lead to the same file, or its volume may be read-only.
func TestRetentionKeepsTheTargetOfALink(t *testing.T) {
	o, elsewhere := testOptions(vfs.OS(), testConfig()), filepath.Join(t.TempDir(), "moved")
	o.Dir = filepath.Join(t.TempDir(), "orders-3")
	must.Succeed(t, fourSegments(t, o).Close(), os.Rename(segmentPath(o, 6), elsewhere), os.Symlink(elsewhere, segmentPath(o, 6)))
	l := must.Get(OpenLog(o))
	must.Succeed(t, errOf(l.DeleteRecords(12)), errOf(l.DeleteOldSegments(24)), l.Close())
	must.Get(OpenLog(o)).Abandon() // it removes the .deleted files
	if _, err := os.Stat(elsewhere); err != nil {
		t.Errorf("the target is gone: %v", err)
	}
}

func TestALogThatGrewWhileItWasClosedIsDamaged(t *testing.T) {
	for recoveryPoint, whole := range map[Offset]bool{0: true, 22: false, 24: true} {
		o := testOptions(newMem(t), testConfig())
		must.Succeed(t, fourSegments(t, o).Close())
		o.Clean, o.RecoveryPoint, o.Expected = true, recoveryPoint, &logfile.Expected{}
		l := must.Get(OpenLog(o))
		if l.Abandon(); l.Whole() != whole || l.EndOffset() != 24 {
			t.Errorf("closed at %d: whole %v, end offset %d", recoveryPoint, l.Whole(), l.EndOffset())
		}
	}
}

// zeroLimits is enough for a log that is only opened.
type zeroLimits struct{ LimitKeeper }

func (zeroLimits) Committed(*Log) (Limits, bool) { return Limits{}, true }

func TestAnActiveSegmentThatItsMarkDoesNotNameIsScrubbed(t *testing.T) {
	for _, filled := range []bool{false, true} {
		mem := newMem(t)
		o := testOptions(mem, testConfig())
		l := fourSegments(t, o)
		must.Succeed(t, errors.Join(l.Roll(), l.Close()))
		mark := logfile.PartitionMark{Partition: o.Partition.Partition, ActiveBase: 18, ActiveCRC: 7}
		must.Succeed(t, vfs.WriteFile(mem, o.Dir+"/"+mark.Name(), nil))
		if filled {
			must.Succeed(t, vfs.WriteFile(mem, o.Dir+"/"+logfile.Name(24, logfile.LogSuffix), leaderBatches(24, 1, 0)))
		}
		o.Clean, o.RecoveryPoint, o.Expected = false, 24, &logfile.Expected{Replicated: true}
		o.Limits = zeroLimits{}
		l = must.Get(OpenLog(o))
		if l.Abandon(); !l.Whole() || l.TakeScrubRequest() != filled {
			t.Errorf("filled %t: whole %t, or the wrong scrub request", filled, l.Whole())
		}
	}
}

func TestAppendAfterTruncationIntoAMissingSegment(t *testing.T) {
	for _, offset := range []Offset{6, 8} {
		mem := newMem(t)
		o := testOptions(mem, testConfig())
		fourSegments(t, o).Abandon()
		must.Succeed(t, mem.Remove(segmentPath(o, 6)))
		l := must.Get(OpenLog(o))
		must.Succeed(t, l.Truncate(offset))
		if s := l.LogSegments()[1]; offset == s.BaseOffset() && s.Size() != 0 {
			t.Errorf("the segment keeps %d bytes after a truncation to its base offset", s.Size())
		}
		must.Succeed(t, errOf(l.Append(batch(2, 20000), AppendOptions{})))
		l.Abandon()
	}
}

func TestAFileThatIsOverwrittenWhileTheLogIsOpenIsNotCompacted(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	l := fourSegments(t, o)
	defer l.Abandon()
	must.Succeed(t, errors.Join(l.Flush(), l.ListSegments()))
	editFile(t, o.FS, segmentPath(o, 0), func(b []byte) []byte {
		must.Get(record.FirstBatch(b)).SetMaxTimestamp(1, false)
		return b
	})
	if _, err := l.BeginCompaction(6); !errors.As(err, new(*CorruptError)) || !l.list()[0].Unproven() {
		t.Errorf("got %v", err)
	}
}

func TestAFileThatIsOverwrittenWhileTheLogIsOpenIsNotServed(t *testing.T) {
	for _, name := range []string{"closed", "active"} {
		synctest.Test(t, func(t *testing.T) {
			o := testOptions(newMem(t), testConfig())
			l := fourSegments(t, o)
			defer l.Abandon()
			must.Get(l.Append(batch(2, 20000), AppendOptions{}))
			s := l.list()[0]
			if name == "active" {
				s = l.active.seg
			}
			editFile(t, o.FS, segmentPath(o, s.base), func(b []byte) []byte {
				must.Get(record.FirstBatch(b)).SetMaxTimestamp(1, false)
				return b
			})
			time.Sleep(4 * freshStepMs * time.Millisecond)
			_, err := l.Read(s.base, ReadOptions{MaxBytes: 1 << 20, Limit: l.EndOffset()})
			if !errors.As(err, new(*CorruptError)) || !s.Unproven() {
				t.Errorf("%s: got %v", name, err)
			}
		})
	}
}
