package api

import (
	"cmp"
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeShareGroupOffsets, versions 0-1: v1 adds the lag. Null topics are all for which the group has state.
func (h *Shares) handleDescribeOffsets(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeShareGroupOffsetsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeShareGroupOffsetsResponse)
	for _, g := range r.Groups {
		out := kmsg.DescribeShareGroupOffsetsResponseGroup{GroupID: g.GroupID}
		err := h.admit(req, acl.Describe, &g.GroupID)
		if err == nil && g.Topics == nil {
			g.Topics, err = h.visibleTopics(req, g.GroupID)
		}
		out.ErrorCode, out.ErrorMessage = shareError(err)
		if err == nil {
			out.Topics = h.describeOffsets(ctx, req, g)
		}
		resp.Groups = append(resp.Groups, out)
	}
	return wire.Reply(resp)
}

// visibleTopics lists the partitions of a group that the client may describe.
func (h *Shares) visibleTopics(req *wire.Request, name string) (topics []kmsg.DescribeShareGroupOffsetsRequestGroupTopic, err error) {
	partitions, code := h.Groups.Partitions(name)
	if code != nil {
		return nil, code
	}
	img := h.Image()
	for _, p := range partitions {
		if t := img.TopicByID(p.TopicID); t != nil {
			if len(topics) == 0 || topics[len(topics)-1].Topic != t.Name {
				topics = append(topics, kmsg.DescribeShareGroupOffsetsRequestGroupTopic{Topic: t.Name})
			}
			last := &topics[len(topics)-1]
			last.Partitions = append(last.Partitions, p.Partition)
		}
	}
	return slices.DeleteFunc(topics, func(t kmsg.DescribeShareGroupOffsetsRequestGroupTopic) bool {
		return !req.Allowed(acl.Describe, acl.Topic, t.Topic)
	}), nil
}

type shareOffset = kmsg.DescribeShareGroupOffsetsResponseGroupTopicPartition

func (h *Shares) describeOffsets(
	ctx context.Context, req *wire.Request, g kmsg.DescribeShareGroupOffsetsRequestGroup,
) (topics []kmsg.DescribeShareGroupOffsetsResponseGroupTopic) {
	var asked []group.SharePartition
	var answers []*shareOffset
	for _, rt := range g.Topics {
		t, err := h.topic(req, acl.Describe, rt.Topic)
		out := kmsg.DescribeShareGroupOffsetsResponseGroupTopic{
			Topic: rt.Topic, TopicID: t.ID, Partitions: make([]shareOffset, len(rt.Partitions)),
		}
		for i, partition := range rt.Partitions {
			p := &out.Partitions[i]
			p.Partition = partition
			p.StartOffset = share.Unset
			p.Lag = share.Unset
			if err == kerr.TopicAuthorizationFailed {
				p.ErrorCode, p.ErrorMessage = shareError(err)
			} else if partition >= 0 && int(partition) < len(t.Partitions) {
				asked, answers = append(asked, group.SharePartition{TopicID: t.ID, Partition: partition}), append(answers, p)
			}
		}
		topics = append(topics, out)
	}
	req.Waits()
	progress := h.Groups.Summaries(ctx, g.GroupID, asked)
	if req.Version == 0 { // v0 has no lag, so it need not wait for the partitions' leaders
		asked = nil
	}
	ends := h.Groups.HighWatermarks(ctx, asked) // after the summaries, so that no start offset is ahead of its high watermark
	for i, p := range answers {
		s := progress[i]
		p.ErrorCode, p.ErrorMessage = s.Code, s.Message
		if s.Code != 0 {
			continue
		}
		p.StartOffset, p.LeaderEpoch = s.StartOffset, s.LeaderEpoch
		if req.Version == 0 || s.StartOffset == share.Unset || s.Complete == share.Unset {
			continue
		}
		if end, ok := ends[asked[i]]; ok {
			p.Lag = end - s.StartOffset - int64(s.Complete)
		} else {
			p.ErrorCode, p.ErrorMessage = shareError(kerr.LeaderNotAvailable)
		}
	}
	return topics
}

