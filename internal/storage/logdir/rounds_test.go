package logdir

import (
	"context"
	"io/fs"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

const (
	volumeRate = 1e6 // bytes a second
	javaBatch  = 15_000
)

// A limitedFS is a volume whose fsyncs queue. It has no early writeback, so a byte of the journal pays for its copy in the segment too.
type limitedFS struct {
	vfs.FS
	latency time.Duration // of each fsync; it holds up no other
	perByte time.Duration
	perSync time.Duration // the least for which an fsync that writes holds up others

	journaled, segmentSyncs atomic.Int64

	mu           sync.Mutex
	free         time.Time
	extraLatency time.Duration
	hung         string // the fsyncs of files with this in their names take a minute
}

type limitedFile struct {
	vfs.File
	disk     *limitedFS
	name     string
	unsynced atomic.Int64
}

func bytesLimited() *limitedFS {
	return &limitedFS{latency: time.Millisecond, perByte: time.Second / volumeRate}
}

func (d *limitedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := d.FS.OpenFile(name, flag, perm)
	if err != nil || !(isJournalFile(name) || strings.HasSuffix(name, ".log")) {
		return f, err
	}
	return &limitedFile{File: f, disk: d, name: name}, nil
}

func (f *limitedFile) WriteAt(b []byte, pos int64) (int, error) {
	if !isJournalFile(f.name) {
		f.unsynced.Store(min(f.unsynced.Load()+int64(len(b)), journal.LargeRoundBytes)) // the journal has paid for older bytes
	} else if zeros := slices.Max(b[:min(len(b), 64)]) == 0; !zeros {
		f.disk.journaled.Add(int64(len(b)))
		f.unsynced.Add(2 * int64(len(b)))
	}
	return f.File.WriteAt(b, pos)
}

func (f *limitedFile) Sync() error {
	d := f.disk
	if !isJournalFile(f.name) {
		d.segmentSyncs.Add(1)
	}
	d.mu.Lock()
	wait := d.extraLatency
	if bytes := f.unsynced.Swap(0); bytes > 0 {
		queued := max(0, time.Until(d.free)) + max(d.perSync, time.Duration(bytes)*d.perByte)
		d.free, wait = time.Now().Add(queued), wait+queued
	}
	if d.hung != "" && strings.Contains(f.name, d.hung) {
		wait = time.Minute
	}
	d.mu.Unlock()
	time.Sleep(wait + d.latency)
	return f.File.Sync()
}

// A loadedDir is durable logs on a limitedFS.
type loadedDir struct {
	*world
	disk *limitedFS
	logs []*storage.Log
}

// A loadResult is what a load did in a second, on average.
type loadResult struct {
	bytes, journaled, segmentSyncs float64
}

func withLoadedDir(t *testing.T, disk *limitedFS, logs int32, test func(t *testing.T, d *loadedDir)) {
	if !invariants.Enabled {
		t.Skip("slow fsyncs on a fake clock need the tag invariants")
	}
	w := durableWorld(t, "/a")
	w.bubble(func(t *testing.T) {
		disk.FS = w.fs
		w.o.FS = disk
		m, err := OpenManager(w.o)
		storagetest.Must(t, err)
		w.manager = m
		defer m.Abort()
		storagetest.Must(t, m.LoadLogs(context.Background(), w.owner, nil))
		d := &loadedDir{world: w, disk: disk}
		for p := range logs {
			l := w.create(m, "t", p)
			d.logs = append(d.logs, l)
			storagetest.Must(t, l.SetFsyncMark(true))
			for range 2 { // the first append makes the log's mark durable, and the second is a quick group
				storagetest.Must(t, storagetest.ErrOf(l.Append(batchOf("first"), storage.AppendOptions{})), l.MakeDurable())
			}
		}
		test(t, d)
	})
}

// load is a producer with five requests in flight, each of which has a batch for every log. It sends a request every interval at most.
func (d *loadedDir) load(batchBytes int, interval, duration time.Duration) loadResult {
	value, began, requests := strings.Repeat("v", batchBytes), time.Now(), 0
	journaled, syncs := d.disk.journaled.Load(), d.disk.segmentSyncs.Load()
	await := func(unanswered Offset) {
		for _, l := range d.logs {
			for l.EndOffset()-l.SafeEnd() > unanswered {
				storagetest.Must(d.t, l.Err())
				time.Sleep(time.Millisecond)
			}
		}
	}
	for ; time.Since(began) < duration; requests++ {
		for _, l := range d.logs {
			storagetest.Must(d.t, storagetest.ErrOf(l.Append(batchOf(value), storage.AppendOptions{})))
		}
		time.Sleep(interval)
		await(4)
	}
	await(0)
	seconds := time.Since(began).Seconds()
	return loadResult{
		bytes:        float64(requests*len(d.logs)*batchBytes) / seconds,
		journaled:    float64(d.disk.journaled.Load()-journaled) / seconds,
		segmentSyncs: float64(d.disk.segmentSyncs.Load()-syncs) / seconds,
	}
}

// saturate leaves the logs in rounds.
func (d *loadedDir) saturate() { d.load(javaBatch, time.Millisecond, 3*time.Second) }

// keeps J11
func TestLogsWriteOnceWhileTheDiskLimitsBytes(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
		d.saturate()
		full := d.load(javaBatch, time.Millisecond, 15*time.Second) // includes another measurement of the journal
		if full.bytes < 0.85*volumeRate || full.journaled > full.bytes/10 {
			t.Errorf("at the full rate: %+v", full)
		}
		if batches := full.bytes / javaBatch / full.segmentSyncs; batches < 4 {
			t.Errorf("an fsync covers %.1f of the five batches in flight", batches)
		}
		const third = 3 * 2 * javaBatch * time.Second / volumeRate
		d.load(javaBatch, third, 2*time.Second)
		if light := d.load(javaBatch, third, 2*time.Second); light.journaled < light.bytes {
			t.Errorf("the logs have not returned to the journal: %+v", light)
		}
	})
}

