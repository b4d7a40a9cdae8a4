package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// ConsumerGroupDescribe, versions 0-1. Package group describes the behaviour.
func (h *Groups) handleConsumerGroupDescribe(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ConsumerGroupDescribeRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ConsumerGroupDescribeResponse)
	var size responseSize
	for _, name := range r.Groups {
		g, code := kmsg.NewConsumerGroupDescribeResponseGroup(), kerr.UnsupportedVersion
		switch {
		case !h.consumerProtocol():
		case !req.Allowed(acl.Describe, acl.Group, name):
			code = kerr.GroupAuthorizationFailed
		default:
			g, code = h.Coordinator.ConsumerGroupDescribe(name)
		}
		if code != nil {
			g = kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = name, code.Code
		}
		if !mayDescribeAll(req, assignedTopics(&g)) {
			g = kmsg.NewConsumerGroupDescribeResponseGroup()
			g.Group, g.ErrorCode = name, codeTopicAuthorization
			g.ErrorMessage = new("The group has described topic(s) that the client is not authorized to describe.")
		}
		if r.IncludeAuthorizedOperations && g.ErrorCode == 0 {
			g.AuthorizedOperations = req.Session().Operations(acl.Group, name)
		}
		if err := size.add(req, &g); err != nil {
			return wire.Close(err)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return wire.Reply(resp)
}

func assignedTopics(g *kmsg.ConsumerGroupDescribeResponseGroup) (topics []string) {
	for _, m := range g.Members {
		for _, t := range slices.Concat(m.Assignment.TopicPartitions, m.TargetAssignment.TopicPartitions) {
			topics = append(topics, t.Topic)
		}
	}
	return topics
}
