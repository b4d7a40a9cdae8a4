package cleaner

import (
	"bytes"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// request adds an erasure of keys up to the log's end to its config, and takes their records out of the model.
func (k *keyedLog) request(requests *[]*erasedkeys.Request, keys ...string) {
	*requests = append(*requests, storagetest.EraseRequest(k.l, keys...))
	k.cfg.Filter = erasedkeys.NewSet(*requests...).BatchFilter()
	k.l.SetConfig(k.cfg)
	maps.DeleteFunc(k.written, func(_ Offset, text string) bool {
		key, _, _ := strings.Cut(text, "=")
		return slices.Contains(keys, key)
	})
	for _, key := range keys {
		delete(k.latest, key)
	}
}

// checkErased wants every other committed record to be readable, and read fails on an erased one.
func (k *keyedLog) checkErased(l *storage.Log, when string) {
	k.t.Helper()
	got := k.read(l)
	for o := range k.written {
		if _, ok := got[o]; !ok && !k.aborted[o] && o >= l.StartOffset() {
			k.t.Fatalf("%s: offset %d is lost", when, o)
		}
	}
}

// checkFiles looks for erased records in every file, unless the erasure is pending.
func (k *keyedLog) checkFiles(l *storage.Log, disk *vfs.Mem, when string) {
	k.t.Helper()
	for _, name := range storagetest.FileNames(disk, l.Dir()) {
		content, err := vfs.ReadFile(disk, l.Dir()+"/"+name)
		if l.FilterPending() || !strings.Contains(name, logfile.LogSuffix) || errors.Is(err, os.ErrNotExist) {
			continue
		}
		storagetest.Must(k.t, err)
		for r := (record.Reader{}); len(content) > 0; {
			e, err := record.FirstEntry(content)
			storagetest.Must(k.t, err, r.ResetEntry(e, 1<<20))
			for content = content[len(e):]; !e.Batch().IsControl() && r.Next(); {
				if _, kept := k.written[r.Record().Offset]; !kept {
					k.t.Fatalf("%s: %s has the erased offset %d", when, name, r.Record().Offset)
				}
			}
		}
	}
}

func TestEraseModel(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{
		"a pending erasure is applied":     seeds.AtLeast(0.4),
		"a restart with a pending erasure": seeds.AtLeast(0.4),
	})
	for seed := range uint64(golden.Scale(10, 200)) {
		k := newKeyedLog(t, seed)
		k.codecs = append(k.codecs, record.Gzip, record.Snappy, record.Zstd)
		var requests []*erasedkeys.Request
		happened := map[string]bool{}
		for step := range 30 {
			when := fmt.Sprintf("seed %d, step %d", seed, step)
			switch k.rng.IntN(6) {
			case 0:
				k.request(&requests, fmt.Sprint("k", k.rng.IntN(12)), fmt.Sprint("k", k.rng.IntN(12)))
			case 1:
				if k.l.FilterPending() {
					happened["a pending erasure is applied"] = true
				}
				if storagetest.Must(t, ApplyFilter(t.Context(), k.l, nil)); k.l.FilterPending() {
					t.Fatalf("%s: the erasure is still pending", when)
				}
			case 2:
				producers, pending := k.l.Producers().All(), k.l.FilterPending()
				if pending {
					happened["a restart with a pending erasure"] = true
				}
				missed, closes := k.l.FilterMissed(), step%2 == 0
				if closes {
					storagetest.Must(t, k.l.Close())
				}
				k.l.Abandon()
				k.l = storagetest.Open(t, k.mem, k.cfg)
				// After a crash, the segments that have changed since the erasure are read again.
				if k.l.FilterMissed() != missed || (closes && k.l.FilterPending() != pending) {
					t.Fatalf("%s: a restart changed whether the erasure is pending", when)
				}
				for _, want := range producers {
					if got, _ := k.l.Producers().Get(want.ProducerID); got.LastSequence != want.LastSequence {
						t.Fatalf("%s: a restart changed %+v to %+v", when, want, got)
					}
				}
			case 3:
				if seed%2 == 0 {
					storagetest.Must(t, k.clean(100))
				}
			default:
				k.write(1 + k.rng.IntN(8))
			}
			if k.check(k.l, when); seed%2 == 1 {
				k.checkErased(k.l, when)
			}
			if len(requests) > 0 {
				k.checkFiles(k.l, k.mem, when)
			}
		}
		tally.Add(happened)
		k.l.Abandon()
	}
}