// keeps J11
func TestLogsStayInTheJournal(t *testing.T) {
	for name, c := range map[string]struct {
		disk       *limitedFS
		batchBytes int
		interval   time.Duration
	}{
		"at a third of the disk's rate":  {bytesLimited(), javaBatch, 3 * 2 * javaBatch * time.Second / volumeRate},
		"with tiny batches":              {bytesLimited(), 2000, time.Millisecond},
		"with 20 kB of a log in flight":  {bytesLimited(), 4000, time.Millisecond},
		"with a slow fsync and no queue": {&limitedFS{latency: 100 * time.Millisecond}, javaBatch, time.Millisecond},
	} {
		t.Run(name, func(t *testing.T) {
			withLoadedDir(t, c.disk, 2, func(t *testing.T, d *loadedDir) {
				if got := d.load(c.batchBytes, c.interval, 4*time.Second); got.journaled < got.bytes {
					t.Errorf("%+v", got)
				}
			})
		})
	}
}

// The groups then take long and grow, as if they queued. keeps J11
func TestLogsStayInTheJournalWhenTheFsyncBecomesSlow(t *testing.T) {
	disk := &limitedFS{latency: time.Millisecond}
	withLoadedDir(t, disk, 2, func(t *testing.T, d *loadedDir) {
		disk.mu.Lock()
		disk.extraLatency = 400 * time.Millisecond
		disk.mu.Unlock()
		if got := d.load(javaBatch, time.Millisecond, 20*time.Second); got.journaled < got.bytes {
			t.Errorf("%+v", got)
		}
	})
}

// keeps J11
func TestLogsReturnToTheJournalIfTheDiskLimitsWrites(t *testing.T) {
	disk := bytesLimited()
	withLoadedDir(t, disk, 4, func(t *testing.T, d *loadedDir) {
		disk.mu.Lock()
		disk.perSync = 200 * time.Millisecond // more than a log's five batches take when they are written twice
		disk.mu.Unlock()
		if trial := d.load(javaBatch, time.Millisecond, 9*time.Second); trial.journaled >= trial.bytes {
			t.Fatalf("the logs have not tried rounds: %+v", trial)
		}
		if after := d.load(javaBatch, time.Millisecond, 5*time.Second); after.journaled < after.bytes {
			t.Errorf("after the trial: %+v", after)
		}
	})
}

func TestASmallWriterGathersNothingBesideRounds(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 3, func(t *testing.T, d *loadedDir) {
		small := d.logs[2]
		d.logs = d.logs[:2]
		d.saturate()
		storagetest.Must(t, storagetest.ErrOf(small.Append(batchOf("a commit"), storage.AppendOptions{})), small.MakeDurable())
		if bulk := d.logs[0]; bulk.GatherTime() == 0 || small.GatherTime() != 0 {
			t.Errorf("the bulk load gathers for %v, and the small writer for %v", bulk.GatherTime(), small.GatherTime())
		}
	})
}

