package api

import (
	"cmp"
	"errors"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// A partitionRead is one attempt to read one partition of a fetch.
type partitionRead struct {
	head      *fetchRequest
	part      *fetchPart
	partition *replica.Partition
	log       *storage.Log
	options   storage.ReadOptions // begin sets Limit to the end of the log, and a client that sees less lowers it

	// These are from before the leader was checked.
	changes uint32
	leader  int32
	epoch   replica.Epoch
}

// readPartition reads at most limit bytes of a partition. If first is set, it returns at least one batch, however large.
func (h *Data) readPartition(head *fetchRequest, img *metadata.Image, part *fetchPart, limit int64, first bool) fetched {
	p := h.partition(head, part.key)
	if p == nil || p.Gone() {
		return fetchFailed(h.noReplicaCode(head, part.key))
	}
	read := partitionRead{head: head, part: part, partition: p, changes: p.Changes()}
	read.leader, read.epoch = p.Leader()
	if err := head.check(p, replica.Epoch(part.ask.leaderEpoch)); err != nil {
		return read.failedWithLeader(ErrorCode(err))
	}
	if read.log = p.Log(); read.log == nil {
		return fetchFailed(codeKafkaStorageError)
	}
	// A partition without other replicas could do nothing about a fault but report it.
	read.options = storage.ReadOptions{MaxBytes: limit, MinOneBatch: first, TrustWritten: len(p.Metadata().Replicas) == 1}
	switch {
	case head.fromFollower():
		return h.readForFollower(&read)
	case head.replica == consumerReplica:
		return h.readForConsumer(&read, img)
	}
	return h.readForTool(&read)
}

// noReplicaCode tells a replica that is on another broker from a deleted topic. A replica is removed before clients see the image
// that removes it, so only the newest image has the cause.
func (h *Data) noReplicaCode(head *fetchRequest, key partitionKey) int16 {
	return cmp.Or(head.known(h.NewestImage(), key), codeNotLeaderOrFollower)
}

// readForTool serves a negative replica id other than the consumer's. Repairs use debuggingReplica, which sees the whole log.
func (h *Data) readForTool(read *partitionRead) fetched {
	r, final := read.begin()
	if final {
		return r
	}
	if read.head.replica != debuggingReplica {
		read.options.Limit = read.head.visibleEnd(&r)
	}
	return h.readBatches(read, r)
}

func (read *partitionRead) offset() replica.Offset { return replica.Offset(read.part.ask.offset) }

func (read *partitionRead) failedWithLeader(code int16) fetched {
	r := fetchFailed(code)
	r.metadata = knownLeader(read.partition)
	return r
}

// begin returns a result that has the partition's offsets. It is final if the request is invalid, or the client's log diverges.
func (read *partitionRead) begin() (r fetched, final bool) {
	if read.options.MaxBytes < 0 {
		return fetchFailed(codeUnknownServerError), true // Kafka has no better code for it
	}
	highWatermark := read.partition.HighWatermark()
	r = fetched{highWatermark: int64(highWatermark), logStart: int64(read.log.StartOffset()), lists: read.head.committed}
	r.lastStable = int64(read.log.LastStableOffset(highWatermark))
	read.options.Limit = read.log.EndOffset()
	ask := &read.part.ask
	if ask.lastEpoch < 0 {
		return r, false
	}
	epoch, end := read.log.EndOffsetForEpoch(replica.Epoch(ask.lastEpoch))
	if epoch < 0 || end < 0 || ask.offset < r.logStart {
		return fetchFailed(codeOffsetOutOfRange), true
	}
	if int32(epoch) < ask.lastEpoch || int64(end) < ask.offset {
		r.diverges, r.divergeEpoch, r.divergeEnd = true, int32(epoch), int64(end)
	}
	return r, r.diverges
}

// readBatches adds the batches below the read's limit to the result of begin.
func (h *Data) readBatches(read *partitionRead, r fetched) fetched {
	head, log, offset, o := read.head, read.log, read.offset(), read.options
	if offset >= o.Limit && offset <= log.EndOffset() && int64(offset) >= r.logStart {
		r.atEnd, r.changes = read.partition, read.changes
		return r
	}
	if log.LeftRemote() && log.StartOffset() <= offset && offset < log.FirstBaseOffset() { // until a backfill, or a new log start offset
		return fetchFailed(codeNotLeaderOrFollower)
	}
	if head.depth == positionsOnly {
		r.log, r.limit = log, o.Limit
		return r
	}
	onlyRemote := log.Tiered() && offset < log.FirstBaseOffset()
	if onlyRemote || log.Config().Filter != nil {
		o.Reserve = head.reserveRecords
		if o.Reserve(min(o.MaxBytes, remotelog.ReadMax)) != nil {
			return r // the next fetch asks again
		}
	}
	if onlyRemote {
		boundRemoteRead(head, log, &o)
	}
	data, err := head.readRecords(log, offset, o)
	if err != nil {
		return h.readFailed(read, r, err)
	}
	if data.Exhausted && head.request.Version < fetchEmptyTailMin {
		data.Release()
		r.endAt(int64(offset), int64(o.Limit))
		return r
	}
	r.data = data.Data
	for _, region := range data.Regions {
		head.heapBytes += region.HeapBytes()
	}
	r.remote = data.Remote()
	r.exhausted = data.Exhausted
	if leftOut := data.Size == 0 && !o.MinOneBatch; !r.exhausted && (data.Size > 0 || leftOut) {
		r.log, r.limit = log, o.Limit
	}
	if r.remote {
		head.remoteBytes += data.Size
	}
	if head.committed && data.Size > 0 {
		r.aborted, err = data.Aborted(log, offset)
		if err != nil {
			data.Release()
			return fetchFailed(readErrorCode(err))
		}
	}
	return r
}

// readFailed returns the result of a read that ended with err. That is r, without records, if the next fetch only has to ask again.
func (h *Data) readFailed(read *partitionRead, r fetched, err error) fetched {
	if errors.Is(err, memory.ErrBusy) {
		return r
	}
	if errors.As(err, new(*storage.RemoteError)) { // package tiered logs the cause
		r.remote = true
		if errors.Is(err, storage.ErrRemotePending) {
			return r
		}
		return fetchFailed(codeKafkaStorageError)
	}
	p, log := read.partition, read.log
	code := readErrorCode(err)
	if p.Gone() {
		code = h.noReplicaCode(read.head, read.part.key)
	}
	if errors.As(err, new(*storage.CorruptError)) && !log.Whole() { // the log has reported it
		if read.head.replica == debuggingReplica && !errors.Is(err, syscall.EIO) {
			code = codeCorruptMessage // tells a repair that this replica lacks the batch
		}
	} else if code == codeUnknownServerError || code == codeKafkaStorageError {
		log.RequestScrub()
		h.Log.Error("a fetch failed", "partition", p.TopicPartition().String(), "offset", read.offset(), "error", err)
	}
	return fetchFailed(code)
}

// reserveRecords waits until the response may have more records in memory.
func (head *fetchRequest) reserveRecords(bytes int64) error {
	return head.request.ReserveAbout(head.heapBytes + bytes)
}

// readErrorCode is the code for an error in reading a log. Malformed bytes are a fault of this broker's files, so the client is to retry.
func readErrorCode(err error) int16 {
	if code := ErrorCode(err); code != codeCorruptMessage {
		return code
	}
	return codeKafkaStorageError
}

// readRecords returns batches unchanged to followers and to consumers from v12 on, which all read past empty batches.
// KafkaJS (v11) and kafka-go (v10) do not, so older consumers get none. If the log ends in empty batches, v11 gets the last one,
// which librdkafka needs to see the end of the partition. That one would send kafka-go back to offset 1.
func (head *fetchRequest) readRecords(log *storage.Log, offset storage.Offset, o storage.ReadOptions) (storage.Records, error) {
	if head.replica == consumerReplica && head.request.Version < fetchEmptyAnyMin {
		o.NoEmptyBatch = head.request.Version < fetchEmptyTailMin // kafka-go panics on two in a row, wherever they come from
		return storage.ReadRecords(log, offset, o)
	}
	data, err := log.Read(offset, o)
	return storage.Records{Data: data}, err
}

// endAt tells a consumer at offset that it has read all there is, because no record lies between offset and end.
// kafka-go takes a response without batches for a broken connection, unless the high watermark is its own offset.
func (r *fetched) endAt(offset, end int64) {
	if r.highWatermark == end {
		r.highWatermark = offset
	}
	r.lastStable = min(r.lastStable, offset)
}

// boundRemoteRead limits the memory that a response holds, and waits for remote storage only while it has no records.
func boundRemoteRead(head *fetchRequest, log *storage.Log, o *storage.ReadOptions) {
	o.MaxBytes, o.RemoteDeadline = min(o.MaxBytes, remotelog.ReadMax-head.remoteBytes), head.received
	if o.MinOneBatch {
		head.request.Waits()
		left := time.Duration(log.Config().RemoteFetchMs)*time.Millisecond - time.Since(head.received)
		o.RemoteDeadline = time.Now().Add(head.request.Poll(left))
	}
}
