package logdir

import (
	"io/fs"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// An askedFS counts what is asked of a file system and of its files.
type askedFS struct {
	vfs.FS
	asked atomic.Int64
}

type askedFile struct {
	vfs.File
	asked *atomic.Int64
}

func (c *askedFS) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	c.asked.Add(1)
	f, err := c.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return askedFile{f, &c.asked}, nil
}

func (c *askedFS) Stat(name string) (fs.FileInfo, error) {
	c.asked.Add(1)
	return c.FS.Stat(name)
}

func (c *askedFS) ReadDir(name string) ([]fs.DirEntry, error) {
	c.asked.Add(1)
	return c.FS.ReadDir(name)
}

func (c *askedFS) Usage(name string) (vfs.Usage, error) {
	c.asked.Add(1)
	return c.FS.Usage(name)
}

func (f askedFile) ReadAt(b []byte, at int64) (int, error) {
	f.asked.Add(1)
	return f.File.ReadAt(b, at)
}

func (f askedFile) Size() (int64, error) {
	f.asked.Add(1)
	return f.File.Size()
}

func (f askedFile) ModTime() (time.Time, error) {
	f.asked.Add(1)
	return f.File.ModTime()
}

// retained is a node that was stopped and started again, with so many partitions of three segments, each under these rules of retention
// and far from what they allow. One in ten has records without times, which are as old as their file.
func retained(t testing.TB, partitions int32, retentionMs, retentionBytes int64) (*Manager, *askedFS) {
	t.Helper()
	disk := &askedFS{FS: vfs.NewMem()}
	must := func(err error) {
		if err != nil {
			t.Helper()
			t.Fatal(err)
		}
	}
	must(Format(disk, "/data", Meta{"c", 1, testDirID}, nil))
	o := ManagerOptions{FS: disk, Dirs: []string{"/data"}, NodeID: 1, RecoveryThreads: 2}
	var owner Owner
	owner.ConfigFor = func(string) storage.Config {
		cfg := storage.DefaultConfig()
		cfg.RetentionMs, cfg.RetentionBytes = retentionMs, retentionBytes
		return cfg
	}
	var m *Manager
	owner.HighWatermark = func(tp TopicPartition) (Offset, bool) { return m.Log(tp).EndOffset(), true }
	start := func() {
		var err error
		m, err = OpenManager(o)
		must(err)
		must(m.LoadLogs(t.Context(), owner, nil))
	}
	start()
	for p := range partitions {
		l, err := m.CreateLog(TopicPartition{Topic: "t", Partition: p}, topicIDOf("t"))
		must(err)
		for i := range 3 {
			if i > 0 {
				must(l.Roll())
			}
			b := record.NewBuilder()
			at := time.Now().UnixMilli()
			if p%10 == 0 {
				at = -1
			}
			b.Add(record.Record{Timestamp: at, Value: []byte("v")})
			bytes, err := b.Batch(nil)
			must(err)
			_, err = l.Append(bytes, storage.AppendOptions{})
			must(err)
		}
	}
	must(m.Close(1))
	start() // nothing is known of the segments but what opening had to find out
	return m, disk
}

// A pass over logs of which nothing is due asks the disk for nothing, whatever the rules.
func TestIdleRetentionReadsNothing(t *testing.T) {
	for _, rule := range []struct {
		name      string
		ms, bytes int64
	}{
		{"time", 7 * 24 * testHour, -1}, {"size", -1, 1 << 30}, {"both", 7 * 24 * testHour, 1 << 30}, {"none", -1, -1},
	} {
		t.Run(rule.name, func(t *testing.T) {
			m, disk := retained(t, 20, rule.ms, rule.bytes)
			defer m.Abort()
			m.retention.apply(t.Context())
			for range 3 {
				before := disk.asked.Load()
				m.retention.apply(t.Context())
				if n := disk.asked.Load() - before; n != 0 {
					t.Errorf("the disk was asked %d times", n)
				}
			}
			if n := len(m.Log(TopicPartition{Topic: "t", Partition: 0}).Segments()); n != 3 {
				t.Errorf("%d segments are left", n)
			}
		})
	}
}

