package replica

import (
	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/metadata"
)

// forConsumer reads committed records, or sends the consumer to the replica that it should read from. keeps I28
func (read *partitionRead) forConsumer() (Fetched, error) {
	reader, p := read.reader, read.partition
	leads := read.leader == p.nodeID
	switch {
	case p.Restoring():
		return Fetched{}, kerr.NotLeaderForPartition
	case read.MaxBytes < 0: // begin refuses it, as any other replica would
	case !leads && !reader.RackAware && read.Offset > p.HighWatermark():
		// The consumer takes this follower for the leader, and would reset its position on OFFSET_OUT_OF_RANGE.
		return Fetched{}, kerr.NotLeaderForPartition
	case read.Offset >= p.HighWatermark() && p.MayBeReplaced():
		// The consumer may have read further at this leader's successor, and would reset its position likewise.
		return Fetched{Leader: p.KnownLeader()}, kerr.NotLeaderForPartition
	}
	r, err := read.begin()
	if err != nil || r.Diverges {
		return r, err
	}
	if reader.RackAware && reader.Rack != "" {
		r.ReadFrom, r.Redirects = p.replicaInRack(read.Image, reader.Rack, read.Offset)
		if r.Redirects {
			return r, nil
		}
	}
	read.options.Limit, read.options.Queued = reader.visibleEnd(&r), true
	r, err = read.addBatches(r)
	if r.AtEnd != nil && !leads && reader.OutOfService {
		return Fetched{}, kerr.NotLeaderForPartition
	}
	return r, err
}

// replicaInRack returns the in-sync follower in a consumer's rack with the longest log, unless the leader is in that rack (KIP-392).
func (p *Partition) replicaInRack(img *metadata.Image, rack string, offset Offset) (id int32, found bool) {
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
