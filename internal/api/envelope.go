package api

import (
	"context"
	"encoding/binary"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// envelope answers an admin request that a broker forwards. Envelope has only version 0.
func (h *Controller) envelope(ctx context.Context, r *kmsg.EnvelopeRequest) *kmsg.EnvelopeResponse {
	resp := r.ResponseKind().(*kmsg.EnvelopeResponse)
	req, refused := wire.OpenEnvelope(r)
	if refused != nil {
		resp.ErrorCode = refused.Code
		return resp
	}
	answer, refused := h.answerEnveloped(ctx, req)
	if refused != nil {
		resp.ErrorCode = refused.Code
		return resp
	}
	header := wire.AppendNoTags(binary.BigEndian.AppendUint32(nil, uint32(req.CorrelationID)), req.Flexible())
	var err error
	if resp.ResponseData, err = wire.AppendResponse(header, answer); err != nil {
		resp.ErrorCode = kerr.UnknownServerError.Code
	}
	return resp
}

func (h *Controller) answerEnveloped(ctx context.Context, req *wire.Request) (kmsg.Response, *kerr.Error) {
	i := slices.IndexFunc(h.enveloped, func(a wire.API) bool { return a.Key == req.Key })
	req.Authorizer = h.Metadata.Authorizer
	switch {
	case i < 0:
		return nil, kerr.InvalidRequest
	case req.Version < h.enveloped[i].Min || req.Version > h.enveloped[i].Max:
		return nil, kerr.UnsupportedVersion
	case !req.Session().Ready():
		return nil, kerr.NotController // the broker retries
	}
	resp := h.enveloped[i].Handle(ctx, req)
	switch reason, failed := resp.Closes(); {
	case errors.Is(reason, kerr.NotController):
		return nil, kerr.NotController
	case failed:
		return nil, kerr.InvalidRequest
	}
	return resp.Message(), nil
}

// envelopedRow serves a forwarded admin API. If another controller is active, the Envelope must say so.
func (h *Controller) envelopedRow(a controller.API) wire.API {
	return row(a.Key, a.Min, a.Max, func(ctx context.Context, req *wire.Request) wire.Response {
		r := a.Key.Request()
		if err := req.Decode(r); err != nil {
			return wire.Close(err)
		}
		resp, deposed := h.Controller.Handle(acl.NewContext(ctx, req.Session()), r)
		if deposed {
			return wire.Close(kerr.NotController)
		}
		return wire.Reply(resp)
	})
}
