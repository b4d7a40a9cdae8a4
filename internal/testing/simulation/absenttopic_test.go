package simulation

import (
	"errors"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/seeds"
)

func (c *cluster) expectTopicError(broker int32, topic string, want error) {
	c.t.Helper()
	req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
	resp, err := req.RequestWith(c.t.Context(), route{c, broker})
	c.must(err)
	if got := kerr.ErrorForCode(resp.Topics[0].ErrorCode); !errors.Is(got, want) {
		c.t.Errorf("topic %s has the error %v, want %v", topic, got, want)
	}
}

func (c *cluster) createThrough(broker int32, topic string) {
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: 1, ReplicationFactor: 2}}}
	c.must(errorOf(req.RequestWith(c.t.Context(), route{c, broker})))
}

// librdkafka's consumer reads nothing for five minutes if one broker has shown it a topic, and the next calls that topic unknown.
func TestABrokerThatIsBehindCallsNoTopicUnknown(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 10}, nil, func(c *cluster) {
		c.launch(3, "broker.ping.timeout.ms=30000", "controller.quorum.fetch.timeout.ms=30000")
		c.heal()
		controller := c.controller()
		behind, _ := othersThan(controller)
		release := c.net.hold(func(p packet) bool { return p.to == behind && p.port == controllerPort && !p.response })
		c.createThrough(controller, "new")
		c.expectTopicError(behind, "new", kerr.LeaderNotAvailable)
		time.AfterFunc(300*time.Millisecond, release)
		c.expectTopicError(behind, "new", nil)
		c.expectTopicError(behind, "absent", kerr.UnknownTopicOrPartition)
	})
}

// A client's writes wait behind its Metadata request.
func TestWithoutAQuorumAnAbsentTopicIsUnknownAtOnce(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 10}, nil, func(c *cluster) {
		c.launch(3)
		c.heal()
		left := int32(c.net.seed%3) + 1
		a, b := othersThan(left)
		c.kill(a)
		c.kill(b)
		time.Sleep(3 * time.Second)
		began := time.Now()
		c.expectTopicError(left, "absent", kerr.UnknownTopicOrPartition)
		if took := time.Since(began); took > 100*time.Millisecond {
			c.t.Errorf("the answer took %v", took)
		}
	})
}

func TestABrokerWithAHungDiskAsksAnotherWhetherATopicExists(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		leader, sick := othersThan(c.controller())
		c.must(c.create("pair", []int32{leader, sick}, "min.insync.replicas=1"))
		c.heal()
		defer c.slowDown(hung, sick)()
		c.must(errorOf(c.produce(leader, "pair", acksOne, "waits")))
		c.await("the broker is unfit", func() bool { return c.image().IsUnfit(sick) })
		time.Sleep(2 * time.Second) // it notices that it is behind
		c.createThrough(leader, "new")
		c.expectTopicError(sick, "new", kerr.LeaderNotAvailable)
		c.expectTopicError(sick, "absent", kerr.UnknownTopicOrPartition)
	})
}
