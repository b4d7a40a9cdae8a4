package client

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
)

const offsetsTopic = "__consumer_offsets"

// AllGroups lists the groups that the user may describe, or fails. ListGroups alone leaves out the groups of a coordinator
// that is down or moving, and says nothing.
func AllGroups(ctx context.Context, cl *kgo.Client) ([]kmsg.ListGroupsResponseGroup, error) {
	v, err := Once(cl).View(ctx, offsetsTopic)
	if err != nil {
		return nil, err
	}
	watch, err := WatchCoordinators(ctx, v, func(id int32) Requests { return Once(cl.Broker(int(id))) }, offsetsTopic)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrListGroupsRequest()
	req.UnknownTags.Set(private.AllGroupsTag, []byte{1})
	var groups []kmsg.ListGroupsResponseGroup
	for _, answer := range cl.RequestSharded(ctx, req) {
		if answer.Err != nil {
			return nil, fmt.Errorf("broker %d: %w", answer.Meta.NodeID, answer.Err)
		}
		resp := answer.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, fmt.Errorf("broker %d: %w", answer.Meta.NodeID, err)
		}
		groups = append(groups, resp.Groups...)
	}
	return groups, watch.CheckUnmoved(ctx)
}

// GroupTypes are the types of groups, as ListGroups of this package spells them.
var GroupTypes = []string{"Classic", "Consumer", "Share", "Streams"}

// ListGroups asks all brokers for their groups. A type that is not among GroupTypes becomes "Unknown".
func (a *Admin) ListGroups(ctx context.Context, req *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, error) {
	return a.listGroups(ctx, req)
}

func (a *Admin) listGroups(ctx context.Context, req kmsg.Request) ([]kmsg.ListGroupsResponseGroup, error) {
	resp, err := Call[*kmsg.ListGroupsResponse](ctx, a, "listGroups", req)
	if err != nil {
		return nil, err
	}
	if err := BrokerError(resp.ErrorCode, nil); err != nil {
		return nil, err
	}
	for i := range resp.Groups {
		resp.Groups[i].GroupType = groupTypeName(resp.Groups[i].GroupType)
	}
	return resp.Groups, nil
}

// groupTypeName is the entry of GroupTypes for a type, which brokers write in lower case.
func groupTypeName(typ string) string {
	if i := slices.IndexFunc(GroupTypes, func(t string) bool { return strings.EqualFold(t, typ) }); i >= 0 {
		return GroupTypes[i]
	}
	return "Unknown"
}

// DeleteGroups deletes groups, and returns the refusals by group. name identifies the call in a timeout.
func (a *Admin) DeleteGroups(ctx context.Context, name string, ids []string) (refused map[string]error, _ error) {
	req := kmsg.NewPtrDeleteGroupsRequest()
	req.Groups = ids
	resp, err := Call[*kmsg.DeleteGroupsResponse](ctx, a, name, req)
	if err != nil {
		return nil, err
	}
	refused = map[string]error{}
	for _, g := range resp.Groups {
		if err := BrokerError(g.ErrorCode, g.ErrorMessage); err != nil {
			refused[g.Group] = err
		}
	}
	return refused, nil
}
