package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/wire/peer"
)

// refusesOnce is a controller that accepts the second registration.
type refusesOnce struct{ code int16 }

func (c *refusesOnce) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	resp := &kmsg.BrokerRegistrationResponse{ErrorCode: c.code}
	c.code = 0
	return resp, nil
}

func TestRegistrationRetries(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for first, want := range map[*kerr.Error]error{
			kerr.UnknownServerError:          nil,
			kerr.BrokerIDNotRegistered:       nil,
			kerr.DuplicateBrokerRegistration: nil,
			kerr.InconsistentClusterID:       kerr.InconsistentClusterID,
			kerr.ClusterAuthorizationFailed:  kerr.ClusterAuthorizationFailed,
		} {
			b := &Broker{o: Options{Pings: liveness.PingerOptions{Dialer: &peer.Dialer{}}, Controller: &refusesOnce{first.Code}, Quorum: watch.New(quorum.Status{}), Log: slog.New(slog.DiscardHandler)}}
			if err := b.awaitRegistration(t.Context()); !errors.Is(err, want) {
				t.Errorf("after %s: %v, want %v", first.Message, err, want)
			}
		}
	})
}

// appliesLate is a controller that takes the broker for fenced at the first heartbeat, and so changes nothing until the second.
type appliesLate struct {
	heartbeats int
	published  *watch.Value[*metadata.Image]
}

func (c *appliesLate) Request(context.Context, kmsg.Request) (kmsg.Response, error) {
	if c.heartbeats++; c.heartbeats == 2 {
		c.published.Store(metadata.Empty())
	}
	return &kmsg.BrokerHeartbeatResponse{ShouldShutdown: true}, nil
}

func TestAShutdownThatCrossesTheUnfencingIsRepeated(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		unfenced, _, err := metadata.NewReplayer(metadata.Empty()).Replay([]kmeta.Record{&kmeta.RegisterBrokerRecord{}}, 0, 0)
		if err != nil {
			t.Fatal(err)
		}
		c := &appliesLate{published: watch.New(unfenced)}
		b := &Broker{stopHeartbeats: func() {}, o: Options{
			Pings: liveness.PingerOptions{Dialer: &peer.Dialer{}}, Controller: c,
			Quorum: watch.New(quorum.Status{}), Published: c.published,
		}}
		ctx, cancel := context.WithTimeout(t.Context(), 2*time.Second)
		defer cancel()
		if err := b.Shutdown(ctx, func() bool { return false }); err != nil || c.heartbeats != 2 {
			t.Errorf("after %d heartbeats: %v", c.heartbeats, err)
		}
	})
}
