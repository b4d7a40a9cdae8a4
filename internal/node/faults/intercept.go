package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

var errInjected = errors.New("a test injected a fault")

// Intercept is for node.TestHooks.
func (s *Set) Intercept(n node.View, next wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		api, client := kmsg.Key(req.Key), *cmp.Or(req.ClientID, new(""))
		if peer.IsClientID(client) { // keeps I1
			return next(ctx, req)
		}
		applies := func(i *Injection) bool {
			f := i.Fault
			return f.API == api && (f.Node == 0 || f.Node == int(n.ID)) && (f.ClientID == "" || f.ClientID == client)
		}
		candidates := s.candidates(applies)
		if len(candidates) == 0 && api != kmsg.ShareFetch {
			return next(ctx, req)
		}
		x := &exchange{set: s, req: req, decoded: api.Request(), next: next, namer: namer{n.Image()}}
		// The body is cloned because a handler may release the request's buffer.
		if wire.NewRequest(req.Key, req.Version, nil, bytes.Clone(req.Body)).Decode(x.decoded) != nil {
			return next(ctx, req) // the handler reports the malformed request
		}
		switch r := x.decoded.(type) {
		case *kmsg.FetchRequest:
			if !slices.ContainsFunc(candidates, needsPartitions) {
				break
			}
			// An incremental fetch does not name its partitions. This error ends the client's session, and it gets no new one.
			if r.SessionEpoch > 0 {
				return wire.Reply(&kmsg.FetchResponse{Version: r.Version, ErrorCode: kerr.FetchSessionIDNotFound.Code})
			}
			r.SessionEpoch, x.changed = -1, true
		case *kmsg.ShareFetchRequest:
			x.session = s.shares.of(ctx)
			x.changed = x.session.complete(r)
		}
		x.parts = x.namer.parts(x.decoded)
		noticed := func(i *Injection) bool { return applies(i) && x.canShow(i.Fault) }
		x.plan, x.resets = s.plan(noticed, x.parts, slices.Contains(divisible, api))
		if len(x.plan.hit) == 0 && !x.changed {
			return next(ctx, req)
		}
		return x.run(ctx)
	}
}

func needsPartitions(i *Injection) bool { return i.Fault.byTopic() || i.Fault.Err != nil }

// candidates returns the active faults that apply, oldest first.
func (s *Set) candidates(applies func(*Injection) bool) []*Injection {
	s.mu.Lock()
	defer s.mu.Unlock()
	return filter(s.active, applies)
}

func filter(all []*Injection, keep func(*Injection) bool) (kept []*Injection) {
	for _, i := range all {
		if keep(i) {
			kept = append(kept, i)
		}
	}
	return kept
}

// plan decides what happens to a request, and counts the hits.
func (s *Set) plan(applies func(*Injection) bool, parts []part, isDivisible bool) (_ plan, resets int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	p := decide(filter(s.active, applies), parts, isDivisible)
	for _, i := range p.hit {
		s.hit(i)
	}
	return p, s.resets
}

// An exchange is a request that faults apply to, up to its response.
type exchange struct {
	req     *wire.Request
	decoded kmsg.Request
	changed bool // decoded differs from the body of req
	next    wire.Handler
	namer   namer
	parts   []part
	plan    plan
	set     *Set
	resets  int           // of the set, when the plan was made
	session *shareSession // nil unless the request is a ShareFetch
}

// canShow reports whether the response has a place for a fault. Most errors of Metadata need a topic. keeps I5
func (x *exchange) canShow(f Fault) bool {
	r, ok := x.decoded.(*kmsg.MetadataRequest)
	if !ok || f.Err == nil || f.Err == kerr.RebootstrapRequired || f.Disconnect {
		return true
	}
	return len(r.Topics) > 0 || slices.ContainsFunc(x.parts, func(p part) bool { return p.topic != "" })
}

func (x *exchange) run(ctx context.Context) wire.Response {
	x.req.Waits()
	if !x.sleep(ctx, x.plan.before) || x.plan.drop {
		return wire.Close(errInjected)
	}
	resp := x.respond(ctx)
	if x.plan.after == 0 && !x.plan.lose {
		return resp
	}
	resp = resp.Await(ctx)
	if !x.sleep(ctx, x.plan.after) || x.plan.lose {
		resp.Done()
		return wire.Close(errInjected)
	}
	return resp
}

