package schemaregistry

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"net/netip"
	"sync"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// messageBytesMax has room for a request body in base 64.
const messageBytesMax = 2 * bodyBytesMax

// A leaderRequest is what a node asks of the topic's leader: to read, or to run a request that changes something.
type leaderRequest struct {
	Read *position `json:",omitempty"`

	Change    *Request `json:",omitempty"`
	Principal auth.Principal
	Host      netip.Addr
	// Internal means that the caller is the node itself, to which no ACLs apply.
	Internal bool
}

// APIs returns the handlers of private.SchemaRegistryKey and private.SchemaLeaderKey.
func (r *Registry) APIs() []wire.API {
	api := func(key int16, serve func(context.Context, *wire.Request) Response) wire.API {
		return wire.API{Key: key, Handle: func(ctx context.Context, req *wire.Request) wire.Response {
			req.Authorizer = r.options.Authorizer
			response := failure(errorf(http.StatusRequestEntityTooLarge, "The request exceeds %d bytes", bodyBytesMax))
			if len(req.Body) <= messageBytesMax {
				response = serve(ctx, req)
			}
			return wire.Reply(private.AdminResponse(response.Status, response.Body))
		}}
	}
	return []wire.API{api(private.SchemaRegistryKey, r.serveClient), api(private.SchemaLeaderKey, r.serveNode)}
}

// serveClient serves a command, as the principal of its Kafka connection.
func (r *Registry) serveClient(ctx context.Context, req *wire.Request) Response {
	var request Request
	if err := json.Unmarshal(req.Body, &request); err != nil {
		return failure(errorf(http.StatusBadRequest, "The request cannot be read: %v", err))
	}
	if !r.options.Enabled && request.URL != lateURL {
		return failure(errorf(StatusOff, "The schema registry is off on broker %d: set schema.registry.listener", r.options.NodeID))
	}
	response := r.Serve(ctx, req.Session(), request)
	r.counts.request(response)
	return response
}

// serveNode serves another node. The request names its own caller, so no client may send it.
func (r *Registry) serveNode(ctx context.Context, req *wire.Request) Response {
	permission := routeacl.Needs(private.SchemaLeaderKey, routeacl.Any)
	if req.Conn.Listener() != r.options.InterBrokerListener || permission.Check(req.Session(), routeacl.Subject{}) != nil {
		return failure(errorf(codeForbidden, "A node's request to the schema registry needs the inter-broker listener, "+
			"and CLUSTER_ACTION and ALTER on the cluster: add the nodes to super.users"))
	}
	var request leaderRequest
	body := bytes.TrimPrefix(req.Body, []byte(private.GroupsMark))
	if err := json.Unmarshal(body, &request); err != nil || (request.Read == nil && request.Change == nil) {
		return failure(errorf(http.StatusBadRequest, "The request of another node cannot be read"))
	}
	if request.Change != nil {
		session := acl.Session{Principal: request.Principal, Host: request.Host, ClientID: clientID}
		if !request.Internal {
			session.Authorizer = r.options.Authorizer
		}
		return r.whole(ctx, r.serve(ctx, session, *request.Change, true))
	}
	c, err := r.readOwn(*request.Read)
	response := respond(c, err)
	if err == nil {
		response.Body = append(append(response.Body, '\n'), c.batches...)
	}
	return response
}

// readFrom reads the next chunk from the leader, which may be this node.
func (r *Registry) readFrom(ctx context.Context, l leader, from position) (c chunk, _ error) {
	if l.broker == r.options.NodeID {
		return r.readOwn(from)
	}
	response, err := r.ask(ctx, l, leaderRequest{Read: &from})
	if err != nil {
		return c, err
	}
	if e := response.failure(); e != nil && e.Code == codeForbidden {
		return c, errorf(codeStoreFailed, "%s", e.Message)
	} else if e != nil {
		return c, fmt.Errorf("broker %d: %s", l.broker, e.Message)
	}
	head, batches, _ := bytes.Cut(response.Body, []byte("\n"))
	c.batches = batches
	err = json.Unmarshal(head, &c)
	return c, err
}

// relay has the leader run a request.
func (r *Registry) relay(ctx context.Context, l leader, c *call) (Response, error) {
	s := c.session
	if b := r.options.Image.Load().Broker(l.broker); s.Principal.Groups != "" && b != nil && !b.Has(private.GroupsFeature) {
		return Response{}, errorf(codeStoreFailed, "Broker %d leads the topic %s, and cannot apply the ACLs of your groups: "+
			"upgrade it to Quire 0.8.0 or later", l.broker, Topic)
	}
	request := leaderRequest{Change: &c.request, Principal: s.Principal, Host: s.Host, Internal: s == acl.Session{}}
	response, err := r.ask(ctx, l, request)
	if err != nil {
		return response, c.outcomeUnknown(err)
	}
	if e := response.failure(); e != nil && e.Code == codeLeadershipIsMoving {
		return response, errors.New(e.Message)
	}
	return response, nil
}

// ask sends a request to the leader, and waits only while that broker leads. So a silent broker costs no more than its failover.
func (r *Registry) ask(ctx context.Context, l leader, request leaderRequest) (Response, error) {
	body, err := json.Marshal(request)
	if err != nil {
		return Response{}, err
	}
	if request.Principal.Groups != "" {
		body = append([]byte(private.GroupsMark), body...)
	}
	ctx, cancel := context.WithCancel(ctx)
	var watcher sync.WaitGroup
	defer watcher.Wait()
	defer cancel()
	watcher.Go(func() {
		replaced := func(img *metadata.Image) bool {
			now, err := leaderIn(img)
			return err != nil || now.broker != l.broker
		}
		if _, err := r.options.Image.Await(ctx, replaced); err == nil {
			cancel()
		}
	})
	response, err := readResponse(r.options.Brokers.Request(ctx, l.broker, &private.Message{APIKey: private.SchemaLeaderKey, Body: body}))
	if err != nil {
		return response, fmt.Errorf("its leader, broker %d, does not answer, or runs a version without a schema registry: %s",
			l.broker, peer.Explain(err))
	}
	return response, nil
}

func readResponse(resp kmsg.Response, err error) (Response, error) {
	body, status, err := private.ReadAdminResponse(resp, err)
	return Response{Status: status, Body: body}, err
}

// failure returns the error in a response, or nil.
func (r Response) failure() *Error {
	if r.Status < http.StatusBadRequest {
		return nil
	}
	e := &Error{}
	if err := json.Unmarshal(r.Body, e); err != nil {
		return errorf(r.Status, "%.200s", r.Body)
	}
	return e
}
