package api

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/group/streams"
	"github.com/quire-log/quire/internal/coordinator/group/streams/topology"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// streamsGroups handles StreamsGroupHeartbeat and StreamsGroupDescribe, versions 0-1, and the update of a topology description.
// Package group describes the behaviour.
type streamsGroups struct {
	*Metadata
	groups *Groups
}

func streamsRows(m *Metadata, groups *Groups) []wire.API {
	h := &streamsGroups{m, groups}
	return []wire.API{
		row(kmsg.StreamsGroupHeartbeat, 0, 1, h.handleHeartbeat),
		row(kmsg.StreamsGroupDescribe, 0, 1, h.handleDescribe),
		row(kmsg.StreamsGroupTopologyDescriptionUpdate, 0, 0, h.handleDescriptionUpdate),
	}
}

func (h *streamsGroups) enabled() bool {
	return slices.Contains(h.groups.protocols, "streams") && h.Image().Feature(metadata.StreamsVersion) > 0
}

func (h *streamsGroups) handleHeartbeat(ctx context.Context, req *wire.Request) wire.Response {
	var r kmsg.StreamsGroupHeartbeatRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := h.heartbeat(ctx, req, &r)
	resp.Version = r.Version
	return wire.Reply(resp)
}

func (h *streamsGroups) heartbeat(
	ctx context.Context, req *wire.Request, r *kmsg.StreamsGroupHeartbeatRequest,
) *kmsg.StreamsGroupHeartbeatResponse {
	if refused := h.checkHeartbeat(req, r); refused.Code != codeNone {
		return streams.Response(refused)
	}
	result, err := h.groups.Coordinator.StreamsGroupHeartbeat(groupClient(req), r)
	if err != nil {
		return streams.Response(group.Refusal{Code: err.Code})
	}
	for i, s := range result.Response.Status {
		if s.StatusCode == topology.MissingInternalTopics {
			result.Response.Status[i].StatusDetail += h.createInternalTopics(ctx, req, result.Create)
		}
	}
	return result.Response
}

func (h *streamsGroups) checkHeartbeat(req *wire.Request, r *kmsg.StreamsGroupHeartbeatRequest) group.Refusal {
	switch {
	case !h.enabled():
		return group.Refusal{Code: codeUnsupportedVersion}
	case !mayUseGroup(req, r.Group):
		return group.Refusal{Code: codeGroupAuthorization}
	case r.Topology == nil:
		return group.Refusal{}
	}
	topics := topology.Topics(topology.TopologyOf(r.Topology))
	var internal, invalid []string
	for _, t := range topics {
		if coordinator.IsInternalTopic(t) {
			internal = append(internal, t)
		} else if controller.CheckTopicName(t) != nil {
			invalid = append(invalid, t)
		}
	}
	switch code := kerr.StreamsInvalidTopology.Code; {
	case internal != nil:
		return group.Refusal{
			Code:    code,
			Message: new("Use of Kafka internal topics " + strings.Join(internal, ",") + " in a Kafka Streams topology is prohibited."),
		}
	case invalid != nil:
		return group.Refusal{Code: code, Message: new("Topic names " + strings.Join(invalid, ",") + " are not valid topic names.")}
	case !mayDescribeAll(req, topics):
		return group.Refusal{Code: codeTopicAuthorization}
	}
	return group.Refusal{}
}

// createInternalTopics creates an application's topics as its client. It returns what the status must add about failures.
func (h *streamsGroups) createInternalTopics(ctx context.Context, req *wire.Request, topics []kmsg.CreateTopicsRequestTopic) string {
	var failures []string
	for _, t := range topics {
		if !mayCreate(req, t.Topic) {
			failures = append(failures, t.Topic)
		}
	}
	if failures != nil {
		return "; Unauthorized to CREATE on topics " + topology.Summarize(failures) + "."
	}
	req.Waits()
	ctx, cancel := context.WithTimeout(acl.NewContext(ctx, req.Session()), autoCreateTimeout)
	defer cancel()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.Topics = 7, topics
	for _, t := range h.CreateTopics(ctx, r).Topics {
		if e := kerr.TypedErrorForCode(t.ErrorCode); e != nil && e != kerr.TopicAlreadyExists {
			failures = append(failures, t.Topic+" ("+*cmp.Or(t.ErrorMessage, &e.Description)+")")
		}
	}
	if failures != nil {
		return "; Creation failed: " + topology.Summarize(failures) + "."
	}
	return ""
}

func (h *streamsGroups) handleDescribe(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.StreamsGroupDescribeRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.StreamsGroupDescribeResponse)
	var size responseSize
	for _, name := range r.Groups {
		g := h.describe(req, name)
		if r.IncludeAuthorizedOperations && g.ErrorCode == codeNone {
			g.AuthorizedOperations = req.Session().Operations(acl.Group, name)
		}
		if r.IncludeTopologyDescription && g.ErrorCode == codeNone {
			g.TopologyDescriptionStatus = descriptionNotStored
		}
		if err := size.add(req, &g); err != nil {
			return wire.Close(err)
		}
		resp.Groups = append(resp.Groups, g)
	}
	return wire.Reply(resp)
}

// Kafka stores topology descriptions only in a Java plug-in. Quire answers as Kafka does without one, and never asks for them.
const descriptionNotStored = 1

func (h *streamsGroups) handleDescriptionUpdate(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.StreamsGroupTopologyDescriptionUpdateRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := &kmsg.StreamsGroupTopologyDescriptionUpdateResponse{ErrorCode: codeUnsupportedVersion}
	if h.enabled() && !mayUseGroup(req, r.Group) {
		resp.ErrorCode = codeGroupAuthorization
	} else if h.enabled() {
		resp.ErrorMessage = new("The broker has no streams group topology description plugin configured.")
	}
	return wire.Reply(resp)
}

func (h *streamsGroups) describe(req *wire.Request, name string) kmsg.StreamsGroupDescribeResponseGroup {
	refuse := func(code int16, message *string) kmsg.StreamsGroupDescribeResponseGroup {
		g := kmsg.NewStreamsGroupDescribeResponseGroup()
		g.Group = name
		g.ErrorCode = code
		g.ErrorMessage = message
		return g
	}
	if !h.enabled() {
		return refuse(codeUnsupportedVersion, nil)
	}
	if !req.Allowed(acl.Describe, acl.Group, name) {
		return refuse(codeGroupAuthorization, nil)
	}
	g, err := h.groups.Coordinator.StreamsGroupDescribe(name)
	if err != nil {
		return refuse(err.Code, nil)
	}
	if g.Topology == nil {
		return g
	}
	for _, s := range g.Topology.Subtopologies {
		topics := slices.Concat(s.SourceTopics, s.RepartitionSinkTopics)
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			topics = append(topics, t.Topic)
		}
		if !mayDescribeAll(req, topics) {
			return refuse(codeTopicAuthorization, new("The described group uses topics that the client is not authorized to describe."))
		}
	}
	return g
}
