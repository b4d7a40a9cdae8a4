package localcluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/node"
)

// withGroup describes a group that has members and acts on it. It repeats both while the coordinator moves or loads.
func (c *Cluster) withGroup(ctx context.Context, name string, act func(*group) error) error {
	return poll(ctx, func() error {
		g, err := c.describeGroup(ctx, name)
		if err != nil {
			return err
		}
		if len(g.Members) == 0 {
			return fmt.Errorf("there is no consumer group %q with members: wait until a consumer has joined it", name)
		}
		return act(g)
	})
}

// Rebalance makes the members of a group revoke their partitions, and then assigns these again. It does not wait for that,
// since the caller may be the one that polls. Kafka Streams and Kafka Connect would keep their tasks, so one of their members is
// removed instead, and its id is returned.
func (c *Cluster) Rebalance(ctx context.Context, name string) (removed string, _ error) {
	err := c.withGroup(ctx, name, func(g *group) error {
		switch g.kind {
		case client.ShareType:
			return fmt.Errorf("%s is a share group, whose members own no partitions and so revoke none: expire a member instead", name)
		case client.StreamsType:
			return fmt.Errorf("%s is a streams group, which cannot be made to rebalance: start another instance of the application", name)
		}
		switch err := g.coordinator.ForceRebalance(name); {
		case errors.Is(err, kerr.InconsistentGroupProtocol):
			removed = g.Members[0].ID
			return g.remove(ctx, g.Members[0])
		case err != nil:
			return fmt.Errorf("group %s cannot rebalance: %w", name, err)
		}
		c.log.Info("the test forced a rebalance", "group", name)
		return nil
	})
	return removed, err
}

// ExpireMember removes a member from a group, as the end of its session would, and returns its id. The member loses its partitions
// without a chance to commit, and joins again. An empty clientID selects any member.
func (c *Cluster) ExpireMember(ctx context.Context, name, clientID string) (id string, _ error) {
	err := c.withGroup(ctx, name, func(g *group) error {
		if g.kind == client.StreamsType {
			return fmt.Errorf("%s is a streams group, whose members cannot be expired: fail its heartbeats instead", name)
		}
		var clientIDs []string
		for _, m := range g.Members {
			if clientID == "" || m.ClientID == clientID {
				id = m.ID
				return g.remove(ctx, m)
			}
			clientIDs = append(clientIDs, m.ClientID)
		}
		return fmt.Errorf("no member of group %s has the client id %q; they have %q", name, clientID, clientIDs)
	})
	if err != nil {
		return "", err
	}
	c.log.Info("the test expired a member", "group", name, "member", id)
	return id, nil
}

func (g *group) remove(ctx context.Context, m client.GroupMember) error {
	via := ownClient(g.coordinator)
	if g.kind == client.ShareType {
		const leaving = -1
		resp, err := (&kmsg.ShareGroupHeartbeatRequest{GroupID: g.ID, MemberID: m.ID, MemberEpoch: leaving}).RequestWith(ctx, via)
		if err != nil {
			return err
		}
		return client.BrokerError(resp.ErrorCode, resp.ErrorMessage)
	}
	leaver := kmsg.LeaveGroupRequestMember{MemberID: m.ID, InstanceID: m.Instance, Reason: new("a test expired the member")}
	resp, err := (&kmsg.LeaveGroupRequest{Group: g.ID, Members: []kmsg.LeaveGroupRequestMember{leaver}}).RequestWith(ctx, via)
	if err != nil {
		return err
	}
	code := resp.ErrorCode
	for _, left := range resp.Members {
		code = cmp.Or(code, left.ErrorCode)
	}
	return client.BrokerError(code, nil)
}

// WaitForGroup waits until a group has this many members, and its rebalance is over.
func (c *Cluster) WaitForGroup(ctx context.Context, name string, members int) error {
	if members < 0 {
		return fmt.Errorf("a group cannot have %d members", members)
	}
	return poll(ctx, func() error {
		g, err := c.describeGroup(ctx, name)
		switch {
		case err != nil:
			return err
		case len(g.Members) != members:
			return notYet("group %s has %s, not %d; a consumer may have to poll to join",
				name, units.Count(int64(len(g.Members)), "member"), members)
		case members > 0 && g.State != "Stable":
			return notYet("group %s is in the state %s; a consumer may have to poll to finish a rebalance", name, g.State)
		case members > 0 && g.hasUnassigned():
			return notYet("group %s has partitions without a member", name)
		}
		return nil
	})
}

// deleteEmptyGroups deletes the groups without members that a node coordinates.
func deleteEmptyGroups(ctx context.Context, n *node.Node) error {
	if n.Image().Topic(coordinator.OffsetsTopic) == nil {
		return nil
	}
	listed, err := (&kmsg.ListGroupsRequest{}).RequestWith(ctx, ownClient(n))
	if err == nil {
		err = kerr.ErrorForCode(listed.ErrorCode)
	}
	if err != nil {
		return fmt.Errorf("the groups cannot be listed: %w", err)
	}
	var req kmsg.DeleteGroupsRequest
	for _, g := range listed.Groups {
		req.Groups = append(req.Groups, g.Group)
	}
	resp, err := req.RequestWith(ctx, ownClient(n))
	if err != nil {
		return err
	}
	for _, g := range resp.Groups {
		harmless := []int16{0, kerr.NonEmptyGroup.Code, kerr.GroupIDNotFound.Code}
		if !slices.Contains(harmless, g.ErrorCode) {
			err = errors.Join(err, fmt.Errorf("group %s cannot be deleted: %w", g.Group, kerr.ErrorForCode(g.ErrorCode)))
		}
	}
	return err
}
