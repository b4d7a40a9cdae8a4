package node

import (
	"context"
	"errors"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
)

const (
	// resolveTimeout limits one round of lookups.
	resolveTimeout = 2 * time.Second
	// resolveRetry is the pause before the next round, while a host has no address.
	resolveRetry = 10 * time.Second
	// lookupsMax bounds the concurrent lookups.
	lookupsMax = 16
)

// A hostResolver finds the addresses of the hosts that have a connection limit. A host keeps its addresses when a lookup fails.
// The zero value is ready for use.
type hostResolver struct {
	lookup func(ctx context.Context, network, host string) ([]netip.Addr, error) // nil: the system's

	mu        lock.Mutex // is held for a whole round, so that an older round cannot undo a newer one
	addresses map[string][]netip.Addr
	apply     func(map[string][]netip.Addr)
	retrying  bool
}

// follow replaces the hosts, and passes their addresses to apply: now, and again until each host has one.
func (r *hostResolver) follow(p *process, hosts []string, apply func(map[string][]netip.Addr)) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.apply = apply
	err := r.resolve(p.running, hosts)
	if err == nil {
		return
	}
	p.log.Error("the connection limit of a host does not apply until its name resolves", "error", err)
	if !r.retrying {
		r.retrying = true
		p.background.Go(func() { r.retry(p.running) })
	}
}

func (r *hostResolver) retry(ctx context.Context) {
	for again := true; again && timing.Sleep(ctx, resolveRetry); {
		r.mu.Lock()
		again = r.resolve(ctx, slices.Sorted(maps.Keys(r.addresses))) != nil
		r.retrying = again
		r.mu.Unlock()
	}
}

// resolve runs one round, and returns the errors of the hosts that have no address. mu is held.
func (r *hostResolver) resolve(ctx context.Context, hosts []string) error {
	ctx, cancel := context.WithTimeout(ctx, resolveTimeout)
	defer cancel()
	if r.lookup == nil {
		r.lookup = net.DefaultResolver.LookupNetIP
	}
	found, errs := make([][]netip.Addr, len(hosts)), make([]error, len(hosts))
	var lookups sync.WaitGroup
	slots := make(chan struct{}, lookupsMax)
	for i, host := range hosts {
		slots <- struct{}{}
		lookups.Go(func() {
			found[i], errs[i] = r.lookup(ctx, "ip", host)
			<-slots
		})
	}
	lookups.Wait()
	addresses := map[string][]netip.Addr{}
	for i, host := range hosts {
		if known := r.addresses[host]; errs[i] != nil && known != nil {
			found[i], errs[i] = known, nil
		}
		addresses[host] = found[i]
	}
	r.addresses = addresses
	r.apply(addresses)
	return errors.Join(errs...)
}
