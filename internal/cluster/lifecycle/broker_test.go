package lifecycle

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/quorum"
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
