package api

import (
	"context"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/wire"
)

// DescribeDelegationToken, versions 1-3: v2 is flexible, v3 names the requester. The controller answers the other token APIs.

func (h *Metadata) handleDescribeDelegationToken(_ context.Context, req *wire.Request) wire.Response {
	var r kmsg.DescribeDelegationTokenRequest
	if err := req.Decode(&r); err != nil {
		return wire.Close(err)
	}
	resp := r.ResponseKind().(*kmsg.DescribeDelegationTokenResponse)
	img, requester := h.Image(), req.Session().Principal
	secret := h.Config(img).Static["delegation.token.secret.key"]
	switch {
	case !requester.MayManageTokens():
		resp.ErrorCode = kerr.DelegationTokenRequestNotAllowed.Code
		return wire.Reply(resp)
	case secret == "":
		resp.ErrorCode = kerr.DelegationTokenAuthDisabled.Code
		return wire.Reply(resp)
	}
	asked := map[string]bool{}
	for _, o := range r.Owners {
		asked[o.PrincipalType+":"+o.PrincipalName] = true
	}
	for t := range img.DelegationTokens() {
		parties := append([]string{t.Owner, t.Requester}, t.Renewers...)
		if r.Owners != nil && !slices.ContainsFunc(parties, func(p string) bool { return asked[p] }) {
			continue
		}
		if slices.Contains(parties, requester.String()) || req.Has(acl.Describe, acl.DelegationToken, t.TokenID) ||
			req.Has(acl.DescribeTokens, acl.User, t.Owner) {
			resp.TokenDetails = append(resp.TokenDetails, describeToken(t, secret))
		}
	}
	return wire.Reply(resp)
}

func describeToken(t *metadata.DelegationToken, secret string) kmsg.DescribeDelegationTokenResponseTokenDetail {
	d := kmsg.DescribeDelegationTokenResponseTokenDetail{
		TokenID: t.TokenID, HMAC: auth.TokenHMAC(secret, t.TokenID),
		IssueTimestamp: t.IssueTimestamp, ExpiryTimestamp: t.ExpirationTimestamp, MaxTimestamp: t.MaxTimestamp,
	}
	d.PrincipalType, d.PrincipalName, _ = strings.Cut(t.Owner, ":")
	d.TokenRequesterPrincipalType, d.TokenRequesterPrincipalName, _ = strings.Cut(t.Requester, ":")
	for _, renewer := range t.Renewers {
		kind, name, _ := strings.Cut(renewer, ":")
		d.Renewers = append(d.Renewers, kmsg.DescribeDelegationTokenResponseTokenDetailRenewer{PrincipalType: kind, PrincipalName: name})
	}
	return d
}
