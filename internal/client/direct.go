package client

import (
	"context"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A Pool sends a request to an address, at the highest version that both sides know. It bounds the wait.
type Pool interface {
	Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error)
}

// A Direct sends each request once, to a broker of the caller's choice. It is for Quire's own requests, which franz-go refuses to
// send, and for a caller that must know which broker answered and whether an answer was lost, which franz-go hides.
type Direct struct {
	Pool    Pool
	Seeds   []string
	Timeout time.Duration // of one request; 0 leaves it to the pool

	mu         lock.Mutex // guards known
	known      []string   // the brokers' addresses, as last seen
	unanswered atomic.Int64
}

// Direct returns a Direct for the same cluster. The caller calls closePool when it is done.
func (a *Admin) Direct() (_ *Direct, closePool func(), _ error) {
	dialer, err := a.peerDialer()
	if err != nil {
		return nil, nil, err
	}
	dialer.Silence = 30 * time.Second // the default is for the nodes of one cluster
	pool := peer.NewPool(dialer)
	return &Direct{Pool: pool, Seeds: slices.Clone(a.servers), Timeout: a.APITimeout}, pool.Close, nil
}

// Ask sends a request to an address. Its error is transient.
func Ask[R kmsg.Response](ctx context.Context, d *Direct, address string, req kmsg.Request) (resp R, _ error) {
	if d.Timeout > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, d.Timeout)
		defer cancel()
	}
	got, err := d.Pool.Request(ctx, address, req)
	if err != nil {
		d.unanswered.Add(1)
		return resp, Transient(err)
	}
	return got.(R), nil
}

// AskAny asks the first broker that answers.
func AskAny[R kmsg.Response](ctx context.Context, d *Direct, req kmsg.Request) (resp R, err error) {
	d.mu.Lock()
	addresses := slices.Concat(d.known, d.Seeds)
	d.mu.Unlock()
	for i, address := range addresses {
		if resp, err = Ask[R](ctx, d, address, req); err == nil {
			if i > 0 { // so that a broker which hangs costs one wait
				d.Prefer(address)
			}
			break
		}
	}
	return resp, err
}

// Prefer makes AskAny begin with an address.
func (d *Direct) Prefer(address string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.known = slices.Insert(slices.DeleteFunc(d.known, func(a string) bool { return a == address }), 0, address)
}

// Remember adds the brokers of a view to those that AskAny tries.
func (d *Direct) Remember(v *View) {
	const formerMax = 64 // brokers that are down, or have another address now
	d.mu.Lock()
	defer d.mu.Unlock()
	if len(d.known) > len(v.Brokers)+formerMax {
		d.known = nil
	}
	for _, address := range v.Addresses() {
		if !slices.Contains(d.known, address) {
			d.known = append(d.known, address)
		}
	}
}

// Unanswered counts the requests that got no response.
func (d *Direct) Unanswered() int64 { return d.unanswered.Load() }

// At sends requests to one broker.
func (d *Direct) At(address string) Requests {
	return func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		return Ask[kmsg.Response](ctx, d, address, withoutHandshake(req))
	}
}

// AnyBroker sends requests as AskAny does.
func (d *Direct) AnyBroker() Requests {
	return func(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
		return AskAny[kmsg.Response](ctx, d, withoutHandshake(req))
	}
}

// UpTo limits the version of a request that a Direct sends.
type UpTo struct {
	kmsg.Request
	Version int16
}

func (r UpTo) MaxVersion() int16 { return r.Version }

// withoutHandshake limits ApiVersions to version 0, which every broker knows and which needs no name of the client's software.
func withoutHandshake(req kmsg.Request) kmsg.Request {
	if req.Key() == kmsg.ApiVersions.Int16() {
		return UpTo{req, 0}
	}
	return req
}
