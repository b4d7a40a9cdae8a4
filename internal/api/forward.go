package api

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// A Forwarder gets the active controller's response to a client's admin request.
type Forwarder func(context.Context, kmsg.Request, acl.Session) kmsg.Response

// forwardTimeout bounds the wait for an active controller. It is below the clients' default request
// timeout, so that they get the cause.
const forwardTimeout = 20 * time.Second

// adminRow serves one of the controller's admin APIs through forward.
func (h *Metadata) adminRow(a controller.API, forward Forwarder) wire.API {
	return row(a.Key, a.Min, a.Max, func(ctx context.Context, req *wire.Request) wire.Response {
		r := a.Key.Request()
		if err := req.Decode(r); err != nil {
			return wire.Close(err)
		}
		ctx, cancel := context.WithTimeout(ctx, forwardTimeout)
		defer cancel()
		req.Waits()
		if alter, ok := r.(*kmsg.IncrementalAlterConfigsRequest); ok {
			forwardRest := func(rest *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
				return h.forwardChecked(ctx, rest, req.Session(), forward).(*kmsg.IncrementalAlterConfigsResponse)
			}
			return wire.Reply(h.alterIncrementally(req, alter, forwardRest))
		}
		resp := h.forwardChecked(ctx, r, req.Session(), forward)
		if a.Key == kmsg.CreateDelegationToken && req.Conn.LoginWithdrawn() { // the token may have been created after its owner's deletion
			return wire.Close(errors.New("the user was deleted during its request"))
		}
		return wire.Reply(resp)
	})
}
