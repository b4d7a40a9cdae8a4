package sharefetch

import (
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

// batchesPerPass bounds the time for which one fetch holds a share partition's lock, such as in a large aborted transaction.
const batchesPerPass = 4096

// remoteWaitPerPass bounds the time for which a pass over all partitions waits for remote storage, and holds their locks.
const remoteWaitPerPass = 20 * time.Millisecond

// A logView is a sharepartition.Log over a replica's log.
type logView struct {
	log            *storage.Log
	cursor         *storage.Cursor
	readCommitted  bool
	remoteDeadline time.Time
	maxBytes       int64
	first          bool // the response is empty, so one batch may exceed maxBytes

	size       int64 // of the current batch
	batches    int
	unfinished bool // another pass would get further
	err        error
}

func (v *logView) Next(offset int64) (sharepartition.LogBatch, bool) {
	if start := int64(v.log.StartOffset()); offset < start {
		return sharepartition.LogBatch{First: offset, Last: start - 1, Skip: true}, true
	}
	if v.batches++; v.batches > batchesPerPass {
		v.unfinished = true
		return sharepartition.LogBatch{}, false
	}
	var header record.Entry
	if header, v.size, v.err = v.cursor.Seek(storage.Offset(offset)); header == nil {
		if _, moved := errors.AsType[*storage.OutOfRangeError](v.err); moved { // by retention, or by truncation after a leader change
			v.unfinished, v.err = true, nil
		}
		return sharepartition.LogBatch{}, false
	}
	if header.Magic() < 2 { // a compressed message set names only its last offset
		return sharepartition.LogBatch{First: offset, Last: int64(header.LastOffset())}, true
	}
	b := header.Batch()
	skip := b.IsControl() || b.Count() == 0
	if !skip && v.readCommitted && b.IsTransactional() {
		var aborted []storage.AbortedTransaction
		aborted, v.err = v.log.AbortedTransactions(b.BaseOffset(), b.LastOffset()+1)
		skip = slices.ContainsFunc(aborted, func(t storage.AbortedTransaction) bool { return t.ProducerID == b.ProducerID() })
	}
	return sharepartition.LogBatch{First: int64(b.BaseOffset()), Last: int64(b.LastOffset()), Skip: skip}, v.err == nil
}

func (v *logView) Take() bool {
	if !v.first && v.cursor.Size+v.size > v.maxBytes {
		return false
	}
	v.first = false
	v.cursor.Take()
	return true
}

// visibleEnd is the first offset that a group may not read.
func visibleEnd(r *replica.Partition, c groupConfig) storage.Offset {
	if c.readCommitted {
		return r.LastStableOffset()
	}
	return r.HighWatermark()
}

// firstOffset applies share.auto.offset.reset.
func firstOffset(r *replica.Partition, reset string) (int64, error) {
	log := r.Log()
	back, past := lookBack(reset)
	since := time.Now().Add(-back).UnixMilli()
	if past && since <= 0 {
		return int64(log.StartOffset()), nil
	}
	if !r.HighWatermarkCurrent() {
		return 0, kerr.OffsetNotAvailable
	}
	end := r.HighWatermark()
	if past {
		if found, err := log.OffsetForTime(since); err != nil || found.Offset >= 0 {
			return int64(min(found.Offset, end)), err
		}
	}
	return int64(end), nil
}
