package httprecords

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire/calls"
)

const (
	// newTopicWait is how long a request waits for a topic that this broker does not know.
	newTopicWait = 200 * time.Millisecond
	// slowAfter is when a request to a broker begins to watch for that broker's failover.
	slowAfter = 200 * time.Millisecond
)

// A caller sends Kafka's requests to all brokers as one session. keeps I4
type caller struct {
	server  *Server
	session acl.Session
	// Fetches have a quota of their own.
	fetches, others throttle
}

// A throttle has the end of the longest throttle time so far.
type throttle struct{ until atomic.Pointer[time.Time] }

// left returns for how long a quota forbids further requests.
func (t *throttle) left() time.Duration {
	if until := t.until.Load(); until != nil {
		return max(time.Until(*until), 0)
	}
	return 0
}

func (c *caller) admin() *client.Admin { return client.CoordinatorAdmin(c.request) }

func (c *caller) request(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	broker := c.server.o.Kafka.NodeID
	switch r := req.(type) {
	case *kmsg.MetadataRequest:
		return calls.DescribeTopics(c.server.o.Image.Load(), c.session, r), nil
	case *client.BrokerRequest:
		broker, req = r.Broker, r.Request
	}
	quota := &c.others
	if req.Key() == kmsg.Fetch.Int16() {
		if quota = &c.fetches; quota.left() > 0 {
			return nil, throttled(quota.left())
		}
	}
	ctx, stop := c.server.whileInService(ctx, broker)
	defer stop()
	resp, err := c.server.o.Kafka.Request(ctx, c.session, broker, req)
	if err != nil {
		if errors.Is(err, calls.ErrOlderRelease) {
			return nil, err
		}
		return nil, client.Transient(err)
	}
	if r, ok := resp.(kmsg.ThrottleResponse); ok {
		if ms, _ := r.Throttle(); time.Duration(ms)*time.Millisecond > quota.left() {
			quota.until.Store(new(time.Now().Add(time.Duration(ms) * time.Millisecond)))
		}
	}
	return resp, nil
}

// whileInService ends a wait for a broker once that is fenced or unfit, so that a frozen leader costs no more than its failover.
// An unfit broker can still lead partitions that have no other replica.
func (s *Server) whileInService(ctx context.Context, broker int32) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(ctx)
	wasUnfit := s.o.Image.Load().IsUnfit(broker)
	watcher := time.AfterFunc(slowAfter, func() {
		defer cancel()
		s.o.Image.Await(ctx, func(img *metadata.Image) bool { //nolint:errcheck // it fails only when ctx has ended
			b := img.Broker(broker)
			return b == nil || b.Fenced || (img.IsUnfit(broker) && !wasUnfit)
		})
	})
	return ctx, func() {
		watcher.Stop()
		cancel()
	}
}
