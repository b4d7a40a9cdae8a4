package api

import (
	"context"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// ShareGroupHeartbeat, version 1. Package group describes the behaviour.
func (h *Shares) handleHeartbeat(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ShareGroupHeartbeatRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	err := h.admitMember(req, &r.GroupID, &r.MemberID)
	if err == nil && !mayDescribeAll(req, r.SubscribedTopicNames) {
		err = kerr.TopicAuthorizationFailed
	}
	resp := &kmsg.ShareGroupHeartbeatResponse{}
	resp.ErrorCode, resp.ErrorMessage = shareError(err)
	if err == nil {
		resp = h.Groups.Heartbeat(groupClient(req), &r)
	}
	resp.Version = r.Version
	return wire.Reply(resp)
}

// ShareGroupDescribe, version 1.
func (h *Shares) handleDescribe(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.ShareGroupDescribeRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.ShareGroupDescribeResponse)
	var size responseSize
	for _, name := range r.GroupIDs {
		g, err := h.describe(req, name)
		if err != nil {
			g = kmsg.NewShareGroupDescribeResponseGroup()
			g.GroupID = name
			g.ErrorCode, g.ErrorMessage = shareError(err)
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

func (h *Shares) describe(req *wire.Request, name string) (g kmsg.ShareGroupDescribeResponseGroup, err error) {
	if err := h.admit(req, acl.Describe, &name); err != nil {
		return g, err
	}
	g, code := h.Groups.Describe(name)
	if code != nil {
		return g, code
	}
	for _, m := range g.Members {
		for _, t := range m.Assignment.TopicPartitions {
			if !req.Allowed(acl.Describe, acl.Topic, t.Topic) {
				return g, kerr.TopicAuthorizationFailed
			}
		}
	}
	return g, nil
}