// One pass over 10,000 partitions of which nothing is due; asked is how often the disk was.
func BenchmarkRetentionPass(b *testing.B) {
	m, disk := retained(b, 10_000, 7*24*testHour, 1<<30)
	defer m.Abort()
	m.retention.apply(b.Context())
	before := disk.asked.Load()
	b.ReportAllocs()
	for b.Loop() {
		m.retention.apply(b.Context())
	}
	b.ReportMetric(float64(disk.asked.Load()-before)/float64(b.N), "asked/op")
}

const testHour = int64(3600_000)

// The checkpoint keeps a log start offset until no crash can bring back the segments below it.
func TestDeletedRecordsStayDeletedAfterTheirSegmentsAreRemoved(t *testing.T) {
	for _, stop := range []string{"power cut", "kill, then power cut", "clean stop, then power cut"} {
		for seed := range uint64(20) {
			durable(t, func(t *testing.T, w *world, l *storage.Log) {
				w.produce(l, "deleted")
				storagetest.Must(t, l.Roll())
				w.produce(l, "kept")
				storagetest.Must(t, l.Flush(), w.manager.DeleteRecordsDurably(l.Partition(), 1))
				w.manager.retention.applyTo(w.manager.managed(l.Partition()))
				switch stop {
				case "kill, then power cut":
					w.manager.Abort()
					w.start()
				case "clean stop, then power cut":
					storagetest.Must(t, w.manager.Close(1))
					w.start()
				}
				storagetest.Must(t, w.manager.writeLogStarts(w.manager.managed(l.Partition()).dir))
				w.fs = w.fs.AfterCrash(seed)
				w.manager.Abort()
				if start := w.start().Log(l.Partition()).StartOffset(); start != 1 {
					t.Fatalf("%s, seed %d: the log starts at %d, want 1", stop, seed, start)
				}
			}, func(w *world) { w.owner.HighWatermark = func(TopicPartition) (Offset, bool) { return 2, true } })
		}
	}
}

// A full disk can refuse the renames of a deletion.
func TestDeletedRecordsStayDeletedIfTheirSegmentCannotBeRenamed(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "deleted")
		storagetest.Must(t, l.Roll())
		w.produce(l, "kept")
		storagetest.Must(t, l.Flush(), w.manager.DeleteRecordsDurably(l.Partition(), 1))
		w.fs.FailNth(1, syscall.ENOSPC, func(op, name string) bool {
			return op == "rename" && strings.Contains(name, "00000000000000000000.log")
		})
		w.manager.retention.applyTo(w.manager.managed(l.Partition()))
		w.manager.retention.applyTo(w.manager.managed(l.Partition()))
		storagetest.Must(t, w.manager.Close(1))
		if l := w.start().Log(l.Partition()); l.StartOffset() != 1 {
			t.Fatalf("the log starts at %d, want 1: %v", l.StartOffset(), valuesOf(t, l))
		}
	}, func(w *world) { w.owner.HighWatermark = func(TopicPartition) (Offset, bool) { return 2, true } })
}

// A power cut can leave zeros in place of the only entry of a time index.
func TestZeroedTimeIndexExpiresNothing(t *testing.T) {
	durable(t, func(t *testing.T, w *world, l *storage.Log) {
		w.produce(l, "first")
		storagetest.Must(t, l.Roll())
		w.produce(l, "second")
		storagetest.Must(t, w.manager.Close(1))
		w.change(l.Dir()+"/00000000000000000000.timeindex", func(b []byte) []byte { return make([]byte, len(b)) })
		w.owner.ConfigFor = func(string) storage.Config { return storage.DefaultConfig() }
		w.start()
		w.wantValues(l, "first", "second")
		w.manager.retention.applyTo(w.manager.managed(l.Partition()))
		w.wantValues(l, "first", "second")
	}, func(w *world) { w.owner.HighWatermark = func(TopicPartition) (Offset, bool) { return 2, true } })
}
