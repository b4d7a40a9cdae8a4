package controller

import (
	"cmp"
	"context"
	"crypto/hmac"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

const (
	// levelTokens is 3.6-IV2, the first metadata.version with delegation tokens.
	levelTokens int16 = 14
	// Every authenticated user may create tokens, so their size and number are bounded.
	tokenBytesMax         = 16 << 10
	tokensPerRequesterMax = 10_000
	// tokenRemovalsMax bounds one batch of the expiry check.
	tokenRemovalsMax = 1000
)

func (c *Controller) tokenSecret() string { return c.options.Static["delegation.token.secret.key"] }

// writeToken writes the record that decide returns, if the cluster has tokens and the requester may manage them.
func (c *Controller) writeToken(ctx context.Context, decide func(img *metadata.Image, nowMs int64) (kmeta.Record, error)) error {
	if !acl.FromContext(ctx).Principal.MayManageTokens() {
		return kerr.DelegationTokenRequestNotAllowed
	}
	return c.write(ctx, func(d draft) ([]kmeta.Record, error) {
		switch {
		case c.tokenSecret() == "":
			return nil, kerr.DelegationTokenAuthDisabled
		case d.img.MetadataVersion() < levelTokens:
			return nil, kerr.UnsupportedVersion
		}
		rec, err := decide(d.img, time.Now().UnixMilli())
		if err != nil {
			return nil, err
		}
		return []kmeta.Record{rec}, nil
	})
}

// tokenPeriod returns the requested period if it is positive and within the setting key, and otherwise the setting.
func (c *Controller) tokenPeriod(key string, requestedMs int64) int64 {
	if limit := c.static(key).Int64(); requestedMs <= 0 || requestedMs > limit {
		return limit
	}
	return requestedMs
}

func addMillis(nowMs, periodMs int64) int64 { return nowMs + min(periodMs, math.MaxInt64-nowMs) }

func tokenExpired(t *metadata.DelegationToken, nowMs int64) bool {
	return min(t.ExpirationTimestamp, t.MaxTimestamp) < nowMs
}

func (c *Controller) createToken(ctx context.Context, r *kmsg.CreateDelegationTokenRequest) *kmsg.CreateDelegationTokenResponse {
	session := acl.FromContext(ctx)
	owner := session.Principal
	if r.OwnerPrincipalName != nil && *r.OwnerPrincipalName != "" {
		owner = auth.Principal{Type: *cmp.Or(r.OwnerPrincipalType, new("")), Name: *r.OwnerPrincipalName}
	}
	resp := r.ResponseKind().(*kmsg.CreateDelegationTokenResponse)
	resp.PrincipalType, resp.PrincipalName = owner.Type, owner.Name
	resp.TokenRequesterPrincipalType, resp.TokenRequesterPrincipalName = session.Principal.Type, session.Principal.Name
	resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = -1, -1, -1
	t, err := newToken(session, owner, r.Renewers)
	if err == nil {
		err = c.writeToken(ctx, func(img *metadata.Image, nowMs int64) (kmeta.Record, error) {
			t.IssueTimestamp = nowMs
			t.MaxTimestamp = addMillis(nowMs, c.tokenPeriod("delegation.token.max.lifetime.ms", r.MaxLifetimeMillis))
			t.ExpirationTimestamp = min(t.MaxTimestamp, addMillis(nowMs, c.static("delegation.token.expiry.time.ms").Int64()))
			return t, checkTokenCount(img, t.Requester)
		})
	}
	resp.ErrorCode = errorCode(cmp.Or(c.refusal, err))
	if err == nil {
		resp.IssueTimestamp, resp.ExpiryTimestamp, resp.MaxTimestamp = t.IssueTimestamp, t.ExpirationTimestamp, t.MaxTimestamp
		resp.TokenID, resp.HMAC = t.TokenID, auth.TokenHMAC(c.tokenSecret(), t.TokenID)
	}
	return resp
}

// newToken checks the principals of a token, and returns it without its timestamps.
func newToken(
	session acl.Session, owner auth.Principal, renewers []kmsg.CreateDelegationTokenRequestRenewer,
) (*metadata.DelegationToken, error) {
	isOwn := owner.String() == session.Principal.String()
	switch {
	case !session.Principal.MayManageTokens():
		return nil, kerr.DelegationTokenRequestNotAllowed
	case isOwn && session.Principal.Groups != "": // a login with the token would have no groups, and so escape their Deny ACLs
		return nil, kerr.DelegationTokenRequestNotAllowed
	case !isOwn && !session.Allowed(acl.CreateTokens, acl.User, owner.String()):
		return nil, kerr.DelegationTokenAuthorizationFailed
	}
	t := &metadata.DelegationToken{TokenID: kmeta.RandomUUID().String(), Owner: owner.String(), Requester: session.Principal.String()}
	size := len(t.Owner)
	for _, renewer := range renewers {
		if renewer.PrincipalType != auth.UserType {
			return nil, kerr.InvalidPrincipalType
		}
		name := auth.User(renewer.PrincipalName).String()
		t.Renewers = append(t.Renewers, name)
		size += len(name)
	}
	if size > tokenBytesMax {
		return nil, kerr.InvalidRequest
	}
	return t, nil
}

func checkTokenCount(img *metadata.Image, requester string) error {
	count := 0
	for t := range img.DelegationTokens() {
		if t.Requester == requester {
			count++
		}
	}
	if count >= tokensPerRequesterMax {
		return kerr.PolicyViolation
	}
	return nil
}

func (c *Controller) renewToken(ctx context.Context, r *kmsg.RenewDelegationTokenRequest) *kmsg.RenewDelegationTokenResponse {
	resp := r.ResponseKind().(*kmsg.RenewDelegationTokenResponse)
	periodMs := c.tokenPeriod("delegation.token.expiry.time.ms", r.RenewTimeMillis)
	resp.ExpiryTimestamp, resp.ErrorCode = c.setTokenExpiry(ctx, r.HMAC, periodMs, true)
	return resp
}

func (c *Controller) expireToken(ctx context.Context, r *kmsg.ExpireDelegationTokenRequest) *kmsg.ExpireDelegationTokenResponse {
	resp := r.ResponseKind().(*kmsg.ExpireDelegationTokenResponse)
	resp.ExpiryTimestamp, resp.ErrorCode = c.setTokenExpiry(ctx, r.HMAC, r.ExpiryPeriodMillis, false)
	return resp
}

// setTokenExpiry makes a token expire after periodMs, or removes the token if periodMs is negative.
func (c *Controller) setTokenExpiry(ctx context.Context, secret []byte, periodMs int64, renewal bool) (expiryMs int64, code int16) {
	requester := acl.FromContext(ctx).Principal
	var id string
	var searched *metadata.Image
	if c.refusal == nil && requester.MayManageTokens() { // searching all tokens on the writer goroutine would delay other writes
		searched = c.Image()
		id = c.findToken(secret, searched, metadata.Empty())
	}
	err := c.writeToken(ctx, func(img *metadata.Image, nowMs int64) (kmeta.Record, error) {
		if id == "" {
			id = c.findToken(secret, img, searched)
		}
		t := img.DelegationToken(id)
		switch who := requester.String(); {
		case t == nil:
			return nil, kerr.DelegationTokenNotFound
		case renewal && tokenExpired(t, nowMs):
			return nil, kerr.DelegationTokenExpired
		case who != t.Owner && !slices.Contains(t.Renewers, who):
			return nil, kerr.DelegationTokenOwnerMismatch
		case periodMs < 0:
			expiryMs = nowMs
			return &kmeta.RemoveDelegationTokenRecord{TokenID: id}, nil
		case tokenExpired(t, nowMs):
			return nil, kerr.DelegationTokenExpired
		}
		next := *t
		expiryMs = min(t.MaxTimestamp, addMillis(nowMs, periodMs))
		next.ExpirationTimestamp = expiryMs
		return &next, nil
	})
	code = errorCode(cmp.Or(c.refusal, err))
	if err != nil {
		return -1, code
	}
	return expiryMs, 0
}

// findToken returns the id of the token whose HMAC is secret, or "". It skips the tokens in searched, an earlier image that was
// searched already.
func (c *Controller) findToken(secret []byte, img, searched *metadata.Image) string {
	for t := range img.DelegationTokens() {
		if searched.DelegationToken(t.TokenID) == nil && hmac.Equal(secret, auth.TokenHMAC(c.tokenSecret(), t.TokenID)) {
			return t.TokenID
		}
	}
	return ""
}

// runTokenExpiry removes expired tokens from the metadata. Logins refuse an expired token even before it is removed.
func (c *Controller) runTokenExpiry() {
	interval := c.static("delegation.token.expiry.check.interval.ms").Duration(time.Millisecond)
	for timing.Sleep(c.ctx, interval) {
		for more := c.active(); more; {
			err := c.write(c.ctx, func(d draft) (recs []kmeta.Record, _ error) {
				nowMs := time.Now().UnixMilli()
				for t := range d.img.DelegationTokens() {
					if tokenExpired(t, nowMs) && len(recs) < tokenRemovalsMax {
						recs = append(recs, &kmeta.RemoveDelegationTokenRecord{TokenID: t.TokenID})
					}
				}
				more = len(recs) == tokenRemovalsMax
				return recs, nil
			})
			if err != nil {
				c.logger.Warn("cannot remove expired delegation tokens", "error", err)
				break
			}
		}
	}
}
