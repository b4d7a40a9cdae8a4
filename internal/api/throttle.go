package api

import (
	"context"
	"math"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/wire"
)

// throttledByGuard is false for the APIs that also have a byte quota and throttle themselves, and for those that are exempt.
func throttledByGuard(key kmsg.Key) bool {
	switch key {
	case kmsg.Produce, kmsg.Fetch, kmsg.ShareFetch, kmsg.WriteTxnMarkers, kmsg.SASLHandshake, kmsg.SASLAuthenticate, kmsg.ApiVersions:
		return false
	}
	return true
}

func quotaClient(req *wire.Request) quota.Client {
	s := req.Session()
	return quota.Client{User: s.Principal.Name, ID: s.ClientID}
}

// throttle mutes the connection and returns the response's throttle time.
func throttle(req *wire.Request, wait time.Duration) int32 {
	req.Throttle(wait)
	return int32(wait.Milliseconds())
}

// throttled applies the request time quota, or the throttle time that the controller has set if that is longer.
func (n *Node) throttled(handle wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		resp := handle(ctx, req)
		if !n.Quotas.Enabled() {
			return resp
		}
		now := time.Now()
		wait := n.Quotas.Handled(quotaClient(req), req.Busy(now), now)
		return resp.After(func(resp wire.Response) wire.Response {
			if m, ok := resp.Message().(kmsg.ThrottleResponse); ok {
				set, _ := m.Throttle()
				m.(kmsg.SetThrottleResponse).SetThrottle(throttle(req, max(wait, time.Duration(set)*time.Millisecond)))
			} else {
				req.Throttle(wait)
			}
			return resp
		})
	}
}

// throttleProduce counts a produce request and returns its throttle time in milliseconds.
func (n *Node) throttleProduce(req *wire.Request, acks int16) int32 {
	if !n.Quotas.Enabled() {
		return 0
	}
	client, now := quotaClient(req), time.Now()
	wait := n.Quotas.Produced(client, int64(len(req.Body)), now)
	if acks != 0 {
		wait = max(wait, n.Quotas.Handled(client, req.Busy(now), now))
	}
	return throttle(req, wait)
}

// fetchQuotaBytes is the most that a consumer may fetch at once under its quota.
func (n *Node) fetchQuotaBytes(req *wire.Request) int32 {
	if !n.Quotas.Enabled() {
		return math.MaxInt32
	}
	return n.Quotas.FetchBytesMax(quotaClient(req))
}

// throttleFetch counts a consumer's fetch and returns its throttle time in milliseconds. If there is one, the records
// are not counted and must not be sent.
func (n *Node) throttleFetch(req *wire.Request, recordBytes int64) int32 {
	if !n.Quotas.Enabled() {
		return 0
	}
	client, now := quotaClient(req), time.Now()
	wait := n.Quotas.Handled(client, req.Busy(now), now)
	if wait == 0 {
		var conn uint64
		if req.Conn != nil {
			conn = req.Conn.ID()
		}
		wait = n.Quotas.Fetch(client, conn, recordBytes, now)
	}
	return throttle(req, wait)
}

// throttleShareFetch counts a ShareFetch response and returns its throttle time in milliseconds. The records are sent
// regardless: they are acquired, and dropping them would use up a delivery attempt.
func (n *Node) throttleShareFetch(req *wire.Request, bytes int64) int32 {
	if !n.Quotas.Enabled() {
		return 0
	}
	client, now := quotaClient(req), time.Now()
	return throttle(req, max(n.Quotas.Handled(client, req.Busy(now), now), n.Quotas.Fetched(client, bytes, now)))
}
