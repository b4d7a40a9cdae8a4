package controller

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Client sends requests to the active controller, and repeats them when another node takes over.
// It calls a controller in the same process directly.
type Client struct {
	quorum *quorum.Quorum
	local  *Controller
	pool   *peer.Pool
}

// NewClient returns a client. local is nil on a node without the controller role.
func NewClient(q *quorum.Quorum, local *Controller, d *peer.Dialer) *Client {
	return &Client{quorum: q, local: local, pool: peer.NewPool(d)}
}

// Close closes the client's connections.
func (c *Client) Close() { c.pool.Close() }

// Request sends a request that is not an admin request, such as a heartbeat. It retries until ctx ends.
func (c *Client) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.send(ctx, req, req)
}

// Forward sends a client's admin request, at its version, in an Envelope. A request of the node itself has the zero Session, and is
// sent without an Envelope. If no controller answers before ctx ends, the response has REQUEST_TIMED_OUT and the cause.
func (c *Client) Forward(ctx context.Context, req kmsg.Request, from acl.Session) kmsg.Response {
	remote := req
	if from != (acl.Session{}) {
		envelope, err := wire.NewEnvelope(req, from)
		if err != nil {
			return Refuse(req, err)
		}
		remote = envelope
	}
	resp, err := c.send(acl.NewContext(ctx, from), req, remote)
	if envelope, ok := resp.(*kmsg.EnvelopeResponse); ok {
		if err = kerr.ErrorForCode(envelope.ErrorCode); err == nil {
			resp, err = peer.DecodeResponse(req, 0, envelope.ResponseData)
		} else if errors.Is(err, kerr.PrincipalDeserializationFailure) && from.Principal.Groups != "" {
			err = errors.New("the active controller cannot apply the ACLs of this user's groups: upgrade it to Quire 0.8.0 or later")
		} else { // this broker is at fault, so the error code is not passed on to the client
			err = fmt.Errorf("the controller refused the request that this broker forwarded: %v", err)
		}
	}
	if err != nil {
		return Refuse(req, err)
	}
	return resp
}

// RequestNode sends req once to a controller, which need not be the active one.
func (c *Client) RequestNode(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error) {
	address := c.quorum.Status().Load().Voters.Address(id)
	registered := c.quorum.Log().Image().Controller(id)
	if address == "" && registered != nil && len(registered.Endpoints) > 0 {
		address = peer.Address(registered.Endpoints[0].Host, registered.Endpoints[0].Port)
	}
	if address == "" {
		return nil, fmt.Errorf("the address of controller %d is unknown", id)
	}
	return c.pool.RequestTo(ctx, peer.Target{Node: id, Address: address}, req)
}

// ReportLoad sends the body of a private.LoadKey request to the active controller once, and returns the body of the response.
func (c *Client) ReportLoad(ctx context.Context, body []byte) ([]byte, error) {
	s := c.quorum.Status().Load()
	switch {
	case c.local != nil && s.Leader == c.local.options.NodeID:
		return c.local.ReportLoad(body)
	case s.LeaderAddress == "" || !c.servesPrivateAPIs(s.Leader):
		return nil, errors.New("no active controller runs the balancer")
	}
	return c.sendPrivate(ctx, s, private.LoadKey, body)
}

// ReportLogs sends a broker's description of its logs to the active controller once.
func (c *Client) ReportLogs(ctx context.Context, report *logelection.Report) error {
	_, err := c.askElections(ctx, logelection.Request{Report: report})
	return err
}

// Elections asks the active controller once for the elections that are still undecided.
func (c *Client) Elections(ctx context.Context, query logelection.Query) (*logelection.Response, error) {
	return c.askElections(ctx, logelection.Request{Query: &query})
}

func (c *Client) askElections(ctx context.Context, req logelection.Request) (*logelection.Response, error) {
	resp := &logelection.Response{}
	api := privateAPI{private.ElectionKey, logelection.ErrNoComparison, (*Controller).HandleElection}
	if err := c.ask(ctx, api, req, resp); err != nil {
		return nil, err
	}
	return resp, kerr.ErrorForCode(resp.ErrorCode)
}

