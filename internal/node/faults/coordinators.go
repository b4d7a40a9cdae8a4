package faults

import (
	"context"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/wire"
)

// loadWaitMax bounds how long a request is held for a coordinator that is loading.
const loadWaitMax = 100 * time.Millisecond

// AwaitCoordinator retries a client's first request to a coordinator while the coordinator loads its partition. On a
// new node, that request often arrives during the load. The client would then back off for far longer than the load
// takes.
func AwaitCoordinator(_ node.View, next wire.Handler) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		resp := next(ctx, req)
		switch kmsg.Key(req.Key) {
		case kmsg.JoinGroup, kmsg.ConsumerGroupHeartbeat, kmsg.ShareGroupHeartbeat, kmsg.InitProducerID:
			req.Waits()
			resp = resp.Await(ctx)
			for coordinatorIsLoading(resp) && time.Since(req.Received) < loadWaitMax &&
				timing.Sleep(ctx, time.Millisecond) {
				resp.Done()
				resp = next(ctx, req).Await(ctx)
			}
		}
		return resp
	}
}

func coordinatorIsLoading(resp wire.Response) (found bool) {
	resp.ErrorCodes(func(code int16) { found = found || code == kerr.CoordinatorLoadInProgress.Code })
	return found
}