func TestAFollowerWaitsForTheRound(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
		d.saturate()
		journaled, syncs := d.disk.journaled.Load(), d.disk.segmentSyncs.Load()
		for _, l := range d.logs {
			batch := batchOf(strings.Repeat("v", javaBatch))
			batch.SetBaseOffset(l.EndOffset())
			storagetest.Must(t, storagetest.ErrOf(l.AppendAsFollower(batch)))
		}
		for _, l := range d.logs {
			if storagetest.Must(t, l.MakeDurable()); l.SafeEnd() != l.EndOffset() {
				t.Errorf("%s is safe below %d, and ends at %d", l.Partition(), l.SafeEnd(), l.EndOffset())
			}
		}
		if journaled, syncs = d.disk.journaled.Load()-journaled, d.disk.segmentSyncs.Load()-syncs; journaled > 0 || syncs != 2 {
			t.Errorf("two logs took %d bytes of the journal, and %d fsyncs of segments", journaled, syncs)
		}
	})
}

// keeps J12
func TestAHungLogHoldsUpOneRound(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
		d.saturate()
		d.disk.mu.Lock()
		d.disk.hung = d.logs[0].Dir()
		d.disk.mu.Unlock()
		began, value := time.Now(), strings.Repeat("v", javaBatch)
		for range 5 {
			for _, l := range d.logs {
				storagetest.Must(t, storagetest.ErrOf(l.Append(batchOf(value), storage.AppendOptions{})))
			}
			storagetest.Must(t, d.logs[1].MakeDurable())
		}
		if took := time.Since(began); took > 2*time.Second {
			t.Errorf("the other log took %v", took)
		}
		time.Sleep(3 * time.Minute)
		synctest.Wait()
		if l := d.logs[0]; l.SafeEnd() != l.EndOffset() {
			t.Errorf("the hung log is safe below %d, and ends at %d", l.SafeEnd(), l.EndOffset())
		}
	})
}

// keeps J11
func TestRoundsEndWhenTheFsyncBecomesSlow(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
		d.saturate()
		d.disk.mu.Lock()
		d.disk.extraLatency = time.Second
		d.disk.mu.Unlock()
		l := d.logs[0]
		write := func() (journaled bool) {
			before := d.disk.journaled.Load()
			storagetest.Must(t, storagetest.ErrOf(l.Append(batchOf(strings.Repeat("v", javaBatch)), storage.AppendOptions{})))
			storagetest.Must(t, l.MakeDurable())
			return d.disk.journaled.Load() > before
		}
		if first, second := write(), write(); first || !second {
			t.Errorf("the journal took the first write: %v, and the second: %v", first, second)
		}
	})
}

// keeps J13
func TestATornWriteIsNotRememberedAfterALongTimeInRounds(t *testing.T) {
	withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
		d.load(javaBatch, 0, 110*time.Second) // the last trial is then older than any entry of the journal
		l, journaled := d.logs[0], d.disk.journaled.Load()
		storagetest.Must(t, storagetest.ErrOf(l.Append(batchOf(strings.Repeat("w", javaBatch)), storage.AppendOptions{})), l.MakeDurable())
		if d.disk.journaled.Load() > journaled {
			t.Fatal("the write went through the journal")
		}
		d.manager.Abort()
		d.change(l.Dir()+"/00000000000000000000.log", func(b []byte) []byte { return b[:len(b)-1000] })
		if d.start().Log(l.Partition()).Torn() {
			t.Error("the log is torn")
		}
	})
}

// The last write of a round is judged like the journal's last group. A power cut explains that it lacks its end, but not a wrong byte.
func TestOnlyDamageToTheLastWriteOfARoundIsRemembered(t *testing.T) {
	for name, c := range map[string]struct {
		change  func([]byte) []byte
		inDoubt bool
	}{
		"it lacks its end": {func(b []byte) []byte { return b[:len(b)-1000] }, false},
		"a byte is wrong":  {func(b []byte) []byte { return slices.Replace(b, len(b)-1000, len(b)-999, '?') }, true},
	} {
		withLoadedDir(t, bytesLimited(), 2, func(t *testing.T, d *loadedDir) {
			d.saturate()
			l, journaled := d.logs[0], d.disk.journaled.Load()
			batch := batchOf(strings.Repeat("w", javaBatch))
			storagetest.Must(t, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})), l.MakeDurable())
			if d.disk.journaled.Load() > journaled {
				t.Fatal("the write went through the journal")
			}
			d.manager.Abort()
			d.change(l.Dir()+"/00000000000000000000.log", c.change)
			if after := d.start().Log(l.Partition()); after.Torn() || after.InDoubt() != c.inDoubt {
				t.Errorf("%s: torn %v, in doubt %v", name, after.Torn(), after.InDoubt())
			}
		})
	}
}
