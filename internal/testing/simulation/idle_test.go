package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// The followers of an idle partition only name their fetch session. That must count as a fetch of the partition, and no more.
func TestAnIdleFollowerLagsFromItsLastRequest(t *testing.T) {
	guardtest.Require(t, guard.ISRShrink)
	const lagMax = 3 * time.Second
	scenario(t, func(c *cluster) {
		c.put("a")
		time.Sleep(3 * lagMax)
		feed := c.starve(A, B)
		c.putAs(acksOne, "b")
		if took := c.await("B has left the ISR", func() bool { return !slices.Contains(c.partition("t").ISR, B) }); took < lagMax-time.Second || took > lagMax+time.Second {
			c.t.Fatalf("a follower that stopped fetching left the ISR after %v", took)
		}
		feed()
		c.awaitISR(A, A, B, C)

		time.Sleep(3 * lagMax)
		feed = c.starve(A, C)
		time.Sleep(2 * lagMax)
		c.putAs(acksOne, "c")
		if took := c.await("C has left the ISR", func() bool { return !slices.Contains(c.partition("t").ISR, C) }); took > lagMax+time.Second {
			c.t.Fatalf("a follower that had been silent left the ISR after %v", took)
		}
		feed()
		c.expect("a", "b", "c")
	})
}

// A request says where a follower was when it sent it. A change of an idle partition while the request waits must not renew that.
func TestAWaitingRequestBringsNoFollowerIntoTheISR(t *testing.T) {
	const wait = 2 * time.Second
	scenario(t, func(c *cluster) {
		c.put("a")
		time.Sleep(3*wait + wait/2)
		release := c.net.hold(func(p packet) bool { return p.key == kmsg.Fetch && p.from == B && p.to == A })
		p := c.partition("t")
		shrink := kmsg.AlterPartitionRequestTopicPartition{
			LeaderEpoch: int32(p.LeaderEpoch), PartitionEpoch: p.PartitionEpoch,
			NewEpochISR: []kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{{BrokerID: A, BrokerEpoch: -1}, {BrokerID: C, BrokerEpoch: -1}},
		}
		c.must(errorOf(c.hosts[1].clients.Load().Request(c.t.Context(), address(1, controllerPort), &kmsg.AlterPartitionRequest{
			BrokerID: A, BrokerEpoch: c.image().Broker(A).Epoch,
			Topics: []kmsg.AlterPartitionRequestTopic{{TopicID: c.topicID("t"), Partitions: []kmsg.AlterPartitionRequestTopicPartition{shrink}}},
		})))
		time.Sleep(wait)
		if isr := c.partition("t").ISR; slices.Contains(isr, B) {
			c.t.Fatalf("the ISR is %v, although B has sent no request since it left", isr)
		}
		release()
		c.awaitISR(A, A, B, C)
	}, fmt.Sprint("replica.fetch.wait.max.ms=", wait.Milliseconds()))
}
