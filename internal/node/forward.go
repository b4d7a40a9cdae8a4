package node

import (
	"context"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
)

// forward sends an admin request to the active controller. It returns when this broker shows the result too, unless it is outdated.
func (b *session) forward(ctx context.Context, req kmsg.Request, from acl.Session) kmsg.Response {
	resp := b.toController.Forward(b.forClient(ctx), req, from)
	committed := b.quorum.metadataLog.Image().Offset()
	done := func(img *metadata.Image) bool { return img.Offset() >= committed || b.outdated() }
	if _, err := b.published.Await(ctx, done); err != nil {
		b.log.Debug("answering before this broker shows the change", "error", err) // the response holds anyway
	}
	return resp
}

// catchUp waits until this broker has published all metadata that the active controller had committed before the call.
// It returns api.ErrBehind if the active controller has answered, and the time ends before that.
func (b *session) catchUp(ctx context.Context) error {
	err := b.quorumQueries.Run(ctx, func(ctx context.Context) error {
		q, _, err := quorum.Ask(ctx, b.toController)
		if err == nil {
			b.committedEnd.Store(q.HighWatermark)
		}
		return err
	})
	if err != nil {
		return fmt.Errorf("the state of the active controller: %w", err)
	}
	end := metadata.Offset(b.committedEnd.Load())
	if _, err := b.published.Await(ctx, func(img *metadata.Image) bool { return img.Offset()+1 >= end }); err != nil {
		return fmt.Errorf("%w: %w", api.ErrBehind, err)
	}
	return nil
}

// catchUpForClient does not wait for controllers that are known to be away, since the client's further requests would wait too.
func (b *session) catchUpForClient(ctx context.Context) error {
	if b.lifecycle.Isolated() || b.quorum.Status().Load().Leader < 0 {
		return quorum.ErrNotLeader
	}
	return b.catchUp(ctx)
}

// forClient returns the context of a request to the active controller for which a client waits.
func (b *session) forClient(ctx context.Context) context.Context {
	if b.outdated() && b.logs.MetadataSpeed() >= vfs.Delayed {
		return controller.WithAnyVoter(ctx)
	}
	return ctx
}

func (b *session) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	from := acl.FromContext(ctx)
	resp := b.forward(ctx, req, from)
	if from != (acl.Session{}) { // for a client, by a request that is not audited itself
		b.access.audit.Change(from, req, resp)
	}
	return resp.(*kmsg.CreateTopicsResponse)
}

// alterConfigs makes a change as the node itself.
func (b *session) alterConfigs(ctx context.Context, req *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse {
	return b.forward(ctx, req, acl.Session{}).(*kmsg.IncrementalAlterConfigsResponse)
}

func (b *session) allocateProducerIDs(ctx context.Context) (first int64, count int32, err error) {
	req := &kmsg.AllocateProducerIDsRequest{BrokerID: b.id, BrokerEpoch: b.lifecycle.Epoch()}
	resp, err := req.RequestWith(b.forClient(ctx), b.toController)
	if err != nil {
		return 0, 0, err
	}
	return resp.ProducerIDStart, resp.ProducerIDLen, kerr.ErrorForCode(resp.ErrorCode)
}
