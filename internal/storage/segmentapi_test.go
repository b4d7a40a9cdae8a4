package storage_test

import (
	"context"
	"errors"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// twoSegments returns a log with offsets 0 and 1 in a closed segment, and 2 and 3 in the active one.
func twoSegments(t *testing.T) *storage.Log {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	t.Cleanup(l.Abandon)
	for range 2 {
		storagetest.Must(t, l.Roll(), appendOne(l), appendOne(l))
	}
	return l
}

func appendOne(l *storage.Log) error {
	return storagetest.ErrOf(l.Append(storagetest.Records(1, 1000), storage.AppendOptions{}))
}

// I15
func TestViewIsOfOneMoment(t *testing.T) {
	l := twoSegments(t)
	v, err := l.View()
	size := v.Segments[1].Size()
	storagetest.Must(t, err, appendOne(l), l.Roll())
	for i, want := range []storage.Offset{2, 4} {
		if bytes, end := v.Extent(v.Segments[i]); bytes != size || end != want || v.Truncated() {
			t.Errorf("segment %d has %d bytes below offset %d, want %d below %d", i, bytes, end, size, want)
		}
	}
	if storagetest.Must(t, l.Truncate(3), appendOne(l)); !v.Truncated() {
		t.Error("the view misses a truncation")
	}
}

// I16
func TestSegmentReaderAfterDeletionAndTruncation(t *testing.T) {
	l := twoSegments(t)
	segs := l.LogSegments()
	deleted, err1 := segs[0].Open()
	truncated, err2 := segs[1].Open()
	last, _, err3 := truncated.Locate(3)
	storagetest.Must(t, err1, err2, err3, storagetest.ErrOf(l.DeleteRecords(2)), storagetest.ErrOf(l.DeleteOldSegments(4)))
	storagetest.Must(t, l.Truncate(3), appendOne(l))
	b := make([]byte, last.Size)
	storagetest.Must(t, storagetest.ErrOf(deleted.ReadAt(b, last.Pos)), storagetest.ErrOf(truncated.ReadAt(b, 0)))
	if _, err := truncated.ReadAt(b, last.Pos); !errors.Is(err, vfs.ErrTruncated) {
		t.Errorf("reading replaced bytes: %v", err)
	}
	deleted.Close()
	truncated.Close()
	if _, err := segs[0].Open(); !errors.Is(err, storage.ErrSegmentGone) {
		t.Errorf("opening a deleted segment: %v", err)
	}
}

// I18
func TestRewriteIsExclusiveAndAbortsAfterTruncation(t *testing.T) {
	l := twoSegments(t)
	r, err := l.BeginRewrite(t.Context())
	storagetest.Must(t, err)
	defer r.End()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := l.BeginRewrite(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("a second rewrite: %v", err)
	}
	out, err := r.NewSegment(0, nil)
	storagetest.Must(t, err)
	defer out.Discard()
	storagetest.Must(t, out.Seal(1000, false), l.Truncate(3))
	err = r.Replace(r.Segments[:1], []*storage.CleanedSegment{out})
	if !errors.Is(err, storage.ErrCleaningAborted) || l.LogSegments()[0] != r.Segments[0] {
		t.Errorf("replacing after a truncation: %v", err)
	}
}

// I20
func TestTieredLogWithoutRemoteTier(t *testing.T) {
	cfg := storagetest.Config()
	cfg.Tiered, cfg.LocalRetentionBytes = true, 0
	l := storagetest.Open(t, storagetest.NewMem(t), cfg)
	defer l.Abandon()
	storagetest.Must(t, l.StartAfterRemote(storage.RemoteStart{LocalStart: 5}), appendOne(l), l.Roll(), appendOne(l))
	_, readErr := l.Read(0, storage.ReadOptions{Limit: 7, MinOneBatch: true})
	for _, err := range []error{readErr, storagetest.ErrOf(l.OffsetForTime(0)), storagetest.ErrOf(l.AbortedTransactions(0, 7))} {
		if !errors.Is(err, storage.ErrRemoteNotLoaded) {
			t.Errorf("below the local segments: %v", err)
		}
	}
	if n, err := l.DeleteOldSegments(7); n != 0 || err != nil {
		t.Errorf("local retention deleted %d segments without a copy: %v", n, err)
	}
}
