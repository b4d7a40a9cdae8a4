package node

import (
	"context"
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// publishPatience is how long a broker that is fenced or unfit may take to publish the metadata that says so.
const publishPatience = 300 * time.Millisecond

// releaseClients sends the clients of a fenced or unfit broker elsewhere, if its metadata waits for its disk or for the controller.
// Meanwhile the broker is outdated: it leads no replicated partition, coordinates nothing, and asks another broker for the leaders.
func (b *brokerRole) releaseClients(ctx context.Context, server *wire.Server) {
	for {
		removedAt, err := b.quorum.sensor.Removed().Await(ctx, func(at metadata.Offset) bool { return at > b.image().Offset() })
		if err != nil {
			return
		}
		published := func(img *metadata.Image) bool { return img.Offset() >= removedAt }
		soon, cancel := context.WithTimeout(ctx, publishPatience)
		_, err = b.published.Await(soon, published)
		cancel()
		if err == nil {
			continue
		}
		b.outdatedUntil.Store(int64(removedAt))
		if b.replicas.WakeReplaced() && ctx.Err() == nil {
			// A request that waits inside a system call cannot be answered. Reports never wait for a disk.
			count := server.Disconnect(private.AdminKey, private.ConsoleKey, private.LinkKey)
			guard.DisconnectClients.Warn(b.log, "disconnected the clients: this broker is fenced or unfit, and behind with its metadata",
				"connections", count)
		}
		if _, err := b.published.Await(ctx, published); err != nil {
			return
		}
		b.outdatedUntil.Store(0)
	}
}

// uploadPatience is how long a produce request may take to arrive at a broker that will refuse it.
const uploadPatience = 250 * time.Millisecond

// releaseProducers keeps producers from sending megabytes over the slow link of a broker that is out of service and leads nothing.
// They would look for the new leaders only after that.
func (b *brokerRole) releaseProducers(ctx context.Context, server *wire.Server) {
	var removedAt metadata.Offset
	outOfService := func() bool {
		img := b.image()
		self := img.Broker(b.id)
		return img.Offset() < removedAt || img.IsUnfit(b.id) || (self != nil && self.Fenced && !self.InControlledShutdown)
	}
	for {
		var err error
		if removedAt, err = b.quorum.sensor.Removed().Await(ctx, func(at metadata.Offset) bool { return at > removedAt }); err != nil {
			return
		}
		for timing.Sleep(ctx, uploadPatience) && outOfService() {
			if b.replicas.LeadsAny() {
				continue
			}
			if count := server.EndSlowUploads(uploadPatience); count > 0 {
				guard.DisconnectClients.WarnSometimes(b.log,
					"disconnected slow producers: this broker is fenced or unfit, and leads nothing", "connections", count)
			}
		}
	}
}

// outdated is described at releaseClients.
func (b *session) outdated() bool {
	until := metadata.Offset(b.outdatedUntil.Load())
	return until > 0 && b.image().Offset() < until
}

// noteUnanswered reports a request that waits for another broker, if a client's write depends on it.
func (b *session) noteUnanswered(other int32, req kmsg.Request) {
	if s := calls.ServiceOf(req); s == calls.Registry || s == calls.RegistryLog {
		b.quorum.sensor.NoteUnanswered(other)
	}
	switch kmsg.Key(req.Key()) {
	case kmsg.Produce, kmsg.AddPartitionsToTxn, kmsg.WriteTxnMarkers,
		kmsg.InitializeShareGroupState, kmsg.ReadShareGroupState, kmsg.WriteShareGroupState:
		b.quorum.sensor.NoteUnanswered(other)
	}
}

// linkBroken needs a verdict too, so that no request fails because all nodes are busy.
func (b *session) linkBroken(other int32) bool {
	img := b.newest.Load()
	return b.quorum.sensor.Misses(other) && (img.IsUnfit(other) || img.IsUnfit(b.id) || b.outdated())
}

// A fitBroker sends a request to another broker that this one reaches.
type fitBroker struct{ b *brokerRole }

func (f fitBroker) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	img := f.b.image()
	for other := range img.Brokers() {
		if f.b.quorum.sensor.Reaches(other.ID) && !img.IsUnfit(other.ID) {
			return f.b.peers.Request(ctx, other.ID, req)
		}
	}
	return nil, errors.New("this broker reaches no other one")
}
