package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/wire"
)

// InitializeShareGroupState, ReadShareGroupState, WriteShareGroupState, DeleteShareGroupState and ReadShareGroupStateSummary are
// the requests of brokers to a share coordinator. Version 1 of a write and of a summary adds the count of complete records.
func (h *Shares) handleState(_ context.Context, req *wire.Request) wire.Response {
	r := kmsg.RequestForKey(req.Key)
	if err := req.Decode(r); err != nil {
		return wire.Close(err)
	}
	op, requests := share.DecodeRequest(r)
	resp := r.ResponseKind()
	if len(requests) > 0 && requests[0].GroupID != "" {
		share.EncodeResponse(resp, requests, h.States.Serve(op, requests))
	}
	return wire.Reply(resp)
}

// refuseShareState fails every partition of one of those requests.
func refuseShareState(r kmsg.Request, e *kerr.Error) kmsg.Response {
	_, requests := share.DecodeRequest(r)
	resp := r.ResponseKind()
	share.EncodeResponse(resp, requests, slices.Repeat([]share.Result{share.Failed(e)}, len(requests)))
	return resp
}
