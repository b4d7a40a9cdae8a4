package admin

import (
	"math"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

const (
	// ageBatchMax bounds the batch that is decoded for the age of a record. For a larger one, its header stands in.
	ageBatchMax = 1 << 20
	// noTimestamp is the timestamp of a record that has none, or that cannot be read.
	noTimestamp = -1
)

// ageSeconds is the age of a timestamp, or 0 if there is none.
func ageSeconds(ms int64) float64 {
	if ms < 0 {
		return 0
	}
	return max(time.Since(time.UnixMilli(ms)), 0).Seconds()
}

// nextTimestamp returns the timestamp of the first record in [at, end). exists is false if erasure or compaction has left only
// empty batches there. A remote record counts as the newest of its segment, so that a scrape never waits for remote storage.
func nextTimestamp(log *storage.Log, at, end storage.Offset) (ms int64, exists bool, _ error) {
	if ms, ok := remotelog.Of(log).MaxTimestampAt(at); ok {
		return ms, true, nil
	}
	read, err := storage.ReadRecords(log, at, storage.ReadOptions{MaxBytes: record.HeaderSize, Limit: end, MinOneBatch: true})
	if err != nil {
		return noTimestamp, true, err
	}
	defer read.Release()
	if read.Exhausted {
		return noTimestamp, false, nil
	}
	if read.Size < record.HeaderSize {
		return noTimestamp, true, nil
	}
	region := read.Regions[0]
	b := make(record.Batch, record.HeaderSize)
	if err := logfile.ReadFull(region.File, b, region.Pos); err != nil || record.Entry(b).Magic() != 2 {
		return noTimestamp, true, err
	}
	size := int64(b.Length()) + record.LogOverhead
	if !headerTells(b, at) && size <= min(ageBatchMax, region.Len) {
		b = make(record.Batch, size)
		if err := logfile.ReadFull(region.File, b, region.Pos); err != nil {
			return noTimestamp, true, err
		}
	}
	ms, exists = timestampIn(b, at)
	return ms, exists, nil
}

// headerTells reports whether the record that is wanted is the one with which the batch was written to begin.
func headerTells(b record.Batch, at storage.Offset) bool {
	return b.BaseOffset() >= at && b.Count() == b.LastOffsetDelta()+1
}

// timestampIn returns the timestamp of a batch's first record at or after an offset. b may be only the header.
func timestampIn(b record.Batch, at storage.Offset) (ms int64, exists bool) {
	if b.Count() == 0 {
		return noTimestamp, false
	}
	if !headerTells(b, at) && len(b) > record.HeaderSize {
		offset, ms, err := record.Entry(b).FindTime(at, math.MinInt64, ageBatchMax)
		if err == nil { // otherwise it is too large, or its consumer reports it
			return ms, offset >= 0
		}
	}
	if b.IsLogAppendTime() || b.HasDeleteHorizon() {
		return b.MaxTimestamp(), true
	}
	return b.BaseTimestamp(), true
}
