package storage

import (
	"errors"
	"path"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

// keeps I37
func TestEveryUseOfAnOverwrittenFileNoticesIt(t *testing.T) {
	fetch := func(l *Log) error {
		d, err := l.Read(0, ReadOptions{MaxBytes: 1 << 20, Limit: l.EndOffset(), TrustWritten: true})
		d.Release()
		return err
	}
	for name, use := range map[string]func(*Log) error{
		"a follower's fetch":      fetch,
		"a fetch of known damage": func(l *Log) error { return errors.Join(l.MarkDamaged(l.list()[0], errors.New("short")), fetch(l)) },
		"retention.ms":            func(l *Log) error { return errOf(l.DeleteOldSegments(24)) },
		"retention.exact":         func(l *Log) error { return l.ExpireRecords(24) },
	} {
		synctest.Test(t, func(t *testing.T) {
			o := testOptions(newMem(t), testConfig())
			l := fourSegments(t, o)
			o.Config.RetentionMs, o.Config.RetentionExact = 1000, true
			l.SetConfig(o.Config)
			editFile(t, o.FS, segmentPath(o, 0), func(b []byte) []byte {
				must.Get(record.FirstBatch(b)).SetMaxTimestamp(1, false)
				return b
			})
			time.Sleep(4 * freshStepMs * time.Millisecond)
			if err := use(l); l.StartOffset() > 0 || !l.list()[0].Unproven() {
				t.Errorf("%s: the log starts at %d, and is whole: %t; error %v", name, l.StartOffset(), l.Whole(), err)
			}
		})
	}
}

// A repair needs space too, so it would never end the wait.
func TestAnOverwrittenFileExpiresIfWritesNeedItsSpace(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	o.DiskFilling, o.Config.RetentionMs = new(atomic.Bool), 1000
	l := fourSegments(t, o)
	must.Succeed(t, l.WithLock(func(h Locked) error { return h.MarkUnproven(h.Segments[0], errOverwritten) }))
	for _, filling := range []bool{false, true} {
		o.DiskFilling.Store(filling)
		if deleted := must.Get(l.DeleteOldSegments(24)); (deleted > 0) != filling {
			t.Errorf("filling %t: %d segments were deleted", filling, deleted)
		}
	}
}

type holdAll struct{}

func (h holdAll) FloorOf(*Log, bool) Floor                { return h }
func (holdAll) Keeps(Offset, int64, int64) (bool, string) { return true, "" }
func (holdAll) Overridden(Offset, string) string          { return "" }

// Appends wait while retention reads.
func TestRetentionReadsNoHeldSegment(t *testing.T) {
	mem := newMem(t)
	o := testOptions(mem, testConfig())
	o.Config.RetentionMs, o.Config.Floor = 1000, holdAll{}
	l := fourSegments(t, o)
	var reads atomic.Int32
	mem.FailEvery(syscall.EIO, func(op, _ string) bool {
		if op == "read" {
			reads.Add(1)
		}
		return false
	})
	if deleted := must.Get(l.DeleteOldSegments(24)); deleted > 0 || reads.Load() > 0 {
		t.Errorf("%d segments were deleted, with %d reads", deleted, reads.Load())
	}
}

func TestTheErasureMarkStaysValidFor060(t *testing.T) {
	o := testOptions(newMem(t), testConfig())
	l := fourSegments(t, o)
	v := must.Get(l.View())
	must.Succeed(t, l.filter.store(filterMark{fingerprint: "done", lines: segmentLine(v, v.Segments[1])}))
	if got := strings.TrimSpace(string(must.Get(vfs.ReadFile(o.FS, l.dir.Path(filterMarkName))))); got != "done" {
		t.Errorf("0.6.0 reads the fingerprint %q", got)
	}
}

// closedTopic writes a replicated log with one batch in each segment, and returns the options that open it again.
func closedTopic(t *testing.T, id byte, segments int) LogOptions {
	o := testOptions(newMem(t), testConfig())
	o.TopicID, o.Limits, o.Expected = kmeta.UUID{id}, zeroLimits{}, &logfile.Expected{Replicated: true}
	l := must.Get(OpenLog(o))
	for i := range segments {
		if i > 0 {
			must.Succeed(t, l.Roll())
		}
		must.Get(l.Append(batch(2, 1000*int64(id)), AppendOptions{}))
	}
	must.Succeed(t, l.Close())
	return o
}

func filesLike(o LogOptions, pattern string) (names []string) {
	for _, e := range must.Get(o.FS.ReadDir(o.Dir)) {
		if must.Get(path.Match(pattern, e.Name())) {
			names = append(names, o.Dir+"/"+e.Name())
		}
	}
	return names
}

func TestTheFilesOfAnotherTopicAreNotServed(t *testing.T) {
	for _, c := range []struct{ removed, copied string }{{"0*", "0*"}, {"0*", "*.log"}, {"[0.]*", "[0.]*"}, {"", "[0.]*"}} {
		for _, segments := range [][2]int{{1, 1}, {1, 3}, {3, 1}, {4, 3}} {
			own, other := closedTopic(t, 1, segments[0]), closedTopic(t, 2, segments[1])
			for _, name := range filesLike(own, c.removed) {
				must.Succeed(t, own.FS.Remove(name))
			}
			for _, name := range filesLike(other, c.copied) {
				must.Succeed(t, vfs.WriteFile(own.FS, name, must.Get(vfs.ReadFile(other.FS, name))))
			}
			for start := range 2 {
				l := must.Get(OpenLog(own))
				if !l.list()[0].Unproven() {
					t.Errorf("%+v, segments %v: start %d takes the first segment for its own", c, segments, start)
				}
				must.Succeed(t, l.Close())
			}
		}
	}
}

func TestTheFilesOf060GetTheirTopicAfterTheStart(t *testing.T) {
	o := closedTopic(t, 1, 3)
	dir, mark := logfile.NewDir(o.FS, o.Dir), filesLike(o, ".quire-partition-*")[0]
	list := func() logfile.List { return must.Get(logfile.TakeInventory(dir)).List }
	old := list()
	old.Topic = 0
	must.Succeed(t, logfile.WriteSegmentList(dir, &old), dir.Remove(logfile.SpareList), vfs.WriteFile(o.FS, mark, nil))
	l := must.Get(OpenLog(o))
	defer l.Abandon()
	if must.Succeed(t, l.ListSegments()); !l.Whole() || list().Topic != 0 {
		t.Errorf("after the start: whole %t, list %+v", l.Whole(), list())
	}
	must.Succeed(t, l.CheckFiles())
	if id, _ := parseMarkContent(must.Get(vfs.ReadFile(o.FS, mark))); id != o.TopicID || list().Topic != logfile.HashTopic(id) {
		t.Errorf("the mark has topic %s, and the list is %+v", id, list())
	}
}
