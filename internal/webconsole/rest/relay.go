package rest

import (
	"context"
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/quire-log/quire/internal/base/scatter"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// gatherTimeout limits how long a silent broker delays a list.
	gatherTimeout = 5 * time.Second
	brokersAtOnce = 16
	// BodyBytesMax bounds a request body.
	BodyBytesMax = 8 << 20
)

// Calls serves the requests that the consoles of other nodes relay.
func (a *API) Calls() calls.Handler {
	return calls.Handler{Serve: a.serveRelayed, BytesMax: 2 * BodyBytesMax, Refuse: func(status int, text string) []byte {
		_, body := Encode(Errorf(status, "%s", text))
		return body
	}}
}

func (a *API) serveRelayed(ctx context.Context, _ *wire.Request, c calls.Call) (status int, body []byte) {
	r := Request{
		Caller: Caller{c.For.Principal.Name, c.For.Principal.Groups, c.For.Host},
		Method: c.Method, URL: c.URL, Body: c.Body, Relayed: c.Relayed, Local: c.Local,
	}
	switch {
	case isSessionURL(r.URL):
		return a.serveRelayedSession(ctx, r)
	case r.Caller.User == "" && httpserver.NeedsLogin(a.node.Listeners()):
		return Encode(Errorf(http.StatusForbidden, "the users of broker %d need a login: use its console", a.node.ID))
	}
	return a.Serve(ctx, r)
}

func (a *API) relay(ctx context.Context, broker int32, r Request) (json.RawMessage, error) {
	if b := a.node.Image().Broker(broker); b != nil && !b.Has(private.CallsFeature) && involvesPlan(r) {
		return nil, conflict("broker %d runs an earlier release, which checks no plan: use its console, or finish the upgrade", broker)
	}
	body, status, err := calls.Send(ctx, a.node.Brokers, a.node.Image(), broker, calls.Call{
		Service: calls.Console, Method: r.Method, URL: r.URL, Body: r.Body, Relayed: r.Relayed, Local: r.Local,
		For: &calls.Caller{Principal: auth.Principal{Name: r.Caller.User, Groups: r.Caller.Groups}, Host: r.Caller.Address},
	})
	if err != nil {
		return nil, silentBroker(broker, err)
	}
	if status == http.StatusOK {
		return body, nil
	}
	refused := &statusError{status: status}
	if err := json.Unmarshal(body, refused); err != nil {
		return nil, fmt.Errorf("response of broker %d: %w", broker, err)
	}
	return nil, refused
}

func silentBroker(id int32, cause error) error {
	return unanswered("broker %d does not answer: %s", id, peer.Explain(cause))
}

// relayToBroker serves a request on a node that is only a controller.
func (c *call) relayToBroker() (any, error) {
	for b := range c.img.Brokers() {
		if b.Active() {
			return c.relay(c.ctx, b.ID, c.request)
		}
	}
	return nil, unavailable("this node is a controller, and no broker is running")
}

// The functions below find the broker that owns a route's subject. Their errors show whether it exists, so they check that the
// caller may know. keeps I3

func anyBroker(c *call) (int32, error) { return c.node.ID, nil }

func namedBroker(c *call) (int32, error) {
	if err := c.require(acl.DescribeConfigs, acl.Cluster, acl.ClusterName); err != nil {
		return 0, err
	}
	id, err := strconv.ParseInt(c.path("broker"), 10, 32)
	if b := c.img.Broker(int32(id)); err != nil || b == nil {
		return 0, notFound("there is no broker %.40q; it may have been decommissioned", c.path("broker"))
	} else if b.Fenced && !c.view().Runs(b.ID) {
		return 0, unavailable("broker %d is down, so its configs cannot be read", id)
	}
	return int32(id), nil
}

func leader(c *call) (int32, error) {
	t, n, err := c.partition()
	if err != nil {
		return 0, err
	}
	if t.Partitions[n].Leader < 0 {
		return 0, unavailable("%s-%d is offline: it has no leader", t.Name, n)
	}
	return t.Partitions[n].Leader, nil
}

func groupCoordinator(c *call) (int32, error) {
	if err := c.require(acl.Describe, acl.Group, c.group()); err != nil {
		return 0, err
	}
	return c.coordinatorOf(c.group())
}

func (c *call) coordinatorOf(group string) (int32, error) {
	t := c.img.Topic(coordinator.OffsetsTopic)
	if t == nil {
		return 0, noGroup(group)
	}
	n := coordinator.PartitionFor(t, group)
	if t.Partitions[n].Leader < 0 {
		return 0, unavailable("group %q has no coordinator: %s-%d is offline", group, t.Name, n)
	}
	return t.Partitions[n].Leader, nil
}

// Gaps is part of every response that several brokers contribute to. keeps I4
type Gaps struct {
	Missing []string `json:"missing,omitempty"`
	brokers []int32  // whose share is missing
}

// gather builds a response from the shares of all brokers, or of the leaders of t if it is not nil. The other brokers get the
// same request with Local set, and so return from here with their share.
func gather[T any](c *call, t *metadata.Topic, share func() ([]T, error), join func([]T, Gaps) (any, error)) (any, error) {
	if c.invalid != nil {
		return nil, c.invalid
	}
	if c.request.Local {
		return share()
	}
	ctx, cancel := context.WithTimeout(c.ctx, gatherTimeout)
	defer cancel()
	brokers, gaps := c.contributors(t)
	delete(brokers, c.node.ID)
	others := slices.Sorted(maps.Keys(brokers))
	pending := scatter.Ask(others, brokersAtOnce, func(id int32) ([]T, error) {
		if view := c.view(); view.WontAnswer(id) {
			return nil, silentBroker(id, view.Answers[id])
		}
		return shareOf[T](ctx, c, id)
	})
	own := scatter.Answer[int32, []T]{From: c.node.ID}
	own.Value, own.Err = share()
	all := []T{}
	for _, got := range slices.Insert(pending.Gather(), 0, own) {
		all = append(all, got.Value...)
		if got.Err != nil {
			gaps.Missing, gaps.brokers = append(gaps.Missing, got.Err.Error()), append(gaps.brokers, got.From)
		}
	}
	return join(all, gaps)
}

func shareOf[T any](ctx context.Context, c *call, broker int32) (some []T, _ error) {
	r := c.request
	r.Local = true
	body, err := c.relay(ctx, broker, r)
	if err == nil {
		err = json.Unmarshal(body, &some)
	}
	return some, err
}

func (c *call) contributors(t *metadata.Topic) (ids map[int32]bool, gaps Gaps) {
	ids = map[int32]bool{}
	if t == nil {
		for b := range c.img.Brokers() {
			if !b.Fenced {
				ids[b.ID] = true
			}
		}
		return ids, gaps
	}
	for _, p := range t.Partitions {
		ids[p.Leader] = true
	}
	if ids[-1] {
		delete(ids, -1)
		gaps.Missing = []string{t.Name + " has offline partitions"}
	}
	return ids, gaps
}