func TestEraseCrash(t *testing.T) {
	for seed := range uint64(golden.Scale(1, 4)) {
		for n, crashed := 1, true; crashed; n += golden.Scale(3, 1) {
			k := newKeyedLog(t, seed)
			k.write(25)
			k.request(new([]*erasedkeys.Request), "k1", "k2")
			k.mem.CrashAfter(n)
			if crashed = ApplyFilter(t.Context(), k.l, nil) != nil; !crashed && n < 20 {
				t.Fatalf("an erasure took %d operations", n)
			}
			k.l.Abandon()
			for lot := range uint64(2) {
				when, disk := fmt.Sprintf("seed %d, operation %d, lot %d", seed, n, lot), k.mem.AfterCrash(lot)
				l := storagetest.Open(t, disk, k.cfg)
				k.checkErased(l, when)
				k.checkFiles(l, disk, when)
				storagetest.Must(t, ApplyFilter(t.Context(), l, nil))
				k.checkErased(l, when+", erased again")
				k.checkFiles(l, disk, when+", erased again")
				l.Abandon()
			}
		}
	}
}

// A follower may fetch from a leader that has not heard of the request.
func TestFollowerWritesNoErasedRecord(t *testing.T) {
	k := newKeyedLog(t, 1)
	defer k.l.Abandon()
	k.write(30)
	k.request(new([]*erasedkeys.Request), "k3")
	k.write(10)
	disk := storagetest.NewMem(t)
	follower := storagetest.Open(t, disk, k.cfg)
	defer follower.Abandon()
	storagetest.Must(t, ApplyFilter(t.Context(), follower, nil))
	for _, s := range k.l.LogSegments() {
		storagetest.EachEntry(t, s, func(e record.Entry) error { return storagetest.ErrOf(follower.AppendAsFollower(e)) })
	}
	k.checkErased(follower, "the follower")
	k.checkFiles(follower, disk, "the follower")
}

func TestEraseRewritesOnlyWhatItMust(t *testing.T) {
	k := newKeyedLog(t, 2)
	defer k.l.Abandon()
	k.write(20)
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: k.now, Key: []byte("rare")})
	batch, err := b.Batch(nil)
	storagetest.Must(t, err, storagetest.ErrOf(k.l.Append(batch, storage.AppendOptions{LeaderEpoch: 1})))
	k.write(20)
	k.request(new([]*erasedkeys.Request), "rare")
	before := k.l.LogSegments()

	usage, err := k.mem.Usage(k.l.Dir())
	storagetest.Must(t, err)
	k.mem.SetCapacity(usage.Total - usage.Usable + 100)
	if err := ApplyFilter(t.Context(), k.l, nil); !errors.As(err, new(*storage.DiskFullError)) || k.l.Err() != nil || !k.l.FilterPending() {
		t.Fatalf("on a full disk: %v", err)
	}
	k.checkErased(k.l, "on a full disk")

	k.mem.SetCapacity(usage.Total)
	storagetest.Must(t, ApplyFilter(t.Context(), k.l, nil))
	if changed := slices.DeleteFunc(slices.Clone(k.l.LogSegments()), func(s *storage.Segment) bool { return slices.Contains(before, s) }); len(changed) != 1 || len(before) < 4 {
		t.Fatalf("%d of %d segments were rewritten", len(changed), len(before))
	}
	k.checkFiles(k.l, k.mem, "with room")
}

func TestEraseGoesOnPastACorruptSegment(t *testing.T) {
	k := newKeyedLog(t, 3)
	defer k.l.Abandon()
	k.write(40)
	k.request(new([]*erasedkeys.Request), "k1", "k2", "k3")
	first := k.l.LogSegments()[0]
	f, err := k.mem.OpenFile(k.l.Dir()+"/"+first.FileName(), os.O_RDWR, 0)
	storagetest.Must(t, err, storagetest.ErrOf(f.WriteAt(bytes.Repeat([]byte{0xAA}, 4), record.HeaderSize)), f.Close())
	if err := ApplyFilter(t.Context(), k.l, nil); !errors.As(err, new(*batchfile.CorruptError)) || !k.l.FilterPending() {
		t.Fatalf("got %v", err)
	}
	if n, err := CountFiltered(k.l, erasedkeys.Of(k.l).Filter(k.l.Partition().Partition)); n != 0 || err == nil {
		t.Fatalf("a scan finds %d records, and %v", n, err)
	}
}

