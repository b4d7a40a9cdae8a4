package storage

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/testing/must"
)

func wantEpochs(t *testing.T, got []EpochEntry, want string) {
	t.Helper()
	if fmt.Sprint(got) != want {
		t.Errorf("the epochs are %v, want %s", got, want)
	}
}

// A replica leads without writing, and then fetches more batches of the epoch before. keeps I14
func TestEmptyEpochDoesNotMoveTheEpochBefore(t *testing.T) {
	for _, crash := range []bool{false, true} {
		mem := newMem(t)
		l := openTest(t, mem, testConfig())
		must.Succeed(t, errOf(l.AppendAsFollower(append(leaderBatches(0, 1, 0), leaderBatches(2, 2, 1)...))))
		must.Succeed(t, l.AssignEpoch(2))
		must.Succeed(t, l.Flush()) // the file has the empty epoch too
		must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(6, 1, 1))))
		if crash {
			l.Abandon()
			o := testOptions(mem, testConfig())
			o.Clean, o.RecoveryPoint = false, 6
			var err error
			l, err = OpenLog(o)
			must.Succeed(t, err)
		}
		wantEpochs(t, l.Epochs(), "[{0 0} {1 2}]")
		l.Abandon()
	}
}

// closedLogOfThreeEpochs has epochs 1, 3 and 5 from offsets 0, 200 and 400 on, each in several segments.
func closedLogOfThreeEpochs(t *testing.T) (*vfs.Mem, LogOptions) {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	for i := range 3 {
		must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(Offset(200*i), 100, Epoch(2*i+1)))))
	}
	if n := len(l.Segments()); n < 6 {
		t.Fatalf("only %d segments", n)
	}
	must.Succeed(t, l.Close())
	o := testOptions(mem, testConfig())
	o.Clean, o.RecoveryPoint = true, 600
	return mem, o
}

func TestWrongCheckpointIsRebuilt(t *testing.T) {
	for _, wrong := range [][][2]int{
		{{1, 0}, {3, 202}, {5, 400}},
		{{1, 0}, {3, 201}, {5, 400}}, // inside the epoch's first batch
		{{1, 0}, {3, 198}, {5, 400}},
		{{1, 0}, {3, 200}, {5, 598}},
		{{1, 0}, {3, 200}},
		{{1, 0}, {5, 400}},
		{{1, 50}, {3, 200}, {5, 400}},
		{{1, 0}, {2, 100}, {3, 200}, {5, 400}},
		{{1, 0}, {3, 200}, {5, 400}, {6, 598}},
	} {
		for _, clean := range []bool{true, false} {
			mem, o := closedLogOfThreeEpochs(t)
			var entries []EpochEntry
			for _, e := range wrong {
				entries = append(entries, EpochEntry{Epoch: Epoch(e[0]), StartOffset: Offset(e[1])})
			}
			name := o.Dir + "/leader-epoch-checkpoint"
			must.Succeed(t, checkpoint.WriteEpochs(mem, name, entries))
			var kinds []EventKind
			o.Clean, o.Events = clean, func(e Event) { kinds = append(kinds, e.Kind) }
			l, err := OpenLog(o)
			must.Succeed(t, err)
			if epoch, end := l.EndOffsetForEpoch(2); epoch != 1 || end != 200 {
				t.Errorf("%v: epoch %d ends at %d", wrong, epoch, end)
			}
			if damage, err := Damage(l); err != nil || len(damage) > 0 {
				t.Errorf("%v: the scrub finds %v, %v", wrong, damage, err)
			}
			saved, err := checkpoint.ReadEpochs(mem, name)
			must.Succeed(t, err)
			wantEpochs(t, saved, "[{1 0} {3 200} {5 400}]")
			afterDeletion, reported := !clean && wrong[0][1] > 0, slices.Contains(kinds, EventEpochsRebuilt)
			if (clean && !reported) || (afterDeletion && reported) {
				t.Errorf("%v: the events are %v", wrong, kinds)
			}
			l.Abandon()
		}
	}
}

// A right checkpoint disagrees with damaged batches too. It must stay, because a repair checks the copies against it.
func TestCheckpointOutlastsDamagedBatches(t *testing.T) {
	const baseOffset, length, magic, lastOffsetDelta = 7, 9, 16, 25 // a byte of each field
	for _, fields := range [][]int64{{baseOffset}, {lastOffsetDelta}, {lastOffsetDelta, length}, {lastOffsetDelta, magic}} {
		for _, batch := range []Offset{190, 196, 198, 200, 202, 396, 398, 400} {
			mem, o := closedLogOfThreeEpochs(t)
			l, err := OpenLog(o)
			must.Succeed(t, err)
			data, err := l.Read(batch, ReadOptions{MaxBytes: 1, Limit: 600, MinOneBatch: true})
			must.Succeed(t, err)
			segment, start := l.list()[SegmentAt(l.list(), batch)], data.Regions[0].Pos
			data.Release()
			l.Abandon()
			name := o.Dir + "/" + segment.FileName()
			content, err := vfs.ReadFile(mem, name)
			must.Succeed(t, err)
			for _, field := range fields {
				content[start+field] ^= 0x0f
			}
			must.Succeed(t, vfs.WriteFile(mem, name, content))

			l, err = OpenLog(o)
			must.Succeed(t, err)
			must.Succeed(t, l.CheckEpochs())
			if got := fmt.Sprint(l.Epochs()); got != "[{1 0} {3 200} {5 400}]" {
				t.Errorf("bytes %v of the batch at %d are damaged, and the epochs are %s", fields, batch, got)
			}
			l.Abandon()
		}
	}
}

