package api

import (
	"cmp"
	"errors"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// Here a fetch is put to a replica, and the replica's errors become codes.

// readerOf returns what a request asks of all its partitions.
func (h *Data) readerOf(head *fetchRequest) replica.Reader {
	reader := replica.Reader{
		Request: head.request, Received: head.received,
		AnyReplica: head.anyReplica, Committed: head.committed, RemoteBytesMax: remotelog.ReadMax,
	}
	switch {
	case head.fromFollower():
		reader.Kind = replica.FollowerReader
		reader.BrokerID, reader.BrokerEpoch = head.replica, head.brokerEpoch
		if head.minBytes > 1 {
			reader.Linger = time.Duration(head.maxWaitMs) * time.Millisecond
		}
	case head.replica == consumerReplica:
		reader.Kind = replica.ConsumerReader
		reader.Rack, reader.RackAware, reader.OutOfService = head.rack, h.rackAware, head.outOfService
		reader.EmptyBatches = emptyBatchesFor(head.request.Version)
	case head.replica == debuggingReplica:
		reader.Kind = replica.RepairReader
	default:
		reader.Kind = replica.ToolReader
	}
	return reader
}

// emptyBatchesFor returns which empty batches a consumer gets. From v12 on, all consumers read past them. KafkaJS (v11) and
// kafka-go (v10) do not, and kafka-go panics on two in a row. If the log ends in empty batches, v11 gets the last one, which
// librdkafka needs to see the end of the partition. That one would send kafka-go back to offset 1.
func emptyBatchesFor(version int16) replica.EmptyBatches {
	switch {
	case version >= fetchEmptyAnyMin:
		return replica.AnyEmptyBatch
	case version >= fetchEmptyTailMin:
		return replica.LastEmptyBatch
	}
	return replica.NoEmptyBatch
}

// outOfService reports whether this broker's followers may get no further records. Their consumers must return to the leaders.
func (h *Data) outOfService() bool {
	return h.Image().IsUnfit(h.ID) || (h.Outdated != nil && h.Outdated()) || (h.CutOff != nil && h.CutOff())
}

// readPartition reads at most limit bytes of a partition. If first is set, it returns at least one batch, however large.
func (h *Data) readPartition(head *fetchRequest, img *metadata.Image, part *fetchPart, limit int64, first bool) fetched {
	p := h.partition(head, part.key)
	if p == nil {
		return fetchFailed(h.noReplicaCode(head, part.key))
	}
	ask := &part.ask
	r, err := p.Read(&head.reader, replica.Fetch{
		Offset: replica.Offset(ask.offset), LeaderEpoch: replica.Epoch(ask.leaderEpoch), LastEpoch: replica.Epoch(ask.lastEpoch),
		MaxBytes: limit, MinOneBatch: first, Image: img, LogStart: replica.Offset(ask.logStart), Recorded: &part.recorded,
	})
	if err != nil {
		refusal := fetchFailed(h.readFailed(head, part, p, err))
		refusal.Leader = r.Leader
		return refusal
	}
	return fetched{Fetched: r, lists: head.committed}
}

// readFailed returns the code for an error of Read. If that code blames this broker, it sees to it that the fault is reported.
func (h *Data) readFailed(head *fetchRequest, part *fetchPart, p *replica.Partition, err error) int16 {
	switch {
	case errors.Is(err, replica.ErrGone):
		return h.noReplicaCode(head, part.key)
	case errors.Is(err, replica.ErrBatchLost):
		return codeCorruptMessage
	}
	code := readErrorCode(err)
	if unreported, ok := errors.AsType[*replica.ReadError](err); ok && (code == codeUnknownServerError || code == codeKafkaStorageError) {
		unreported.Log.RequestScrub()
		h.Log.Error("a fetch failed", "partition", p.TopicPartition().String(), "offset", part.ask.offset, "error", unreported.Err)
	}
	return code
}

// noReplicaCode tells a replica that is on another broker from a deleted topic. A replica is removed before clients see the image
// that removes it, so only the newest image has the cause.
func (h *Data) noReplicaCode(head *fetchRequest, key partitionKey) int16 {
	return cmp.Or(head.known(h.NewestImage(), key), codeNotLeaderOrFollower)
}

// readErrorCode is the code for an error in reading a log. Malformed bytes are a fault of this broker's files, so the client is to retry.
func readErrorCode(err error) int16 {
	if code := ErrorCode(err); code != codeCorruptMessage {
		return code
	}
	return codeKafkaStorageError
}
