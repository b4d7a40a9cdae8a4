package api

import (
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// The parts of Fetch that concern consumers.

// readForConsumer reads committed records, or sends the consumer to the replica that it should read from.
func (h *Data) readForConsumer(read *partitionRead, img *metadata.Image) fetched {
	head, p, offset, leads := read.head, read.partition, read.offset(), read.leader == h.ID
	switch {
	case p.Restoring():
		return fetchFailed(codeNotLeaderOrFollower)
	case read.options.MaxBytes < 0: // begin refuses it, as any other replica would
	case !leads && !h.rackAware && offset > p.HighWatermark():
		// The consumer takes this follower for the leader, and would reset its position on OFFSET_OUT_OF_RANGE.
		return fetchFailed(codeNotLeaderOrFollower)
	case offset >= p.HighWatermark() && p.MayBeReplaced():
		// The consumer may have read further at this leader's successor, and would reset its position likewise.
		return read.failedWithLeader(codeNotLeaderOrFollower)
	}
	r, final := read.begin()
	if final {
		return r
	}
	if h.rackAware && head.rack != "" {
		if r.readFrom, r.redirects = replicaInRack(img, p, head.rack, offset); r.redirects {
			return r
		}
	}
	read.options.Limit, read.options.Queued = head.visibleEnd(&r), true
	r = h.readBatches(read, r)
	if r.atEnd != nil && !leads && head.outOfService {
		return fetchFailed(codeNotLeaderOrFollower)
	}
	return r
}

// visibleEnd is the first offset that the request's isolation level hides.
func (head *fetchRequest) visibleEnd(r *fetched) replica.Offset {
	if head.committed {
		return replica.Offset(r.lastStable)
	}
	return replica.Offset(r.highWatermark)
}

// outOfService reports whether this broker's followers may get no further records. Their consumers must return to the leaders.
func (h *Data) outOfService() bool {
	return h.Image().IsUnfit(h.ID) || (h.Outdated != nil && h.Outdated()) || (h.CutOff != nil && h.CutOff())
}

// replicaInRack returns the in-sync follower in a consumer's rack with the longest log, unless the leader is in that rack (KIP-392).
func replicaInRack(img *metadata.Image, p *replica.Partition, rack string, offset replica.Offset) (id int32, found bool) {
	inRack := func(id int32) bool {
		b := img.Broker(id)
		return b != nil && b.Rack != nil && *b.Rack == rack
	}
	if leader, _ := p.Leader(); inRack(leader) {
		return -1, false
	}
	end := offset - 1
	for _, f := range p.Followers() {
		if f.InSync && f.LogStart <= offset && f.LogEnd > end && inRack(f.ID) && !img.IsUnfit(f.ID) {
			id = f.ID
			end = f.LogEnd
			found = true
		}
	}
	return id, found
}
