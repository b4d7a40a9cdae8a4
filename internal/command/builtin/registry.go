package builtin

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/serde"
)

// ErrNoRegistry means that the brokers that answer do not serve a schema registry.
var ErrNoRegistry = errors.New("no broker serves a schema registry (schema.registry.listener)")

const (
	// headStart is how long one broker is asked for the registry before all others are.
	headStart = 200 * time.Millisecond
	// latecomerWait is how long the search waits for silent brokers, once one has answered that it has no registry.
	latecomerWait = 2 * time.Second
	searchTimeout = 10 * time.Second
)

// A Registry is the cluster's own schema registry, reached over Kafka connections with the command's login.
// It connects at its first use, and is safe for concurrent use.
type Registry struct {
	*serde.Registry
	admin  *client.Admin
	failed atomic.Pointer[string] // the address that has failed since the last choice

	searching chan struct{} // has one slot, which guards the fields below
	direct    *client.Direct
	closePool func()
	broker    string // the address of one that serves the registry; "" if none is known
}

// NewRegistry sends nothing yet. The caller must close the result.
func NewRegistry(a *client.Admin) *Registry {
	b := &Registry{admin: a, searching: make(chan struct{}, 1)}
	b.Registry = serde.NewBuiltInRegistry(schemaregistry.Transport(b.send))
	return b
}

// Close ends the lookups and the connections.
func (b *Registry) Close() {
	b.Registry.Close()
	if b.closePool != nil {
		b.closePool()
	}
}

// Find looks for a broker that serves the registry. Its error may be ErrNoRegistry.
func (b *Registry) Find(ctx context.Context) error {
	_, err := b.choose(ctx)
	return err
}

// send turns to another broker if one fails. A deletion is not repeated, because its second answer would hide its outcome.
func (b *Registry) send(ctx context.Context, r schemaregistry.Request) (response schemaregistry.Response, err error) {
	for range 2 {
		var address string
		if address, err = b.choose(ctx); err != nil {
			return response, err
		}
		response, err = b.ask(ctx, address, r)
		if err == nil && response.Status != schemaregistry.StatusOff && response.Status != http.StatusServiceUnavailable {
			break
		}
		b.failed.Store(&address)
		if err != nil && r.Method == http.MethodDelete {
			return response, fmt.Errorf("%w; the deletion may have happened", err)
		}
		if ctx.Err() != nil {
			break
		}
	}
	return response, err
}

func (b *Registry) ask(ctx context.Context, address string, r schemaregistry.Request) (schemaregistry.Response, error) {
	return schemaregistry.OverKafka(brokerAt{b.direct.Pool, address})(ctx, r)
}

type brokerAt struct {
	pool    client.Pool
	address string
}

func (b brokerAt) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return b.pool.Request(ctx, b.address, req)
}

// choose returns the address of a broker that serves the registry. One that has just failed is asked last.
func (b *Registry) choose(ctx context.Context) (_ string, err error) {
	select {
	case b.searching <- struct{}{}:
		defer func() { <-b.searching }()
	case <-ctx.Done():
		return "", ctx.Err()
	}
	failed := *cmp.Or(b.failed.Swap(nil), new(""))
	if b.broker != "" && b.broker != failed {
		return b.broker, nil
	}
	if b.direct == nil {
		if b.direct, b.closePool, err = b.admin.Direct(); err != nil {
			return "", err
		}
	}
	if i := slices.Index(b.direct.Seeds, failed); i >= 0 {
		b.direct.Seeds = append(slices.Delete(b.direct.Seeds, i, i+1), failed)
	}
	b.broker, err = b.search(ctx, b.direct.Seeds)
	return b.broker, err
}

// probe returns nil if a broker serves the registry. Kafka and earlier releases of Quire close the connection.
func (b *Registry) probe(ctx context.Context, address string) error {
	response, err := b.ask(ctx, address, schemaregistry.Request{Method: http.MethodGet, URL: "/"})
	if errors.Is(err, io.EOF) || oserror.Reset(err) || response.Status == schemaregistry.StatusOff {
		return ErrNoRegistry
	}
	return err
}

// search returns the first address that answers as a registry.
func (b *Registry) search(ctx context.Context, addresses []string) (string, error) {
	var probing sync.WaitGroup
	defer probing.Wait()
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	type answer struct {
		address string
		err     error
	}
	answers := make(chan answer, len(addresses))
	waiting, askAll := context.WithTimeout(ctx, headStart)
	defer askAll()
	for i, address := range addresses {
		probing.Go(func() {
			if i > 0 {
				<-waiting.Done()
			}
			if ctx.Err() != nil {
				answers <- answer{address, ctx.Err()}
				return
			}
			answers <- answer{address, b.probe(ctx, address)}
		})
	}
	var silent []string
	var cause error
	var giveUp *time.Timer
	for range addresses {
		switch a := <-answers; {
		case a.err == nil:
			cancel() // before the others are released
			return a.address, nil
		case !errors.Is(a.err, ErrNoRegistry):
			silent, cause = append(silent, a.address), cmp.Or(cause, a.err)
		case giveUp == nil:
			giveUp = time.AfterFunc(latecomerWait, cancel)
			defer giveUp.Stop()
		}
		askAll()
	}
	switch {
	case giveUp == nil:
		return "", fmt.Errorf("no broker answers for the schema registry: %w", cause)
	case len(silent) > 0:
		return "", fmt.Errorf("%w, but %s did not answer", ErrNoRegistry, strings.Join(silent, ", "))
	}
	return "", ErrNoRegistry
}
