package api

import (
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// The parts of Fetch that concern followers.

func (head *fetchRequest) fromFollower() bool { return head.replica >= 0 }

func (head *fetchRequest) check(p *replica.Partition, epoch replica.Epoch) error {
	switch {
	case head.anyReplica:
		return p.CheckReplica(epoch)
	case head.fromFollower():
		return p.CheckLeaderForFollower(epoch)
	}
	return p.CheckLeader(epoch)
}

func (head *fetchRequest) watch(p *replica.Partition, part *fetchPart, w *replica.Waiter) {
	if head.fromFollower() {
		p.WatchAppends(w)
	}
	if !head.fromFollower() || part.ask.highWatermark != math.MaxInt64 {
		p.Watch(w)
	}
}

// hasNews reports whether a follower waits for a high watermark or a log start offset that it lacks.
func (p *fetchPart) hasNews() bool {
	r := &p.result
	return min(r.highWatermark, p.ask.offset) > p.ask.highWatermark || (p.cached != nil && r.logStart > p.ask.logStart)
}

// readForFollower notes the follower's progress, and reads up to the end of the log.
func (h *Data) readForFollower(read *partitionRead) fetched {
	r, final := read.begin()
	if final {
		return r
	}
	head, p := read.head, read.partition
	read.options.TrustWritten = true // a follower checks each CRC itself
	if code := head.recordFollower(p, read.log, read.epoch, read.part); code != codeNone {
		return fetchFailed(code)
	}
	r.highWatermark = int64(p.HighWatermark()) // this fetch may have raised it
	if read.offset() < read.options.Limit && p.Throttled(head.replica) {
		return r
	}
	return h.readBatches(read, r)
}

// recordFollower tells the leader, once for each request, how far a follower's log matches its own in epoch.
func (head *fetchRequest) recordFollower(p *replica.Partition, log *storage.Log, epoch replica.Epoch, part *fetchPart) int16 {
	if part.recorded {
		return codeNone
	}
	part.recorded = true
	offset := replica.Offset(part.ask.offset)
	switch assigned := slices.Contains(p.Metadata().Replicas, head.replica); {
	case !assigned && part.ask.leaderEpoch >= 0:
		return kerr.UnknownLeaderEpoch.Code
	case !assigned:
		return codeNotLeaderOrFollower
	case offset < log.StartOffset() || offset > log.EndOffset():
		return codeOffsetOutOfRange
	case offset < log.LocalStartOffset():
		return kerr.OffsetMovedToTieredStorage.Code
	}
	var linger time.Duration
	if head.minBytes > 1 {
		linger = time.Duration(head.maxWaitMs) * time.Millisecond
	}
	code, _ := errorCode(p.RecordFetch(replica.FollowerFetch{
		BrokerID: head.replica, BrokerEpoch: head.brokerEpoch, LeaderEpoch: epoch,
		Offset: offset, LogStart: replica.Offset(part.ask.logStart), Time: head.received, Linger: linger,
	}))
	return code
}

func (h *Data) countReplication(s *fetchState) {
	for i := range s.parts {
		if part := &s.parts[i]; part.result.data.Size > 0 {
			if p := h.partition(&s.head, part.key); p != nil {
				p.SentToFollower(s.head.replica, replica.Offset(part.ask.offset), part.result.data.Size)
			}
		}
	}
}
