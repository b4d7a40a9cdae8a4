package schemaregistry

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"sync"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Calls returns the handlers of calls.Registry and calls.RegistryLog.
func (r *Registry) Calls() (api, log calls.Handler) {
	handler := func(serve func(context.Context, *wire.Request, calls.Call) Response) calls.Handler {
		return calls.Handler{
			BytesMax: bodyBytesMax, Refuse: refuseCall,
			Serve: func(ctx context.Context, req *wire.Request, c calls.Call) (int, []byte) {
				response := serve(ctx, req, c)
				return response.Status, response.Body
			},
		}
	}
	api, log = handler(r.serveCall), handler(r.serveLog)
	api.ForClients = true
	return api, log
}

func refuseCall(status int, text string) []byte {
	if status == http.StatusForbidden {
		status = codeForbidden
	}
	return failure(errorf(status, "The schema registry refuses the request: %s", text)).Body
}

// serveCall serves a command as the principal of its Kafka connection, or a change that another node relays to the topic's leader.
func (r *Registry) serveCall(ctx context.Context, req *wire.Request, c calls.Call) Response {
	request := Request{Method: c.Method, URL: c.URL, Body: c.Body}
	if c.For != nil {
		session := acl.Session{Principal: c.For.Principal, Host: c.For.Host, ClientID: clientID}
		if *c.For != (calls.Caller{}) { // no ACLs apply to the node itself
			session.Authorizer = r.options.Authorizer
		}
		return r.whole(ctx, r.serve(ctx, session, request, true))
	}
	if !r.options.Enabled && request.URL != lateURL {
		return failure(errorf(StatusOff, "The schema registry is off on broker %d: set schema.registry.listener", r.options.NodeID))
	}
	response := r.Serve(ctx, req.Session(), request)
	r.counts.request(response)
	return response
}

// serveLog answers with a line of JSON, and then the committed batches from a position.
func (r *Registry) serveLog(_ context.Context, _ *wire.Request, call calls.Call) Response {
	var from position
	if err := json.Unmarshal(call.Body, &from); err != nil {
		return failure(errorf(http.StatusBadRequest, "The request of another node cannot be read"))
	}
	c, err := r.readOwn(from)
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
	body, err := json.Marshal(from)
	if err != nil {
		return c, err
	}
	read := calls.Call{Service: calls.RegistryLog, Method: http.MethodGet, URL: "/", Body: body, For: &calls.Caller{}}
	response, err := r.ask(ctx, l, read)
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
	call, s := c.request.call(), c.session
	if call.For = (&calls.Caller{}); s != (acl.Session{}) {
		call.For = &calls.Caller{Principal: cmp.Or(s.Principal, auth.Anonymous), Host: s.Host}
	}
	response, err := r.ask(ctx, l, call)
	if err != nil {
		return response, c.outcomeUnknown(err)
	}
	if e := response.failure(); e != nil && e.Code == codeLeadershipIsMoving {
		return response, errors.New(e.Message)
	}
	return response, nil
}

// ask sends a request to the leader, and waits only while that broker leads. So a silent broker costs no more than its failover.
func (r *Registry) ask(ctx context.Context, l leader, c calls.Call) (Response, error) {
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
	response, err := responseOf(calls.Send(ctx, r.options.Brokers, r.options.Image.Load(), l.broker, c))
	if err != nil {
		return response, fmt.Errorf("its leader, broker %d, does not answer, or runs a version without a schema registry: %s",
			l.broker, peer.Explain(err))
	}
	return response, nil
}

func (r Request) call() calls.Call {
	return calls.Call{Service: calls.Registry, Method: r.Method, URL: r.URL, Body: r.Body}
}

func responseOf(body []byte, status int, err error) (Response, error) {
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
