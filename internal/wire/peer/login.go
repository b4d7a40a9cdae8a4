package peer

import (
	"context"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// renewPercent is the part of a SASL session after which the connection logs in again. Tokens are replaced before that.
const renewPercent = 85

func (c *Conn) expiring() bool { return !c.renewAt.IsZero() && time.Now().After(c.renewAt) }

// renew re-authenticates if it is due (KIP-368).
func (c *Conn) renew(ctx context.Context) error {
	if !c.expiring() {
		return nil
	}
	return c.login(ctx)
}

func (c *Conn) login(ctx context.Context) error {
	c.renewAt = time.Time{}
	lifetimeMs, err := c.authenticate(ctx)
	if err != nil {
		c.Close()
		return fmt.Errorf("%s login at %s: %w", c.mechanism.Name(), c.address, err)
	}
	if lifetimeMs > 0 {
		now, lifetime := time.Now(), time.Duration(min(lifetimeMs, math.MaxInt32))*time.Millisecond
		c.renewAt, c.expiresAt = now.Add(lifetime*renewPercent/100), now.Add(lifetime)
	}
	return nil
}

func (c *Conn) authenticate(ctx context.Context) (lifetimeMs int64, err error) {
	handshake, err := (&kmsg.SASLHandshakeRequest{Mechanism: c.mechanism.Name()}).RequestWith(ctx, c)
	if err != nil {
		return 0, err
	}
	if err := kerr.ErrorForCode(handshake.ErrorCode); err != nil {
		return 0, err
	}
	session, token, err := c.mechanism.Authenticate(ctx, c.address)
	for done := false; err == nil && (!done || len(token) > 0); {
		var resp *kmsg.SASLAuthenticateResponse
		if resp, err = (&kmsg.SASLAuthenticateRequest{SASLAuthBytes: token}).RequestWith(ctx, c); err != nil {
			break
		}
		lifetimeMs, token = resp.SessionLifetimeMillis, nil
		switch err = kerr.ErrorForCode(resp.ErrorCode); {
		case err != nil && resp.ErrorMessage != nil:
			err = fmt.Errorf("%w %s", err, *resp.ErrorMessage)
		case err == nil && !done:
			done, token, err = session.Challenge(slices.Clone(resp.SASLAuthBytes))
		}
	}
	return lifetimeMs, err
}