// sleep reports whether the connection is still there after the delay.
func (x *exchange) sleep(ctx context.Context, delay time.Duration) bool {
	if delay > 0 {
		x.set.sleep(ctx, delay, x.resets)
	}
	return ctx.Err() == nil
}

// handle gives the handler r in place of the client's request.
func (x *exchange) handle(ctx context.Context, r kmsg.Request) wire.Response {
	if x.changed || r != x.decoded {
		x.req.Body = r.AppendTo(nil)
	}
	return x.next(ctx, x.req)
}

// respond runs the handler as far as the errors of the plan allow, and puts those into the response.
func (x *exchange) respond(ctx context.Context) wire.Response {
	if len(x.plan.errors) == 0 {
		return x.handle(ctx, x.decoded)
	}
	api, first := kmsg.Key(x.req.Key), x.plan.errors[0]
	if api == kmsg.Metadata && first.Fault.Err != kerr.RebootstrapRequired {
		return x.failMetadata(ctx)
	}
	spared := slices.ContainsFunc(x.parts, func(p part) bool { return x.plan.errorOf(p) != first })
	if api != kmsg.Metadata && slices.Contains(divisible, api) && (spared || first.Fault.byTopic()) {
		return x.failParts(ctx)
	}
	if first.Fault.AfterHandling {
		x.handle(ctx, x.decoded).Await(ctx).Done()
	}
	return replyOrClose(x.decoded, errorResponse(x.decoded, first.Fault.Err))
}

// failMetadata always runs the handler, because a response with errors must still list the brokers.
func (x *exchange) failMetadata(ctx context.Context) wire.Response {
	resp := x.decoded.ResponseKind().(*kmsg.MetadataResponse)
	if err := x.next(ctx, x.req).Await(ctx).Decode(resp); err != nil {
		return wire.Close(err)
	}
	for t := range resp.Topics {
		topic := &resp.Topics[t]
		named := x.namer.with(wholeRequest, structOf(topic))
		if i := x.plan.errorOf(named); i != nil {
			topic.ErrorCode, topic.Partitions = i.Fault.Err.Code, nil
		}
		for p := range topic.Partitions {
			partition := &topic.Partitions[p]
			if i := x.plan.errorOf(part{topic: named.topic, partition: int(partition.Partition)}); i != nil {
				partition.ErrorCode, partition.Leader = i.Fault.Err.Code, -1
			}
		}
	}
	return wire.Reply(resp)
}

// failParts handles a request without the parts that fail, and adds their errors to the response. keeps I4
func (x *exchange) failParts(ctx context.Context) wire.Response {
	resp, err := x.handleRest(ctx)
	if err != nil {
		return wire.Close(err)
	}
	x.namer.prune(structOf(resp), x.namer.with(wholeRequest, structOf(x.decoded)), func(p part) bool { return x.plan.errorOf(p) == nil })
	for _, i := range x.plan.errors {
		failing, _, err := x.namer.only(x.decoded, func(p part) bool { return x.plan.errorOf(p) == i })
		if err != nil {
			return wire.Close(err)
		}
		failed := errorResponse(failing, i.Fault.Err)
		if i.Fault.byTopic() {
			clearOuterErrors(structOf(failed))
		}
		x.namer.merge(structOf(resp), structOf(failed))
	}
	return replyOrClose(x.decoded, resp)
}

// handleRest returns the handler's response to the parts that it gets.
func (x *exchange) handleRest(ctx context.Context) (kmsg.Response, error) {
	rest, left, err := x.namer.only(x.decoded, x.plan.handles)
	if err != nil {
		return nil, err
	}
	// A fetch that has an error to report does not wait for records. Each request of a share session advances its epoch.
	switch r := rest.(type) {
	case *kmsg.FetchRequest:
		r.MaxWaitMillis = 0
	case *kmsg.ShareFetchRequest:
		r.MaxWaitMillis, left = 0, true
		x.session.suspendOthers(r)
	case *kmsg.ShareAcknowledgeRequest:
		left = true
	case *kmsg.AddPartitionsToTxnRequest: // Kafka adds all partitions or none
		if left && slices.ContainsFunc(x.parts, func(p part) bool { return !x.plan.handles(p) }) {
			return errorResponse(r, kerr.OperationNotAttempted), nil
		}
	}
	resp := rest.ResponseKind()
	if !left {
		return resp, nil
	}
	handled := x.handle(ctx, rest).Await(ctx)
	if isUnacknowledged(rest) {
		handled.Done()
		return resp, nil
	}
	return resp, handled.Decode(resp)
}
