package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// OffsetFetch, versions 1-10. Package group describes the behaviour.
func (h *Groups) handleOffsetFetch(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.OffsetFetchRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.OffsetFetchResponse)
	var size responseSize
	if r.Version >= 8 {
		for i := range r.Groups {
			resp.Groups = append(resp.Groups, h.fetchOffsets(req, &r, &r.Groups[i]))
			if err := size.add(req, &resp.Groups[i]); err != nil {
				return wire.Close(err)
			}
		}
		return wire.Reply(resp)
	}
	one := kmsg.NewOffsetFetchRequestGroup()
	one.Group = r.Group
	if r.Topics != nil || r.Version < 2 { // null is all, from v2 on
		one.Topics = make([]kmsg.OffsetFetchRequestGroupTopic, 0, len(r.Topics))
	}
	for _, t := range r.Topics {
		gt := kmsg.NewOffsetFetchRequestGroupTopic()
		gt.Topic, gt.Partitions = t.Topic, t.Partitions
		one.Topics = append(one.Topics, gt)
	}
	g := h.fetchOffsets(req, &r, &one)
	if err := size.add(req, &g); err != nil {
		return wire.Close(err)
	}
	resp.ErrorCode = g.ErrorCode
	if g.ErrorCode != 0 && r.Version < 2 { // v1 has no top-level error code
		g = refuseOffsets(&one, g.ErrorCode)
	}
	for _, t := range g.Topics {
		rt := kmsg.NewOffsetFetchResponseTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rp := kmsg.NewOffsetFetchResponseTopicPartition()
			rp.Partition = p.Partition
			rp.Offset = p.Offset
			rp.LeaderEpoch = p.LeaderEpoch
			rp.Metadata = p.Metadata
			rp.ErrorCode = p.ErrorCode
			rt.Partitions = append(rt.Partitions, rp)
		}
		resp.Topics = append(resp.Topics, rt)
	}
	return wire.Reply(resp)
}

// fetchOffsets answers for one group of a request.
func (h *Groups) fetchOffsets(
	req *wire.Request, r *kmsg.OffsetFetchRequest, g *kmsg.OffsetFetchRequestGroup,
) kmsg.OffsetFetchResponseGroup {
	if !req.Allowed(acl.Describe, acl.Group, g.Group) {
		return kmsg.OffsetFetchResponseGroup{Group: g.Group, ErrorCode: codeGroupAuthorization}
	}
	answer, code := h.Coordinator.OffsetFetch(g, r.Version, r.RequireStable)
	if code != nil {
		answer = kmsg.NewOffsetFetchResponseGroup()
		answer.Group, answer.ErrorCode = g.Group, code.Code
	}
	img, topics := h.Image(), answer.Topics
	answer.Topics = topics[:0]
	var refused []kmsg.OffsetFetchResponseGroupTopic // Kafka puts them last
	for _, t := range topics {
		if code := topicDenial(req, img, acl.Describe, r.Version >= 10, t.Topic, t.TopicID); code != codeNone {
			if g.Topics == nil { // all topics: the client did not name this one
				continue
			}
			for i, p := range t.Partitions {
				t.Partitions[i] = noCommittedOffset(p.Partition, code)
			}
		}
		if slices.ContainsFunc(t.Partitions, hasTopicError) {
			refused = append(refused, t)
		} else {
			answer.Topics = append(answer.Topics, t)
		}
	}
	answer.Topics = append(answer.Topics, refused...)
	return answer
}

func hasTopicError(p kmsg.OffsetFetchResponseGroupTopicPartition) bool {
	return p.ErrorCode == codeUnknownTopicID || p.ErrorCode == codeTopicAuthorization
}

// refuseOffsets returns an error code for every requested partition.
func refuseOffsets(g *kmsg.OffsetFetchRequestGroup, code int16) kmsg.OffsetFetchResponseGroup {
	var answer kmsg.OffsetFetchResponseGroup
	for _, t := range g.Topics {
		rt := kmsg.NewOffsetFetchResponseGroupTopic()
		rt.Topic = t.Topic
		for _, p := range t.Partitions {
			rt.Partitions = append(rt.Partitions, noCommittedOffset(p, code))
		}
		answer.Topics = append(answer.Topics, rt)
	}
	return answer
}

func noCommittedOffset(partition int32, code int16) kmsg.OffsetFetchResponseGroupTopicPartition {
	return kmsg.OffsetFetchResponseGroupTopicPartition{
		Partition: partition, Offset: -1, LeaderEpoch: -1, Metadata: new(""), ErrorCode: code,
	}
}
