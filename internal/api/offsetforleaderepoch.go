package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// OffsetForLeaderEpoch, versions 2-4: the end offset of a leader epoch in this log, by which a client detects that records it has
// read were truncated. v3 adds the replica id, v4 is flexible.
func (h *Data) handleOffsetForLeaderEpoch(_ context.Context, req *wire.Request) wire.Response {
	var m kmsg.OffsetForLeaderEpochRequest
	if err := req.Decode(&m); err != nil {
		return wire.Close(err)
	}
	img := h.Image()
	resp := m.ResponseKind().(*kmsg.OffsetForLeaderEpochResponse)
	for i := range m.Topics {
		t := &m.Topics[i]
		rt := kmsg.NewOffsetForLeaderEpochResponseTopic()
		rt.Topic = t.Topic
		allowed := fromBroker(req) || req.Allowed(acl.Describe, acl.Topic, t.Topic)
		for j := range t.Partitions {
			p := &t.Partitions[j]
			rp := kmsg.NewOffsetForLeaderEpochResponseTopicPartition()
			rp.Partition = p.Partition
			rp.LeaderEpoch = -1
			rp.EndOffset = invalidOffset
			_, log, code := h.replicaOf(img, t.Topic, p.Partition, p.CurrentLeaderEpoch, (*replica.Partition).CheckCurrentLeader)
			if !allowed {
				rp.ErrorCode = codeTopicAuthorization
			} else if code != codeNone {
				rp.ErrorCode = code
			} else {
				epoch, end := log.EndOffsetForEpoch(replica.Epoch(p.LeaderEpoch))
				rp.LeaderEpoch, rp.EndOffset = int32(epoch), int64(end)
			}
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return wire.Reply(resp)
}
