package faults

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"reflect"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Fault selects requests and says what happens to them. quiretest.Fault, which converts to it, documents the fields.
type Fault struct {
	API      kmsg.Key
	Topic    string
	ClientID string
	Node     int
	Times    int

	Delay         time.Duration
	Err           *kerr.Error
	Disconnect    bool
	AfterHandling bool
}

// A Set of faults can change while nodes run. The zero value is empty. It is safe for concurrent use.
type Set struct {
	mu     sync.Mutex
	active []*Injection
	shares shareSessions
}

// An Injection is a fault that was added to a set.
type Injection struct {
	fault Fault
	set   *Set
	hits  atomic.Int64
}

// Inject adds a fault for requests that arrive from now on. If several faults select a request, the oldest applies.
func (f *Set) Inject(fault Fault) *Injection {
	f.mu.Lock()
	defer f.mu.Unlock()
	i := &Injection{fault: fault, set: f}
	f.active = append(f.active, i)
	return i
}

// Hits returns the number of requests that the fault has applied to.
func (i *Injection) Hits() int { return int(i.hits.Load()) }

// Remove ends the fault. A request that is already being delayed waits out its delay.
func (i *Injection) Remove() {
	i.set.mu.Lock()
	defer i.set.mu.Unlock()
	i.set.active = slices.DeleteFunc(i.set.active, func(other *Injection) bool { return other == i })
}

var errInjected = errors.New("a test injected a fault")

// match returns the fault that applies to a request, and counts the hit. It also returns the decoded request, which is
// nil if no fault applies.
func (f *Set) match(ctx context.Context, n *node.Node, req *wire.Request) (Fault, kmsg.Request) {
	sessionTopics := f.shares.topics(ctx, req)
	f.mu.Lock()
	defer f.mu.Unlock()
	client := *cmp.Or(req.ClientID, new(""))
	for at, i := range f.active {
		fault := i.fault
		otherNode, otherClient := fault.Node != 0 && fault.Node != int(n.ID()), fault.ClientID != "" && fault.ClientID != client
		if fault.API.Int16() != req.Key || peer.IsClientID(client) || otherNode || otherClient { // keeps I1
			continue
		}
		// The body is cloned because a handler may release the request's buffer.
		r, cloned := fault.API.Request(), wire.NewRequest(req.Key, req.Version, nil, bytes.Clone(req.Body))
		if cloned.Decode(r) != nil {
			break // the handler reports the malformed request
		}
		// An incremental fetch does not name its partitions. This error makes the client send a full fetch.
		if fetch, ok := r.(*kmsg.FetchRequest); ok && fetch.SessionEpoch > 0 && (fault.Topic != "" || fault.Err != nil) {
			return Fault{Err: kerr.FetchSessionIDNotFound}, r
		}
		if fault.Topic != "" && !namesTopic(reflect.ValueOf(r).Elem(), "", fault.Topic, n.Image()) &&
			!namesTopic(reflect.ValueOf(sessionTopics), "", fault.Topic, n.Image()) {
			continue
		}
		if i.hits.Add(1) == int64(fault.Times) {
			f.active = slices.Delete(f.active, at, at+1)
		}
		return fault, r
	}
	return Fault{}, nil
}

// Intercept is for node.TestHooks.
func (f *Set) Intercept(n *node.Node, next wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		fault, r := f.match(ctx, n, req)
		if r == nil {
			return next(ctx, req)
		}
		req.Waits()
		var resp wire.Response
		// A Metadata response with an error must still list the brokers, so its handler always runs.
		handled := fault.AfterHandling || (fault.API == kmsg.Metadata && fault.Err != nil)
		if handled {
			resp = next(ctx, req).Await(ctx)
		}
		switch {
		case !timing.Sleep(ctx, fault.Delay) || fault.Disconnect:
			resp.Done()
			return wire.Close(errInjected)
		case fault.Err != nil:
			return errorResponse(r, resp, fault.Err)
		case handled:
			return resp
		}
		return next(ctx, req)
	}
}

// namesTopic reports whether v, the value of the request field called field, contains the topic's name or id.
func namesTopic(v reflect.Value, field, topic string, img *metadata.Image) bool {
	switch v = reflect.Indirect(v); v.Kind() {
	case reflect.String:
		return (strings.Contains(field, "Topic") || field == "ResourceName") && v.String() == topic
	case reflect.Array:
		t := img.Topic(topic)
		return t != nil && v.Interface() == [16]byte(t.ID)
	case reflect.Slice:
		for i := 0; i < v.Len() && v.Type() != reflect.TypeFor[[]byte](); i++ {
			if namesTopic(v.Index(i), field, topic, img) {
				return true
			}
		}
	case reflect.Struct:
		for f, value := range v.Fields() {
			if f.IsExported() && namesTopic(value, f.Name, topic, img) {
				return true
			}
		}
	}
	return false
}
