package api

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire"
)

// Controller is the handlers behind a controller listener.
type Controller struct {
	Metadata   *Metadata // serves the committed image
	Controller *controller.Controller
	Quorum     *quorum.Quorum
	Liveness   *liveness.Monitor

	enveloped []wire.API // the APIs that an Envelope may carry
}

// Table returns the APIs that a controller serves. Call it once.
func (h *Controller) Table() []wire.API {
	reassignments := row(kmsg.ListPartitionReassignments, 0, 0, h.Metadata.handleListPartitionReassignments)
	h.enveloped = append(h.enveloped, reassignments)
	rows := append(h.Metadata.securityRows(), reassignments,
		row(kmsg.Fetch, 4, 18, decoded(h.Quorum.Fetch)),
		row(kmsg.FetchSnapshot, 0, 1, decoded(h.Quorum.FetchSnapshot)),
		row(kmsg.Envelope, 0, 0, decoded(h.envelope)),
		row(kmsg.DescribeACLs, 1, 3, decoded(h.Metadata.describeACLs)),
		row(kmsg.DescribeConfigs, 1, 4, h.Metadata.handleDescribeConfigs),
		row(kmsg.DescribeUserSCRAMCredentials, 0, 0, h.Metadata.handleDescribeUserScramCredentials),
		row(kmsg.DescribeCluster, 0, 2, h.handleDescribeCluster),
	)
	for _, a := range controller.APIs {
		rows = append(rows, h.Metadata.adminRow(a, func(ctx context.Context, r kmsg.Request, from acl.Session) kmsg.Response {
			resp, _ := h.Controller.Handle(acl.NewContext(ctx, from), r) // the response itself says if another controller is active
			return resp
		}))
		if a.Admin {
			h.enveloped = append(h.enveloped, h.envelopedRow(a))
		}
	}
	for i, a := range h.enveloped { // the broker has audited and throttled them
		h.enveloped[i].Handle = h.Metadata.authorized(accessOf(kmsg.Key(a.Key), true), a.Handle)
	}
	// ApiVersions does not list the private APIs.
	rows = slices.Concat(withAPIVersions(rows, h.Metadata.Node, false), []wire.API{
		{Key: private.RaftKey, Handle: h.handleRaft}, {Key: private.PingKey, Handle: h.handlePing},
		{Key: private.LoadKey, Handle: h.handleLoad}, {Key: private.ElectionKey, Handle: h.handleElection},
		{Key: private.LimitsKey, Handle: h.handleLimits},
	})
	return h.Metadata.guard(rows, true)
}

func (h *Controller) handleRaft(ctx context.Context, req *wire.Request) wire.Response {
	if err := h.Quorum.Receive(ctx, req.Body); err != nil {
		return wire.Close(err)
	}
	return wire.NoResponse()
}

func (h *Controller) handlePing(ctx context.Context, req *wire.Request) wire.Response {
	body, err := h.Liveness.Ping(ctx, req.Body)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.PingKey, Body: body})
}

func (h *Controller) handleLoad(_ context.Context, req *wire.Request) wire.Response {
	body, err := h.Controller.ReportLoad(req.Body)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.LoadKey, Body: body})
}

func (h *Controller) handleLimits(ctx context.Context, req *wire.Request) wire.Response {
	body, err := h.Controller.HandleLimits(ctx, req.Body)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.LimitsKey, Body: body})
}

func (h *Controller) handleElection(ctx context.Context, req *wire.Request) wire.Response {
	body, err := h.Controller.HandleElection(ctx, req.Body)
	if err != nil {
		return wire.Close(err)
	}
	return wire.Reply(&private.Message{APIKey: private.ElectionKey, Body: body})
}