func TestRebuildKeepsEntriesInGaps(t *testing.T) {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	must.Succeed(t, errOf(l.AppendAsFollower(slices.Concat(leaderBatches(0, 1, 0), leaderBatches(10, 1, 2), leaderBatches(12, 2, 3)))))
	must.Succeed(t, l.Close())
	wrong := []EpochEntry{{Epoch: 0}, {Epoch: 1, StartOffset: 4}, {Epoch: 2, StartOffset: 7}, {Epoch: 3, StartOffset: 14}}
	o := testOptions(mem, testConfig())
	o.Clean = true
	must.Succeed(t, checkpoint.WriteEpochs(mem, o.Dir+"/leader-epoch-checkpoint", wrong))
	l, err := OpenLog(o)
	must.Succeed(t, err)
	defer l.Abandon()
	wantEpochs(t, l.Epochs(), "[{0 0} {1 4} {2 7} {3 12}]")
}

// Rebuilding the index of an old segment after a crash must not touch the epochs of the flushed segments after it.
func TestRecoveryOfAnOldSegmentKeepsLaterEpochs(t *testing.T) {
	mem, o := closedLogOfThreeEpochs(t)
	must.Succeed(t, mem.Remove(o.Dir+"/00000000000000000000.index"))
	entries := []EpochEntry{{Epoch: 1, StartOffset: 4}, {Epoch: 3, StartOffset: 200}, {Epoch: 5, StartOffset: 400}}
	must.Succeed(t, checkpoint.WriteEpochs(mem, o.Dir+"/leader-epoch-checkpoint", entries))
	o.Clean, o.LogStart = false, 4
	l, err := OpenLog(o)
	must.Succeed(t, err)
	defer l.Abandon()
	wantEpochs(t, l.Epochs(), "[{1 4} {3 200} {5 400}]")
}

func TestTruncationBeyondTheEndDropsAnEmptyEpoch(t *testing.T) {
	l := openTest(t, newMem(t), testConfig())
	defer l.Abandon()
	must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(0, 1, 1))))
	must.Succeed(t, l.AssignEpoch(2))
	must.Succeed(t, l.Truncate(l.EndOffset()+1))
	wantEpochs(t, l.Epochs(), "[{1 0}]")
}

// Close extends the checkpoint of a single segment in place. With more, an epoch may begin where compaction has left no batch. keeps I8
func TestPowerCutDuringCloseKeepsTheEpochs(t *testing.T) {
	for _, compacted := range []bool{false, true} {
		for step, closed := 1, false; !closed; step++ {
			mem, want := newMem(t), []EpochEntry{{Epoch: 1}, {Epoch: 3, StartOffset: 10}}
			l := openTest(t, mem, testConfig())
			must.Succeed(t, errOf(l.AppendAsFollower(slices.Concat(leaderBatches(0, 1, 1), leaderBatches(10, 1, 3)))))
			if compacted {
				want[1].StartOffset = 4
				must.Succeed(t, l.Roll())
			}
			must.Succeed(t, l.Close())
			o := testOptions(mem, testConfig())
			must.Succeed(t, checkpoint.WriteEpochs(mem, o.Dir+"/leader-epoch-checkpoint", want))
			o.Clean = true
			l, err := OpenLog(o)
			must.Succeed(t, err)
			must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(12, 1, 7))))
			mem.CrashAfter(step)
			closed = l.Close() == nil
			for seed := range uint64(30) {
				o.FS, o.Clean, o.RecoveryPoint = mem.AfterCrash(seed), closed, 12
				after, err := OpenLog(o)
				must.Succeed(t, err)
				all := append(want[:2:2], EpochEntry{Epoch: 7, StartOffset: 12})
				if !closed && after.EndOffset() == 12 {
					all = want
				}
				wantEpochs(t, after.Epochs(), fmt.Sprint(all))
				after.Abandon()
			}
		}
	}
}

func TestCloseReplacesAReadOnlyCheckpoint(t *testing.T) {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	must.Succeed(t, errOf(l.AppendAsFollower(leaderBatches(0, 1, 1))))
	mem.FailEvery(syscall.EACCES, func(op, name string) bool { return op == "open" && strings.HasSuffix(name, "leader-epoch-checkpoint") })
	must.Succeed(t, l.Close())
}

// Both segments begin in the same epoch, which must not hide the later epochs in the first.
func TestAFallingEpochDoesNotReplaceTheCheckpoint(t *testing.T) {
	mem := newMem(t)
	l := openTest(t, mem, testConfig())
	must.Succeed(t, errOf(l.AppendAsFollower(append(leaderBatches(0, 1, 0), leaderBatches(2, 1, 1)...))))
	must.Succeed(t, l.Roll())
	must.Succeed(t, l.Close())
	o := testOptions(mem, testConfig())
	must.Succeed(t, vfs.WriteFile(mem, o.Dir+"/00000000000000000004.log", leaderBatches(4, 1, 0)))
	o.Clean, o.RecoveryPoint = true, 4
	l = must.Get(OpenLog(o))
	defer l.Abandon()
	wantEpochs(t, l.Epochs(), "[{0 0} {1 2}]")
}
