package nodetest

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestEveryReplicaDescribesItsProducers(t *testing.T) {
	c := quiretest.StartCluster(t, 3)
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(c.Addrs()...), kgo.UnknownTopicRetries(-1)))
	defer cl.Close()
	must.Get(kadm.NewClient(cl).CreateTopic(t.Context(), 1, 3, map[string]*string{"min.insync.replicas": new("3")}, "t"))
	written := must.Get(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).First())
	for broker := 1; broker <= 3; broker++ {
		req := &kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}}
		p := must.Get(req.RequestWith(t.Context(), cl.Broker(broker))).Topics[0].Partitions[0]
		if len(p.ActiveProducers) != 1 || p.ActiveProducers[0].ProducerID != written.ProducerID {
			t.Errorf("broker %d: %+v", broker, p)
		}
	}
}
