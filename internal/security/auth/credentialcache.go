package auth

import (
	"context"
	"sync"
	"time"
)

const (
	// refreshPercent is the part of a credential's lifetime after which it is replaced.
	refreshPercent = 80
	// refreshIntervalMax limits how long a credential is used after its issuer's keys have changed.
	refreshIntervalMax = 10 * time.Minute
	// refreshIntervalMin protects the issuer from reconnecting clients.
	refreshIntervalMin = time.Second
	// refreshWaitMax is how long a login waits for a new credential while the old one is valid.
	refreshWaitMax = 200 * time.Millisecond
)

// A CredentialCache holds a client's token or ticket, and replaces it on demand. While the issuer is down, the old one
// is used until it expires. The zero value is ready for use.
type CredentialCache[T any] struct {
	mu               sync.Mutex // guards the fields below
	value            T
	err              error // of the last fetch
	expires, refresh time.Time
	fetching         chan struct{} // closed when the running fetch ends; nil: none runs
}

// Get returns the credential. fetch must bound its own time: it outlives ctx, so that an issuer that is slower than one
// login's timeout still serves the next login.
func (c *CredentialCache[T]) Get(ctx context.Context, fetch func() (T, time.Time, error)) (value T, err error) {
	c.mu.Lock()
	var patience <-chan time.Time
	if c.fetching == nil && !time.Now().Before(c.refresh) {
		c.fetching = make(chan struct{})
		go func() { c.store(fetch()) }()
	}
	fetching := c.fetching
	if time.Now().Before(c.expires) {
		patience = time.After(refreshWaitMax)
	}
	c.mu.Unlock()
	if fetching != nil {
		select {
		case <-fetching:
		case <-patience:
		case <-ctx.Done():
			return value, ctx.Err()
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil && !time.Now().Before(c.expires) {
		return value, c.err
	}
	return c.value, nil
}

func (c *CredentialCache[T]) store(value T, expires time.Time, err error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	interval := refreshIntervalMin
	if c.err = err; err == nil {
		c.value, c.expires = value, expires
		interval = min(max(time.Until(expires)/100*refreshPercent, interval), refreshIntervalMax)
	}
	c.refresh = time.Now().Add(interval)
	close(c.fetching)
	c.fetching = nil
}
