package storagetest

import (
	"errors"
	"math"
	"path/filepath"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

var testPartition = TopicPartition{Topic: "orders", Partition: 3}

// Config has small segments and indexes, so that little data is many files.
func Config() storage.Config {
	c := storage.DefaultConfig()
	c.SegmentBytes, c.IndexBytesMax, c.IndexInterval = 2000, 1200, 200
	c.RetentionMs, c.ProducerExpirationMs, c.TimestampAfterMaxMs = -1, math.MaxInt64, math.MaxInt64
	c.FileDeleteDelayMs = 0
	return c
}

func Options(fsys vfs.FS, cfg storage.Config) storage.LogOptions {
	return storage.LogOptions{
		FS: fsys, Dir: "/data/orders-3", Partition: testPartition, TopicID: kmeta.UUID{15: 200}, Config: cfg,
	}
}

// NewMem is a memory file system with a durable directory /data.
func NewMem(t testing.TB) *vfs.Mem {
	t.Helper()
	mem := vfs.NewMem()
	if err := errors.Join(mem.MkdirAll("/data", 0o755), mem.SyncDir("/")); err != nil {
		t.Fatal(err)
	}
	return mem
}

func Open(t testing.TB, fsys vfs.FS, cfg storage.Config) *storage.Log {
	t.Helper()
	l, err := storage.OpenLog(Options(fsys, cfg))
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func OpenDisk(t testing.TB, cfg storage.Config) *storage.Log {
	t.Helper()
	o := Options(vfs.Cached(vfs.OS()), cfg)
	o.Dir = filepath.Join(t.TempDir(), "orders-3")
	l, err := storage.OpenLog(o)
	if err != nil {
		t.Fatal(err)
	}
	return l
}

func Must(t testing.TB, errs ...error) {
	t.Helper()
	if err := errors.Join(errs...); err != nil {
		t.Fatal(err)
	}
}

func ErrOf[T any](_ T, err error) error { return err }

func Put(t *testing.T, fsys vfs.FS, name, content string) {
	t.Helper()
	if err := vfs.WriteFile(fsys, name, []byte(content)); err != nil {
		t.Fatal(err)
	}
}

func Get(t *testing.T, fsys vfs.FS, name string) string {
	t.Helper()
	b, err := vfs.ReadFile(fsys, name)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

func Batch(t *testing.T, bytes int) record.Batch {
	t.Helper()
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Key: []byte("k"), Value: make([]byte, bytes)})
	out, err := b.Batch(nil)
	if err != nil {
		t.Fatal(err)
	}
	return out
}

func FileNames(fsys vfs.FS, dir string) (names []string) {
	entries, _ := fsys.ReadDir(dir)
	for _, e := range entries {
		names = append(names, e.Name())
	}
	return names
}

// EachRecord goes over what a log holds.
func EachRecord(t *testing.T, l *storage.Log, do func(r *record.Record)) {
	t.Helper()
	var r record.Reader
	for _, s := range l.LogSegments() {
		EachEntry(t, s, func(e record.Entry) error {
			if err := r.ResetEntry(e, 1<<20); err != nil {
				return err
			}
			for r.Next() {
				do(r.Record())
			}
			return r.Err()
		})
	}
}

// EachEntry calls do for each batch of a segment, and fails the test on any error.
func EachEntry(t testing.TB, s *storage.Segment, do func(record.Entry) error) {
	t.Helper()
	f, err := s.Acquire()
	Must(t, err)
	defer s.Release()
	b := make([]byte, s.Size())
	Must(t, logfile.ReadFull(f, b, 0))
	for len(b) > 0 {
		e, err := record.FirstEntry(b)
		Must(t, err)
		Must(t, do(e))
		b = b[len(e):]
	}
}
