package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/wire"
)

// ShareAcknowledge, versions 1-2: v2 adds renewals. Package sharefetch describes the behaviour.
func (h *Shares) handleAcknowledge(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.ShareAcknowledgeRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	in := sharefetch.Request{Epoch: r.ShareSessionEpoch, Renew: r.IsRenewAck}
	for _, t := range r.Topics {
		for _, p := range t.Partitions {
			in.Partitions = append(in.Partitions, sharePartitionRequest(t.TopicID, p.Partition, p.AcknowledgementBatches))
		}
	}
	result, err := h.serveMember(ctx, req, r.GroupID, r.MemberID, &in)
	resp := r.ResponseKind().(*kmsg.ShareAcknowledgeResponse)
	resp.ErrorCode, resp.ErrorMessage = shareError(err)
	resp.AcquisitionLockTimeoutMillis = int32(result.LockDuration.Milliseconds())
	leaders := shareLeaders{node: h.Node, conn: req.Conn}
	for _, t := range result.Topics {
		out := kmsg.ShareAcknowledgeResponseTopic{TopicID: t[0].TopicID}
		for _, p := range t {
			rp := kmsg.ShareAcknowledgeResponseTopicPartition{Partition: p.Partition}
			rp.ErrorCode, rp.ErrorMessage = shareError(p.AckErr)
			rp.CurrentLeader.LeaderID, rp.CurrentLeader.LeaderEpoch = leaders.hint(p.TopicIDPartition, rp.ErrorCode)
			out.Partitions = append(out.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, out)
	}
	resp.NodeEndpoints = leaders.endpoints
	return wire.Reply(resp)
}

type ackBatch = kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch

func sharePartitionRequest[B ackBatch | kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch](
	topic kmeta.UUID, partition int32, batches []B,
) sharefetch.PartitionRequest {
	p := sharefetch.PartitionRequest{TopicIDPartition: kmeta.TopicIDPartition{TopicID: topic, Partition: partition}}
	for _, batch := range batches {
		b := ackBatch(batch)
		p.Acks = append(p.Acks, sharepartition.Ack{First: b.FirstOffset, Last: b.LastOffset, Types: b.AcknowledgeTypes})
	}
	return p
}

// serveMember checks and executes a ShareFetch or a ShareAcknowledge.
func (h *Shares) serveMember(
	ctx context.Context, req *wire.Request, group, member *string, r *sharefetch.Request,
) (sharefetch.Response, error) {
	if err := h.admitMember(req, group, member); err != nil {
		return sharefetch.Response{}, err
	}
	switch f := r.Fetch; {
	case f == nil:
	case f.MaxRecords < 0:
		return sharefetch.Response{}, invalidShareRequest("MaxRecords must not be negative.")
	case f.AcquireMode != sharefetch.BatchOptimized && f.AcquireMode != sharefetch.RecordLimit:
		return sharefetch.Response{}, invalidShareRequest("ShareAcquireMode must be 0 or 1.")
	case r.Renew && (f.MaxWait != 0 || f.MinBytes != 0 || f.MaxBytes != 0 || f.MaxRecords != 0):
		return sharefetch.Response{}, invalidShareRequest("With IsRenewAck, MaxWaitMs, MinBytes, MaxBytes and MaxRecords must be 0.")
	}
	r.Group = *group
	r.Member = *member
	r.Waits = req.Waits
	r.MayRead = func(topic string) bool { return req.Allowed(acl.Read, acl.Topic, topic) }
	return h.Fetches.Handle(ctx, r)
}

// shareLeaders gathers the leaders of the partitions that a response refuses.
type shareLeaders struct {
	node      *Node
	conn      *wire.Conn
	endpoints []kmsg.ShareAcknowledgeResponseNodeEndpoint
}

// hint returns the other broker that a client should turn to after an error, or -1.
func (l *shareLeaders) hint(id kmeta.TopicIDPartition, code int16) (leader, epoch int32) {
	if code != codeNotLeaderOrFollower && code != codeFencedLeaderEpoch {
		return -1, -1
	}
	img := l.node.Image()
	t := img.TopicByID(id.TopicID)
	if t == nil {
		return -1, -1
	}
	p := t.Partitions[id.Partition]
	b := img.Broker(p.Leader)
	if b == nil || b.ID == l.node.ID {
		return -1, -1
	}
	v := l.node.view(img, l.conn)
	host, port, ok := v.address(b)
	if ok && !slices.ContainsFunc(l.endpoints, func(e kmsg.ShareAcknowledgeResponseNodeEndpoint) bool { return e.NodeID == b.ID }) {
		l.endpoints = append(l.endpoints, kmsg.ShareAcknowledgeResponseNodeEndpoint{NodeID: b.ID, Host: host, Port: port, Rack: b.Rack})
	}
	return b.ID, int32(p.LeaderEpoch)
}
