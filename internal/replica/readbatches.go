package replica

import (
	"errors"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/storage"
)

// ErrBatchLost tells a repair that this replica lacks the batch.
var ErrBatchLost = errors.New("the replica's copy of the batch is damaged")

// A ReadError is an error of a log's read that nobody has reported yet.
type ReadError struct {
	Log *storage.Log
	Err error
}

func (e *ReadError) Error() string { return e.Err.Error() }
func (e *ReadError) Unwrap() error { return e.Err }

// addBatches adds the batches below the read's limit to the result of begin.
func (read *partitionRead) addBatches(r Fetched) (Fetched, error) {
	reader, log, offset, o := read.reader, read.log, read.Offset, &read.options
	if offset >= o.Limit && offset <= log.EndOffset() && offset >= r.LogStart {
		r.AtEnd, r.Changes = read.partition, read.changes
		return r, nil
	}
	if log.LeftRemote() && log.StartOffset() <= offset && offset < log.FirstBaseOffset() { // until a backfill, or a new log start offset
		return Fetched{}, kerr.NotLeaderForPartition
	}
	if reader.depth == PositionsOnly {
		r.Log, r.Limit = log, o.Limit
		return r, nil
	}
	onlyRemote := log.Tiered() && offset < log.FirstBaseOffset()
	if onlyRemote || log.Config().Filter != nil {
		o.Reserve = reader.reserve
		if o.Reserve(min(o.MaxBytes, reader.RemoteBytesMax)) != nil {
			return r, nil // the next fetch asks again
		}
	}
	if onlyRemote {
		read.boundRemote()
	}
	data, err := read.records()
	if err != nil {
		return read.failed(r, err)
	}
	if data.Exhausted && reader.EmptyBatches == NoEmptyBatch {
		data.Release()
		r.endAt(offset, o.Limit)
		return r, nil
	}
	r.Data, r.Remote, r.Exhausted = data.Data, data.Remote(), data.Exhausted
	for _, region := range data.Regions {
		reader.heapBytes += region.HeapBytes()
	}
	if r.Remote {
		reader.remoteBytes += data.Size
	}
	if leftOut := data.Size == 0 && !o.MinOneBatch; !r.Exhausted && (data.Size > 0 || leftOut) {
		r.Log, r.Limit = log, o.Limit
	}
	if reader.Committed && data.Size > 0 {
		r.Aborted, err = data.Aborted(log, offset)
		if err != nil {
			data.Release()
			return Fetched{}, err
		}
	}
	return r, nil
}

// boundRemote limits the memory that a response holds, and waits for remote storage only while it has no records.
func (read *partitionRead) boundRemote() {
	reader, o := read.reader, &read.options
	o.MaxBytes, o.RemoteDeadline = min(o.MaxBytes, reader.RemoteBytesMax-reader.remoteBytes), reader.Received
	if o.MinOneBatch {
		reader.Request.Waits()
		left := time.Duration(read.log.Config().RemoteFetchMs)*time.Millisecond - time.Since(reader.Received)
		o.RemoteDeadline = time.Now().Add(reader.Request.Poll(left))
	}
}

// records reads from the log, and leaves out the empty batches that the reader cannot cope with.
func (read *partitionRead) records() (storage.Records, error) {
	if read.reader.EmptyBatches == AnyEmptyBatch {
		data, err := read.log.Read(read.Offset, read.options)
		return storage.Records{Data: data}, err
	}
	read.options.NoEmptyBatch = read.reader.EmptyBatches == NoEmptyBatch
	return storage.ReadRecords(read.log, read.Offset, read.options)
}

// failed returns the result of a read that ended with err. That is r, without records, if the next fetch only has to ask again.
func (read *partitionRead) failed(r Fetched, err error) (Fetched, error) {
	if errors.Is(err, memory.ErrBusy) {
		return r, nil
	}
	if errors.As(err, new(*storage.RemoteError)) { // package tiered logs the cause
		if errors.Is(err, storage.ErrRemotePending) {
			r.Remote = true
			return r, nil
		}
		return Fetched{}, kerr.KafkaStorageError
	}
	reported := errors.As(err, new(*storage.CorruptError)) && !read.log.Whole() // by the log itself
	switch {
	case reported && read.reader.Kind == RepairReader && !errors.Is(err, syscall.EIO):
		return Fetched{}, ErrBatchLost
	case read.partition.Gone():
		return Fetched{}, ErrGone
	case reported:
		return Fetched{}, err
	}
	return Fetched{}, &ReadError{read.log, err}
}

// endAt tells a consumer at offset that it has read all there is, because no record lies between offset and end.
// kafka-go takes a response without batches for a broken connection, unless the high watermark is its own offset.
func (r *Fetched) endAt(offset, end Offset) {
	if r.HighWatermark == end {
		r.HighWatermark = offset
	}
	r.LastStable = min(r.LastStable, offset)
}
