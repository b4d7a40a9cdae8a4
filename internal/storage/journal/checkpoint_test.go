package journal

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A rig is a journal whose logs only record their flushes.
type rig struct {
	*Journal
	t       *testing.T
	disk    *vfs.Mem
	streams []*Stream

	mu              sync.Mutex
	flushTime       time.Duration
	flushed         []time.Time
	running, atOnce int
}

func withRig(t *testing.T, logs, fileBytes int, test func(t *testing.T, r *rig)) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, disk: vfs.NewMem(), flushTime: time.Millisecond}
		must.Succeed(t, r.disk.MkdirAll("/a", 0o755))
		j, err := Open(Options{FS: r.disk, Dir: "/a", FileBytes: fileBytes, Log: slog.New(slog.DiscardHandler)})
		must.Succeed(t, err)
		r.Journal = j
		for n := range int32(logs) {
			r.streams = append(r.streams, j.Stream(TopicPartition{Topic: "t", Partition: n}, NewToken(), r.owner()))
		}
		defer func() { must.Succeed(t, j.Close()) }()
		test(t, r)
	})
}

func (r *rig) owner() Owner {
	return Owner{Flush: r.flush, Changed: func() {}, StartWriteback: func() {}}
}

func (r *rig) flush() error {
	r.mu.Lock()
	r.running++
	r.flushed, r.atOnce = append(r.flushed, time.Now()), max(r.atOnce, r.running)
	takes := r.flushTime
	r.mu.Unlock()
	time.Sleep(takes)
	r.mu.Lock()
	defer r.mu.Unlock()
	r.running--
	return nil
}

// write adds text to each log, in one group, which the journal must take.
func (r *rig) write(text string) {
	r.t.Helper()
	end := r.streams[0].Durable(0) + 1
	for _, s := range r.streams {
		s.Add(end-1, end, []byte(text))
	}
	if r.streams[0].Sync(); r.streams[0].Durable(0) != end {
		r.t.Fatalf("the journal did not take offset %d: %+v", end-1, r.Stats())
	}
}

func (r *rig) has(text string) bool {
	synctest.Wait()
	entries, err := r.disk.ReadDir("/a")
	must.Succeed(r.t, err)
	for _, e := range entries {
		content, err := vfs.ReadFile(r.disk, "/a/"+e.Name())
		if must.Succeed(r.t, err); strings.Contains(string(content), text) {
			return true
		}
	}
	return false
}

func TestCheckpointIsEven(t *testing.T) {
	const logs, groupsInCycle = 100, 256
	withRig(t, logs, 256<<10, func(t *testing.T, r *rig) {
		for range 3 * groupsInCycle {
			r.write("12345") // a group has 4 KiB
			time.Sleep(10 * time.Millisecond)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if n := len(r.flushed); r.atOnce != 1 || n < 3*logs-10 || n > 4*logs {
			t.Errorf("three cycles had %d flushes of %d logs, up to %d at once", n, logs, r.atOnce)
		}
		for i, at := range r.flushed[10:] {
			if took := at.Sub(r.flushed[i]); took < 150*time.Millisecond || took > 350*time.Millisecond {
				t.Fatalf("flushes %d to %d took %v; a tenth of a cycle is about 240 ms", i, i+10, took)
			}
		}
	})
}

func TestShortStallStartsNoBurst(t *testing.T) {
	withRig(t, 100, 256<<10, func(t *testing.T, r *rig) {
		for group := range 500 {
			r.mu.Lock()
			r.flushTime = time.Millisecond
			if group/10 == 30 {
				r.flushTime = 200 * time.Millisecond // a twelfth of a cycle
			}
			r.mu.Unlock()
			r.write("12345")
			time.Sleep(10 * time.Millisecond)
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if r.atOnce != 1 {
			t.Errorf("%d logs were flushed at once", r.atOnce)
		}
	})
}

func TestCheckpointKeepsUpWithSlowFlushes(t *testing.T) {
	withRig(t, 100, 256<<10, func(t *testing.T, r *rig) {
		r.flushTime = 250 * time.Millisecond // one at a time would take ten cycles
		for range 1000 {
			r.write("12345")
			time.Sleep(10 * time.Millisecond)
		}
		if stats := r.Stats(); stats.Fill < 0.4 || stats.Fill > 0.9 {
			t.Errorf("the journal is filled to %.2f", stats.Fill)
		}
	})
}

// J8: whatever is written afterwards.
func TestRecordsLeaveInTime(t *testing.T) {
	for _, expire := range []bool{false, true} {
		for _, pause := range []time.Duration{10 * time.Millisecond, time.Second, 7 * time.Second, time.Hour} {
			for _, burst := range []int{0, 3, 15, 17, 30} {
				t.Run(fmt.Sprint(expire, pause, burst), func(t *testing.T) {
					withRig(t, 2, 4*sectorBytes, func(t *testing.T, r *rig) { testRecordLeaves(t, r, expire, pause, burst) })
				})
			}
		}
	}
}

func testRecordLeaves(t *testing.T, r *rig, expire bool, pause time.Duration, burst int) {
	for _, text := range slices.Concat([]string{"a", "b", "c", "secret"}, slices.Repeat([]string{"burst"}, burst)) {
		r.write(text)
		time.Sleep(5 * time.Millisecond)
	}
	deadline := time.Now().Add(AgeMax - time.Second)
	if expire {
		r.Expire(r.streams[0].partition)
		deadline = time.Now().Add(ExpiryMax)
	}
	for ; r.has("secret"); time.Sleep(min(pause, time.Until(deadline))) {
		if !time.Now().Before(deadline) {
			t.Fatalf("the record is still there: %+v", r.Stats())
		}
		r.write("later")
	}
	if time.Sleep(AgeMax); r.has("") || r.Stats().OldestEntry != 0 {
		t.Errorf("an idle journal has files: %+v", r.Stats())
	}
}

// J7
func TestOnePurgeServesAllEarlierPositions(t *testing.T) {
	withRig(t, 20, 64<<10, func(t *testing.T, r *rig) {
		r.write("secret")
		var positions []Position
		for _, s := range r.streams {
			positions = append(positions, r.After(s.partition))
		}
		for _, p := range positions {
			r.write("later")
			if must.Succeed(t, r.Purge(p)); r.has("secret") {
				t.Fatal("the record is there after the purge")
			}
		}
		r.mu.Lock()
		defer r.mu.Unlock()
		if len(r.flushed) > 2*len(r.streams) {
			t.Errorf("%d logs were flushed %d times", len(r.streams), len(r.flushed))
		}
	})
}

// idleOwner does nothing. It needs all its functions, because a busy disk can make any journal begin rounds.
var idleOwner = Owner{Flush: func() error { return nil }, Changed: func() {}, StartWriteback: func() {}}
