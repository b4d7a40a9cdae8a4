package cleaner

import (
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A topic that is no longer compacted, and a log that was truncated, end a cleaning without a trace.
func TestCleanerAborted(t *testing.T) {
	k := newKeyedLog(t, 1)
	k.write(50)
	v, err := viewOf(k.l, -1, k.l.EndOffset())
	if err != nil {
		t.Fatal(err)
	}
	p := planClean(k.now, v)
	try := func(why string) {
		t.Helper()
		round := cleanRound{memory: 1 << 20, loadFactor: 0.9}
		before := fmt.Sprint(k.l.Segments())
		segs := k.l.LogSegments()
		_, _, err := round.run(t.Context(), k.l, p.First, p.Limit, k.now)
		if err == nil || !strings.Contains(err.Error(), why) {
			t.Errorf("%v, want %s", err, why)
		}
		if fmt.Sprint(k.l.Segments()) != before || k.l.LogSegments()[0] != segs[0] {
			t.Error("the log has changed")
		}
		for _, n := range storagetest.FileNames(k.mem, "/data/orders-3") {
			if n == logfile.SegmentList {
				continue
			}
			if strings.HasSuffix(n, logfile.CleanedSuffix) || strings.HasSuffix(n, logfile.SwapSuffix) {
				t.Errorf("%s is left", n)
			}
		}
	}
	c := k.cfg
	c.Compact = false
	k.l.SetConfig(c)
	try("no longer compact")
	k.l.SetConfig(k.cfg)
	round := cleanRound{memory: 1 << 20, loadFactor: 0.9}
	compaction, err := k.l.BeginCompaction(p.Limit)
	storagetest.Must(t, err)
	a, err := k.l.Append(storagetest.Batch(t, 1), storage.AppendOptions{LeaderEpoch: 1})
	storagetest.Must(t, err, k.l.Truncate(a.BaseOffset))
	out, err := compaction.NewSegment(0, make([]byte, 0, 1<<10))
	storagetest.Must(t, err, out.Seal(1000, false))
	err = compaction.Replace(compaction.Segments[:1], []*storage.CleanedSegment{out}, "")
	if err == nil || !strings.Contains(err.Error(), "truncated meanwhile") {
		t.Error(err)
	}
	out.Discard()
	compaction.End()
	if _, _, err := round.run(t.Context(), k.l, p.First, p.Limit, k.now); err != nil {
		t.Error(err)
	}
	k.check(k.l, "at the end")
	k.l.Abandon()
}

// No CRC covers a base offset. A cleaning would make a wrong one permanent, or begin a segment there.
func TestABatchOutOfOrderStopsTheCleaning(t *testing.T) {
	k := newKeyedLog(t, 1)
	k.write(50)
	segs := k.l.LogSegments()
	f, err := segs[0].Acquire()
	storagetest.Must(t, err)
	defer segs[0].Release()
	storagetest.Must(t, storagetest.ErrOf(f.WriteAt([]byte{0x40}, 3)))
	round := cleanRound{memory: 1 << 20, loadFactor: 0.9}
	_, _, err = round.run(t.Context(), k.l, 0, segs[len(segs)-1].BaseOffset(), k.now)
	if !errors.As(err, new(*storage.CorruptError)) || k.l.LogSegments()[0] != segs[0] || !k.l.TakeScrubRequest() {
		t.Errorf("the cleaning ends with %v, and the segments %v", err, k.l.Segments())
	}
}

// The scrub takes a gap beyond the cleaner's checkpoint for a lost file, if no other replica has it.
func TestARoundThatCleanupPolicyEndsSaysHowFarItCame(t *testing.T) {
	k := newKeyedLog(t, 2)
	k.write(50)
	storagetest.Must(t, k.l.Close())
	o := storagetest.Options(k.mem, k.cfg)
	o.Events = func(e storage.Event) {
		if e.Kind == storage.EventCompact {
			k.cfg.Compact = false
			k.l.SetConfig(k.cfg)
		}
	}
	k.l = must.Get(storage.OpenLog(o))
	defer k.l.Abandon()
	k.l.LimitCleanedTo(0)
	p := planClean(k.now, must.Get(viewOf(k.l, -1, k.l.EndOffset())))
	round := cleanRound{memory: 1 << 20, loadFactor: 0.9}
	end, _, err := round.run(t.Context(), k.l, p.First, p.Limit, k.now)
	if want := k.l.LogSegments()[1].BaseOffset(); !errors.Is(err, storage.ErrCleaningAborted) || end != want {
		t.Errorf("the log is clean up to %d, want %d: %v", end, want, err)
	}
	storagetest.Must(t, k.l.Close())
	reopened := storagetest.Open(t, k.mem, k.cfg)
	defer reopened.Abandon()
	if got := reopened.LimitCleanedTo(end); got != end {
		t.Errorf("a restart lowers the checkpoint from %d to %d", end, got)
	}
}
