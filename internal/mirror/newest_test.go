package mirror_test

import (
	"context"
	"io"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
)

// A split is a Kafka source whose first broker can be deposed without noticing it. Each broker is a cluster of its own, with the same
// first records.
type split struct {
	brokers [2]*place
	deposed atomic.Bool
}

func (s *split) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	id := int32(slices.Index([]string{"a:1", "b:1"}, address))
	resp, err := s.brokers[id].request(ctx, s.brokers[id].Addr(1), req)
	m, ok := resp.(*kmsg.MetadataResponse)
	if !ok {
		return resp, err
	}
	m.ClusterID = new("split")
	m.Brokers = []kmsg.MetadataResponseBroker{{NodeID: 0, Host: "a", Port: 1}, {NodeID: 1, Host: "b", Port: 1}}
	knows := id == 1 && s.deposed.Load()
	if knows {
		m.Brokers = m.Brokers[1:]
	}
	for _, t := range m.Topics {
		for i := 0; i < len(t.Partitions) && !knows; i++ {
			t.Partitions[i].Leader, t.Partitions[i].LeaderEpoch = 0, 0
		}
	}
	return m, nil
}

func (s *split) cluster() *transfer.Cluster { return transfer.NewCluster(s, []string{"a:1"}) }

// keeps I11
func TestADeposedBrokerIsNotBelieved(t *testing.T) {
	for _, running := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			s, target, ctx := &split{}, newPlace(t, 1), t.Context()
			first := time.Now()
			for i := range s.brokers {
				b := newPlace(t, 1)
				s.brokers[i], b.kind = b, oldKafka
				b.CreateTopic("t", 1)
				must.Succeed(t, b.client.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: []byte("1"), Timestamp: first}).FirstErr())
			}
			s.brokers[1].Restart(1) // raises its leader epoch
			s.brokers[1].write("a=2")
			m, err := copying.Start(ctx, s.cluster(), target.cluster(), copying.Options{})
			must.Succeed(t, err)
			settle()
			same(t, "the records", target.values(), "1")
			s.deposed.Store(running)
			settle()
			must.Succeed(t, m.Close())
			if !running {
				s.deposed.Store(true)
				var behind int64
				o := comparing.VerifyOptions{Each: func(c comparing.Comparison) { behind += c.Behind }}
				s.brokers[1].setHook(func(kmsg.Request, func() (kmsg.Response, error)) (kmsg.Response, error) { return nil, io.EOF })
				contains(t, comparing.Verify(ctx, s.cluster(), target.cluster(), o), "b:1 has not confirmed the leaders")
				s.brokers[1].setHook(nil)
				must.Succeed(t, comparing.Verify(ctx, s.cluster(), target.cluster(), o))
				same(t, "the offsets that are not copied", behind, int64(1))
				promotion, err := switching.NewPromotion(ctx, s.cluster(), target.cluster(), mirror.Choice{})
				must.Succeed(t, err)
				_, err = promotion.Run(ctx)
				must.Succeed(t, err)
			}
			same(t, "the records", target.values(), "1 2")
		})
	}
}
