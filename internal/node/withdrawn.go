package node

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire"
)

// expiryCheckMax bounds the wait for a token's expiry, which is a time of the wall clock.
const expiryCheckMax = 5 * time.Second

// closeWithdrawn closes the connections of each user and token that is deleted or expires, until ctx ends. It follows the committed
// metadata, so that it acts even while the broker is busy with an earlier change.
func (s *shared) closeWithdrawn(ctx context.Context, server *wire.Server) {
	var checked any      // the version of the credentials at the last check
	var expiry time.Time // the first one after the last check, or zero
	for {
		state, changed := s.quorum.metadataLog.State().Watch()
		version, now := state.Image.CredentialsVersion(), time.Now()
		if version != checked || (!expiry.IsZero() && !now.Before(expiry)) {
			checked, expiry = version, nextTokenExpiry(state.Image, now)
			if count := server.CloseWithdrawn(); count > 0 {
				s.log.Info("closed connections whose user or delegation token no longer exists", "connections", count)
			}
		}
		var due <-chan time.Time
		if !expiry.IsZero() {
			due = time.After(min(time.Until(expiry), expiryCheckMax))
		}
		select {
		case <-changed:
		case <-due:
		case <-ctx.Done():
			return
		}
	}
}

// nextTokenExpiry returns the zero value if no delegation token expires after now.
func nextTokenExpiry(img *metadata.Image, now time.Time) (next time.Time) {
	for t := range img.DelegationTokens() {
		if at := time.UnixMilli(t.ExpirationTimestamp); at.After(now) && (next.IsZero() || at.Before(next)) {
			next = at
		}
	}
	return next
}