// A privateAPI is a request in JSON that Kafka's controller does not answer.
type privateAPI struct {
	key         int16
	unsupported error
	handle      func(*Controller, context.Context, []byte) ([]byte, error)
}

// ask sends req to the active controller once, and decodes the answer into resp.
func (c *Client) ask(ctx context.Context, api privateAPI, req, resp any) error {
	body, err := json.Marshal(req)
	if err != nil {
		return err
	}
	switch s := c.quorum.Status().Load(); {
	case c.local != nil && s.Leader == c.local.options.NodeID:
		body, err = api.handle(c.local, ctx, body)
	case s.LeaderAddress == "":
		err = errors.New("no controller is active")
	case !c.servesPrivateAPIs(s.Leader):
		err = api.unsupported
	default:
		body, err = c.sendPrivate(ctx, s, api.key, body)
	}
	if err != nil {
		return err
	}
	if err := json.Unmarshal(body, resp); err != nil {
		return fmt.Errorf("the controller's answer to request %d: %w", api.key, err)
	}
	return nil
}

func (c *Client) sendPrivate(ctx context.Context, s quorum.Status, key int16, body []byte) ([]byte, error) {
	resp, err := c.sendTo(ctx, s, &private.Message{APIKey: key, Body: body})
	if err != nil {
		return nil, err
	}
	return resp.(*private.Message).Body, nil
}

// send passes req to the active controller if it is in this process. Otherwise it sends remote, which may be an Envelope around req. It
// retries until ctx ends.
func (c *Client) send(ctx context.Context, req, remote kmsg.Request) (kmsg.Response, error) {
	backoff := timing.Backoff{Max: 200 * time.Millisecond}
	var last error
	for {
		s, changed := c.quorum.Status().Watch()
		if ctx.Value(anyVoterKey{}) != nil {
			if resp := c.sendToOtherVoters(ctx, s, remote); resp != nil {
				return resp, nil
			}
		}
		switch {
		case s.Err != nil:
			return nil, s.Err
		case c.local != nil && s.Leader == c.local.options.NodeID:
			if a := apiOf(req); !a.Admin {
				req.SetVersion(a.Max)
			}
			if resp, deposed := c.local.Handle(ctx, req); !deposed {
				return resp, nil
			}
		case s.LeaderAddress != "":
			resp, err := c.sendTo(ctx, s, remote)
			if err == nil && !notController(resp) {
				return resp, nil
			}
			last = err
		}
		if !backoff.Wait(ctx, changed) {
			cause := cmp.Or(c.quorum.Problem(), last, quorum.ErrNotLeader)
			return nil, fmt.Errorf("no answer from the active controller: %v: %w", cause, ctx.Err())
		}
	}
}

type anyVoterKey struct{}

// WithAnyVoter makes a request try the other voters first. A node learns of no election while its metadata disk hangs.
func WithAnyVoter(ctx context.Context) context.Context {
	return context.WithValue(ctx, anyVoterKey{}, true)
}

// sendToOtherVoters returns nil if none of them answers as the active controller.
func (c *Client) sendToOtherVoters(ctx context.Context, s quorum.Status, req kmsg.Request) kmsg.Response {
	for _, id := range s.Voters.IDs() {
		if c.local != nil && id == c.local.options.NodeID {
			continue
		}
		s.Leader, s.LeaderAddress = id, s.Voters.Address(id)
		if resp, err := c.sendTo(ctx, s, req); err == nil && !notController(resp) {
			return resp
		}
	}
	return nil
}

// attemptTimeout bounds one attempt, in case the connection is dead but was never closed.
const attemptTimeout = 10 * time.Second

// sendTo sends req to the leader in s. It gives up when a later epoch has a leader, because the old leader may never answer.
func (c *Client) sendTo(ctx context.Context, s quorum.Status, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, attemptTimeout)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		hasNewLeader := func(now quorum.Status) bool { return now.Epoch > s.Epoch && now.Leader >= 0 }
		if _, err := c.quorum.Status().Await(ctx, hasNewLeader); err == nil {
			cancel()
		}
	})
	return c.pool.RequestTo(ctx, s.LeaderTarget(), req)
}

func notController(resp kmsg.Response) (found bool) {
	wire.Reply(resp).ErrorCodes(func(code int16) { found = found || code == kerr.NotController.Code })
	return found
}
