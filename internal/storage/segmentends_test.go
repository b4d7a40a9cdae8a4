package storage_test

import (
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestALookupByTimePassesSegmentsWithoutTheirIndexes(t *testing.T) {
	fsys, cfg := storagetest.NewMem(t), storagetest.Config()
	cfg.IndexInterval = 1
	l := storagetest.Open(t, fsys, cfg)
	for _, times := range [][]int64{{10, 11, 12, 13}, {20, 29, 21, 22}, {30, 31, 32, 33}, {40, 41, 42, 43}} {
		for _, ms := range times {
			b := record.NewBuilder()
			b.Add(record.Record{Timestamp: ms})
			must.Get(l.Append(must.Get(b.Batch(nil)), storage.AppendOptions{}))
		}
		must.Succeed(t, l.Roll())
	}
	must.Succeed(t, l.Close())
	shortened := l.Files().Path(logfile.Name(8, logfile.TimeIndexSuffix))
	storagetest.Put(t, fsys, shortened, storagetest.Get(t, fsys, shortened)[:index.TimeEntrySize])

	options := storagetest.Options(fsys, cfg)
	options.Clean, options.RecoveryPoint = true, l.EndOffset()
	l = must.Get(storage.OpenLog(options))
	defer l.Abandon()
	if found := must.Get(l.OffsetForTime(33)); found.Offset != 11 {
		t.Errorf("behind the end of a time index: %+v", found)
	}
	for _, s := range l.LogSegments()[:2] {
		if s.IndexesLoaded() {
			t.Errorf("the indexes of %s were loaded", s.FileName())
		}
	}
	if found := must.Get(l.OffsetForTime(29)); found.Offset != 5 {
		t.Errorf("in a segment that was passed before: %+v", found)
	}
}
