package controller

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// A heartbeatStep is one change that a heartbeat can cause.
type heartbeatStep struct {
	due     func(*metadata.Broker) bool
	records func(*metadata.Image, *metadata.Broker) []kmeta.Record
}

// Heartbeat renews a broker's session, and fences, unfences or shuts down the broker as it requests. A heartbeat that changes nothing
// does not wait for the writer.
func (c *Controller) Heartbeat(ctx context.Context, r *kmsg.BrokerHeartbeatRequest) *kmsg.BrokerHeartbeatResponse {
	resp := r.ResponseKind().(*kmsg.BrokerHeartbeatResponse)
	b, err := c.heartbeat(ctx, r)
	resp.ErrorCode = errorCode(err)
	if err == nil {
		resp.IsCaughtUp = r.CurrentMetadataOffset >= b.Epoch
		resp.IsFenced = b.Fenced
		resp.ShouldShutdown = r.WantShutdown && b.Fenced
	}
	return resp
}

func (c *Controller) heartbeat(ctx context.Context, r *kmsg.BrokerHeartbeatRequest) (*metadata.Broker, error) {
	// A broker epoch is a metadata offset. If it lies beyond this image, a later controller has assigned it, and this one is no longer
	// active.
	if !c.active() || r.BrokerEpoch > int64(c.Image().Offset()) {
		return nil, noteDeposed(ctx, quorum.ErrNotLeader)
	}
	b, err := registeredBroker(c.Image(), r.BrokerID, r.BrokerEpoch)
	if err != nil {
		return nil, err
	}
	c.options.Liveness.Heard(b)
	c.sessions.touch(b.ID, metadata.Offset(r.CurrentMetadataOffset))
	write := c.write
	if r.WantShutdown { // keeps I16
		write = c.writeHandingOver
	}
	for _, step := range c.heartbeatSteps(r) {
		if !step.due(b) {
			continue
		}
		err := write(ctx, func(d draft) ([]kmeta.Record, error) {
			b, err := registeredBroker(d.img, r.BrokerID, r.BrokerEpoch)
			if err != nil || !step.due(b) {
				return nil, err
			}
			return step.records(d.img, b), nil
		})
		if err != nil {
			return nil, err
		}
		if b, err = registeredBroker(c.Image(), r.BrokerID, r.BrokerEpoch); err != nil {
			return nil, err
		}
		if b.InControlledShutdown && c.shutdownAwaitsBrokers(b) {
			c.awaitBrokers(ctx)
		}
	}
	if r.WantShutdown {
		c.sessions.end(b.ID)
	}
	return b, nil
}

// shutdownAwaitsBrokers reports whether b's shutdown has reached the step at which it waits for the other brokers. The new leaders must be
// serving before b stops. If the only controller stops with b, the wait includes b's fencing, because nobody can tell the brokers later.
func (c *Controller) shutdownAwaitsBrokers(b *metadata.Broker) bool {
	if c.quorum.Sole() && c.options.Liveness.Local(b) {
		return b.Fenced
	}
	return !b.Fenced
}

// heartbeatSteps lists the changes that a heartbeat can cause, in order: cordon directories, fail offline directories, begin a
// controlled shutdown, fence, and unfence.
func (c *Controller) heartbeatSteps(r *kmsg.BrokerHeartbeatRequest) []heartbeatStep {
	cordoned, offline := uuids(r.CordonedLogDirs), uuids(r.OfflineLogDirs)
	return []heartbeatStep{{
		due: func(b *metadata.Broker) bool {
			neverReported := b.CordonedDirectories == nil
			changed := r.CordonedLogDirs != nil && !slices.Equal(cordoned, b.CordonedDirectories)
			return c.Image().MetadataVersion() >= metadata.CordonLevel && (neverReported || changed)
		},
		records: func(_ *metadata.Image, b *metadata.Broker) []kmeta.Record {
			return []kmeta.Record{&kmeta.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, CordonedLogDirs: cordoned}}
		},
	}, {
		due: func(b *metadata.Broker) bool { return len(excluding(offline, b.Directories)) < len(offline) },
		records: func(img *metadata.Image, b *metadata.Broker) []kmeta.Record {
			return c.failDirectories(img, b, offline)
		},
	}, {
		due: func(b *metadata.Broker) bool { return r.WantShutdown && b.Active() },
		records: func(img *metadata.Image, b *metadata.Broker) []kmeta.Record {
			mark := &kmeta.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, InControlledShutdown: 1}
			return append([]kmeta.Record{mark}, c.election(img).removeBroker(b.ID, false)...)
		},
	}, {
		due:     func(b *metadata.Broker) bool { return (r.WantShutdown || r.WantFence) && !b.Fenced },
		records: c.fence,
	}, {
		due: func(b *metadata.Broker) bool {
			wantsUnfence := !b.InControlledShutdown && !r.WantShutdown && !r.WantFence
			caughtUp := r.CurrentMetadataOffset >= max(b.Epoch, c.fencedAt.Load())
			return b.Fenced && wantsUnfence && caughtUp
		},
		records: func(img *metadata.Image, b *metadata.Broker) []kmeta.Record {
			mark := &kmeta.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: -1}
			return append([]kmeta.Record{mark}, c.election(img).activateBroker(b)...)
		},
	}}
}

func (c *Controller) fence(img *metadata.Image, b *metadata.Broker) []kmeta.Record {
	mark := &kmeta.BrokerRegistrationChangeRecord{BrokerID: b.ID, BrokerEpoch: b.Epoch, Fenced: 1}
	return append(c.election(img).removeBroker(b.ID, false), mark)
}
