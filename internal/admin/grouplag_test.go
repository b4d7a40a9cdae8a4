package admin

import (
	"math"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// erasedLog has a batch for each word and a record for each letter, from which the key x is erased.
// The record at offset n is 10-n hours older than now.
func erasedLog(t *testing.T, now time.Time, batches string) *storage.Log {
	cfg := storagetest.Config()
	cfg.SegmentBytes = 200
	l := storagetest.Open(t, storagetest.NewMem(t), cfg)
	for _, keys := range strings.Fields(batches) {
		b := record.NewBuilder()
		for i, key := range []byte(keys) {
			age := time.Duration(10-int(l.EndOffset())-i) * time.Hour
			b.Add(record.Record{Key: []byte{key}, Timestamp: now.Add(-age).UnixMilli()})
		}
		batch, err := b.Batch(nil)
		storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
	}
	cfg.Filter = erasedkeys.NewSet(storagetest.EraseRequest(l, "x")).BatchFilter()
	l.SetConfig(cfg)
	storagetest.Must(t, cleaner.ApplyFilter(t.Context(), l, nil))
	return l
}

// storedBefore is for records of which the leader does not know when they arrived.
func storedBefore(storage.Offset) (least, most time.Duration) { return 0, math.MaxInt64 }

func lagAt(l *storage.Log, committed int64) Unread {
	bounds := storage.Bounds{Stable: l.EndOffset(), HighWatermark: l.EndOffset()}
	return unreadIn(l, bounds, committed, storedBefore, new(int64(lagBytesMax)))
}

func TestLagIsTheAgeOfARecordThatExists(t *testing.T) {
	for _, c := range []struct {
		batches   string
		committed int64
		hours     float64 // 0 if no record is left to read
	}{
		{"a x", 1, 0},
		{"a x b", 1, 8},
		{"a x x x x x b", 1, 4},
		{"ax", 1, 0},
		{"ax b", 1, 8},
		{"xa", 0, 9},
		{"axb", 1, 8},
	} {
		lag := lagAt(erasedLog(t, time.Now(), c.batches), c.committed)
		if math.Round(lag.Seconds/3600) != c.hours || (lag.Records == 0) != (c.hours == 0) {
			t.Errorf("%+v: %+v", c, lag)
		}
	}
}

func TestRecordsBehindAnOpenTransactionAreLag(t *testing.T) {
	l := erasedLog(t, time.Now(), "a b c x")
	lag := unreadIn(l, storage.Bounds{Stable: 1, HighWatermark: 3}, 1, storedBefore, new(int64(lagBytesMax)))
	if lag.Records != 2 || lag.Exact || math.Round(lag.Seconds/3600) != 9 {
		t.Errorf("%+v", lag)
	}
}

func TestARecordWithoutTimestampHasNoAge(t *testing.T) {
	l := storagetest.Open(t, storagetest.NewMem(t), storagetest.Config())
	b := record.NewBuilder()
	b.Add(record.Record{Key: []byte("a"), Timestamp: -1})
	batch, err := b.Batch(nil)
	storagetest.Must(t, err, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{})))
	if lag := lagAt(l, 0); lag.Records != 1 || lag.Seconds != 0 {
		t.Errorf("%+v", lag)
	}
}

func TestOldestAndNewestRecordWereNotErased(t *testing.T) {
	now := time.Now()
	for batches, want := range map[string]struct{ oldest, newest storage.Offset }{
		"x a b x":         {1, 2},
		"x x x a b x x x": {3, 4},
		"a bx":            {0, 1},
	} {
		l := erasedLog(t, now, batches)
		oldest, err := inspect.FirstTimestampFrom(l, 0)
		if err != nil || oldest != now.Add(time.Duration(want.oldest-10)*time.Hour).UnixMilli() {
			t.Errorf("%s: the oldest record is %v old, %v", batches, now.Sub(time.UnixMilli(oldest)), err)
		}
		if newest, err := l.OffsetOfMaxTimestamp(); err != nil || newest.Offset != want.newest {
			t.Errorf("%s: the newest record is %+v, %v", batches, newest, err)
		}
	}
	if newest, err := erasedLog(t, now, "x x").OffsetOfMaxTimestamp(); err != nil || newest != storage.NoOffset {
		t.Errorf("without records, the newest is %+v, %v", newest, err)
	}
}
