package simulation

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// librdkafka's consumer reads nothing for five minutes if one broker has shown it a topic, and the next calls that topic unknown.
func TestABrokerThatIsBehindCallsNoTopicUnknown(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 10}, nil, func(c *cluster) {
		c.launch(3, "broker.ping.timeout.ms=30000", "controller.quorum.fetch.timeout.ms=30000")
		c.heal()
		controller := c.controller()
		behind, _ := othersThan(controller)
		expect := func(topic string, want error) {
			req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}
			resp, err := req.RequestWith(c.t.Context(), route{c, behind})
			c.must(err)
			if got := kerr.ErrorForCode(resp.Topics[0].ErrorCode); got != want {
				c.t.Errorf("topic %s has the error %v, want %v", topic, got, want)
			}
		}
		release := c.net.hold(func(p packet) bool { return p.to == behind && p.port == controllerPort && !p.response })
		create := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 1, ReplicationFactor: 3}}}
		c.must(errorOf(create.RequestWith(c.t.Context(), route{c, controller})))
		expect("new", kerr.LeaderNotAvailable)
		time.AfterFunc(300*time.Millisecond, release)
		expect("new", nil)
		expect("absent", kerr.UnknownTopicOrPartition)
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
		req := &kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("absent")}}}
		resp, err := req.RequestWith(c.t.Context(), route{c, left})
		c.must(err)
		if took, code := time.Since(began), resp.Topics[0].ErrorCode; took > 100*time.Millisecond || code != kerr.UnknownTopicOrPartition.Code {
			c.t.Errorf("the answer took %v, and has the error %d", took, code)
		}
	})
}