// topic returns a topic on which the client may do op. With an error it returns one without id and partitions.
func (h *Shares) topic(req *wire.Request, op acl.Operation, name string) (*metadata.Topic, error) {
	if !req.Allowed(op, acl.Topic, name) {
		return &metadata.Topic{}, kerr.TopicAuthorizationFailed
	}
	if t := h.Image().Topic(name); t != nil {
		return t, nil
	}
	return &metadata.Topic{}, kerr.UnknownTopicOrPartition
}

// AlterShareGroupOffsets, version 0. The group must be empty; a missing one is created.
func (h *Shares) handleAlterOffsets(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.AlterShareGroupOffsetsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.AlterShareGroupOffsetsResponse)
	if resp.ErrorCode, resp.ErrorMessage = shareError(h.admit(req, acl.Read, &r.GroupID)); resp.ErrorCode != 0 {
		return wire.Reply(resp)
	}
	offsets := map[group.SharePartition]int64{}
	for _, rt := range r.Topics {
		t, err := h.topic(req, acl.Read, rt.Topic)
		out := kmsg.AlterShareGroupOffsetsResponseTopic{Topic: rt.Topic, TopicID: t.ID}
		for _, rp := range rt.Partitions {
			p := kmsg.AlterShareGroupOffsetsResponseTopicPartition{Partition: rp.Partition}
			if rp.Partition >= 0 && int(rp.Partition) < len(t.Partitions) {
				offsets[group.SharePartition{TopicID: t.ID, Partition: rp.Partition}] = rp.StartOffset
			} else {
				p.ErrorCode, p.ErrorMessage = shareError(cmp.Or[error](err, kerr.UnknownTopicOrPartition))
			}
			out.Partitions = append(out.Partitions, p)
		}
		resp.Topics = append(resp.Topics, out)
	}
	req.Waits()
	results, refused := h.Groups.AlterOffsets(ctx, r.GroupID, offsets)
	if refused.Code != 0 {
		resp.ErrorCode = refused.Code
		resp.ErrorMessage = refused.Message
		resp.Topics = nil
	}
	for _, t := range resp.Topics {
		for i := range t.Partitions {
			p := &t.Partitions[i]
			if result, ok := results[group.SharePartition{TopicID: t.TopicID, Partition: p.Partition}]; ok {
				p.ErrorCode, p.ErrorMessage = result.Code, result.Message
			}
		}
	}
	return wire.Reply(resp)
}

// DeleteShareGroupOffsets, version 0. The group must be empty.
func (h *Shares) handleDeleteOffsets(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.DeleteShareGroupOffsetsRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DeleteShareGroupOffsetsResponse)
	if resp.ErrorCode, resp.ErrorMessage = shareError(h.admit(req, acl.Delete, &r.GroupID)); resp.ErrorCode != 0 {
		return wire.Reply(resp)
	}
	topics := map[string]bool{}
	for _, rt := range r.Topics {
		t, err := h.topic(req, acl.Read, rt.Topic)
		out := kmsg.DeleteShareGroupOffsetsResponseTopic{Topic: rt.Topic, TopicID: t.ID}
		out.ErrorCode, out.ErrorMessage = shareError(err)
		topics[rt.Topic], resp.Topics = err == nil, append(resp.Topics, out)
	}
	req.Waits()
	results, refused := h.Groups.DeleteOffsets(ctx, r.GroupID, topics)
	if refused.Code != 0 {
		resp.ErrorCode = refused.Code
		resp.ErrorMessage = refused.Message
		resp.Topics = nil
	}
	for i := range resp.Topics {
		t := &resp.Topics[i]
		if result, ok := results[t.TopicID]; ok {
			t.ErrorCode, t.ErrorMessage = result.Code, result.Message
		} else if t.ErrorCode == 0 {
			t.ErrorCode, t.ErrorMessage = codeUnknownTopicOrPartition, new("There is no offset information to delete.")
		}
	}
	return wire.Reply(resp)
}