// keeps storage I25
func TestAnErasureCountsOnlyForTheSegmentsThatItHasRead(t *testing.T) {
	k := newKeyedLog(t, 3)
	k.write(40)
	storagetest.Must(t, k.l.Roll(), k.l.Close())
	older := map[string][]byte{}
	for _, name := range storagetest.FileNames(k.mem, k.l.Dir()) {
		older[k.l.Dir()+"/"+name] = must.Get(vfs.ReadFile(k.mem, k.l.Dir()+"/"+name))
	}
	k.l = storagetest.Open(t, k.mem, k.cfg)
	k.request(new([]*erasedkeys.Request), "k1")
	storagetest.Must(t, ApplyFilter(t.Context(), k.l, nil), k.l.Close())
	for name, content := range older {
		storagetest.Must(t, vfs.WriteFile(k.mem, name, content))
	}
	for range 2 { // a clean stop does not vouch for them either
		k.l = storagetest.Open(t, k.mem, k.cfg)
		k.checkErased(k.l, "with the older files")
		storagetest.Must(t, k.l.Close())
	}
	k.l = storagetest.Open(t, k.mem, k.cfg)
	defer k.l.Abandon()
	if storagetest.Must(t, ApplyFilter(t.Context(), k.l, nil)); k.l.FilterPending() {
		t.Fatal("the erasure is still pending")
	}
	k.checkFiles(k.l, k.mem, "erased again")
}

// BenchmarkErase has the logs of BenchmarkClean. scan finds none of 10,000 keys, and rewrite some in every segment.
func BenchmarkErase(b *testing.B) {
	for _, c := range benchLogs {
		b.Run(c.name, func(b *testing.B) {
			cfg := benchConfig()
			from, inflated := benchLog(b, cfg, c.codec, c.value)
			for _, mode := range [][2]string{{"scan", "absent-%05d"}, {"rewrite", "key-%08d"}} {
				b.Run(mode[0], func(b *testing.B) {
					var keys []string
					for i := range 10_000 {
						keys = append(keys, fmt.Sprintf(mode[1], i))
					}
					resident := residentBytes(b)
					b.SetBytes(inflated)
					for b.Loop() {
						b.StopTimer()
						o := storagetest.Options(vfs.Cached(vfs.OS()), cfg)
						o.Dir = filepath.Join(b.TempDir(), "orders-3")
						linkDir(b, from, o.Dir)
						l, err := storage.OpenLog(o)
						storagetest.Must(b, err)
						o.Config.Filter = erasedkeys.NewSet(storagetest.EraseRequest(l, keys...)).BatchFilter()
						l.SetConfig(o.Config)
						b.StartTimer()
						storagetest.Must(b, ApplyFilter(b.Context(), l, nil))
						b.StopTimer()
						storagetest.Must(b, l.Close(), os.RemoveAll(o.Dir))
						b.StartTimer()
					}
					b.ReportMetric(float64(residentBytes(b)-resident)/(1<<20), "rss-MiB")
				})
			}
		})
	}
}

// A follower filters before it takes the log's lock, so a whole erasure can lie in between.
func TestAFollowerThatWaitsForTheLockFiltersAgain(t *testing.T) {
	if reflect.TypeFor[lock.Mutex]() == reflect.TypeFor[sync.Mutex]() {
		t.Skip("synctest.Wait needs the mutexes of the build tag invariants")
	}
	synctest.Test(t, func(t *testing.T) {
		leader, follower := newKeyedLog(t, 1), newKeyedLog(t, 1)
		defer leader.l.Abandon()
		defer follower.l.Abandon()
		leader.write(1)
		batches, err := vfs.ReadFile(leader.mem, leader.l.Files().Path(logfile.Name(0, logfile.LogSuffix)))
		storagetest.Must(t, err)
		leader.request(new([]*erasedkeys.Request), "k0", "k1", "k2", "k3", "k4", "k5", "k6", "k7", "k8", "k9", "k10", "k11")
		appended := make(chan error)
		storagetest.Must(t, follower.l.WithLock(func(storage.Locked) error {
			go func() { appended <- storagetest.ErrOf(follower.l.AppendAsFollower(batches)) }()
			synctest.Wait()
			follower.l.SetConfig(leader.cfg)
			return nil
		}), <-appended)
		count := func(l *storage.Log) int64 {
			n, err := CountFiltered(l, erasedkeys.Of(l).Filter(l.Partition().Partition))
			storagetest.Must(t, err)
			return n
		}
		if sent, kept := count(leader.l), count(follower.l); sent == 0 || kept > 0 {
			t.Errorf("the follower wrote %d of %d erased records", kept, sent)
		}
	})
}
