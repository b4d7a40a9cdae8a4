package dev

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/node/localcluster"
)

// handOverTimeout bounds the controlled shutdown of a node, which finds no controller if it is the last of a majority.
const handOverTimeout = 10 * time.Second

// The bodies of the routes that act on the cluster.
type (
	// nodeChoice without nodes means all of them.
	nodeChoice struct {
		Nodes []int `json:"nodes"`
	}
	partitionChoice struct {
		Topic     string `json:"topic"`
		Partition int32  `json:"partition"`
	}
	leaderMove struct {
		partitionChoice
		Node int `json:"node"` // 0: the next one that runs
	}
	coordinatorMove struct {
		Group           *string `json:"group"`
		TransactionalID *string `json:"transactionalId"`
		Node            int     `json:"node"`
	}
	groupChoice struct {
		Group string `json:"group"`
	}
	memberChoice struct {
		Group    string `json:"group"`
		ClientID string `json:"clientId"` // empty: any member
	}
	resetRequest struct {
		localcluster.Mark
		Data bool `json:"data"` // also delete the topics and groups
	}
)

// Their responses.
type (
	moved struct {
		Node int `json:"node"`
	}
	warnings struct {
		Warnings []string `json:"warnings"`
	}
	// A rebalance removes a member only from a group of Kafka Streams or Kafka Connect.
	groupChange struct {
		RemovedMember string `json:"removedMember"`
	}
)

func (c *control) checkNodes(ids ...int) error {
	for _, id := range ids {
		if !slices.Contains(c.cluster.IDs(), id) {
			return fmt.Errorf("there is no node %d; the nodes are %v", id, c.cluster.IDs())
		}
	}
	return nil
}

func (c *control) chosen(choice nodeChoice) ([]int, error) {
	if len(choice.Nodes) == 0 {
		return c.cluster.IDs(), nil
	}
	return slices.Compact(slices.Sorted(slices.Values(choice.Nodes))), c.checkNodes(choice.Nodes...)
}

func (c *control) stop(ctx context.Context, choice nodeChoice) (any, error) {
	ids, err := c.chosen(choice)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		err = errors.Join(err, c.stopNode(ctx, id))
	}
	return done{}, err
}

func (c *control) stopNode(ctx context.Context, id int) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	if !c.cluster.HasMajority() { // no controller can take its leaderships
		cancel()
	}
	return c.cluster.Stop(ctx, id)
}

func (c *control) kill(_ context.Context, choice nodeChoice) (any, error) {
	ids, err := c.chosen(choice)
	if err != nil {
		return nil, err
	}
	for _, id := range ids {
		c.cluster.Kill(id)
	}
	return done{}, nil
}

func (c *control) restart(ctx context.Context, choice nodeChoice) (any, error) {
	ids, err := c.chosen(choice)
	if err != nil {
		return nil, err
	}
	if !c.cluster.HasMajority(ids...) {
		return nil, fmt.Errorf("a node cannot serve until most of the %d nodes run: restart enough of them together", len(c.cluster.IDs()))
	}
	if _, err := c.stop(ctx, nodeChoice{ids}); err != nil {
		return nil, err
	}
	return done{}, c.cluster.Restart(ctx, ids...)
}

func (c *control) moveLeader(ctx context.Context, m leaderMove) (any, error) {
	m.partitionChoice = c.resolve(m.partitionChoice)
	node, err := c.cluster.MoveLeader(ctx, m.Topic, m.Partition, m.Node)
	return leaderMove{m.partitionChoice, node}, err
}

// resolve reads orders-1 as partition 1 of orders, unless a topic has that name.
func (c *control) resolve(p partitionChoice) partitionChoice {
	dash := strings.LastIndexByte(p.Topic, '-')
	number, err := strconv.ParseInt(p.Topic[dash+1:], 10, 32)
	if dash < 0 || err != nil || p.Partition != 0 || c.cluster.HasTopic(p.Topic) || !c.cluster.HasTopic(p.Topic[:dash]) {
		return p
	}
	return partitionChoice{p.Topic[:dash], int32(number)}
}

func (c *control) moveCoordinator(ctx context.Context, m coordinatorMove) (any, error) {
	if (m.Group == nil) == (m.TransactionalID == nil) {
		return nil, errors.New("expected either a group or a transactional id")
	}
	kind, key := localcluster.OfGroup, m.Group
	if key == nil {
		kind, key = localcluster.OfTransaction, m.TransactionalID
	}
	node, err := c.cluster.MoveCoordinator(ctx, kind, *key, m.Node)
	return moved{node}, err
}

func (c *control) rebalance(ctx context.Context, choice groupChoice) (any, error) {
	member, err := c.cluster.Rebalance(ctx, choice.Group)
	return groupChange{member}, err
}

func (c *control) expireMember(ctx context.Context, choice memberChoice) (any, error) {
	member, err := c.cluster.ExpireMember(ctx, choice.Group, choice.ClientID)
	return groupChange{member}, err
}

func (c *control) mark(*http.Request) (any, error) {
	return localcluster.Mark{LastFault: c.faults.set.LastID(), Stopped: c.cluster.Stopped()}, nil
}

func (c *control) reset(ctx context.Context, r resetRequest) (any, error) {
	c.faults.removeAfter(r.LastFault)
	err := c.cluster.Reset(ctx, r.Mark)
	if err == nil && r.Data {
		err = c.cluster.DeleteData(ctx)
	}
	if err != nil {
		return nil, err
	}
	return c.unhit(r.LastFault), nil
}

func (c *control) takeWarnings(*http.Request) (any, error) { return c.unhit(0), nil }

func (c *control) unhit(afterID int) warnings {
	return warnings{append([]string{}, c.faults.set.Unhit(afterID)...)}
}
