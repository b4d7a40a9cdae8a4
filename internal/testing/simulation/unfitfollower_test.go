package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
)

func othersThan(node int32) (int32, int32) { return node%3 + 1, (node+1)%3 + 1 }

func TestABrokerOnProbationKeepsTheSecondCopy(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		leader, sick := othersThan(c.controller())
		c.must(c.create("pair", []int32{leader, sick}, "min.insync.replicas=1"))
		c.heal()
		repair := c.slowDown(hung, sick)
		c.must(errorOf(c.produce(leader, "pair", acksOne, "waits")))
		c.await("the follower leaves the ISR", func() bool { return len(c.partition("pair").ISR) == 1 })
		repair()
		c.await("it returns", func() bool { return len(c.partition("pair").ISR) == 2 })
		time.Sleep(2 * time.Second)
		if !c.image().IsUnfit(sick) || len(c.partition("pair").ISR) != 2 || slices.Contains(c.partition(stallTopics[0]).ISR, sick) {
			c.t.Fatal("during its probation, it must be in the ISRs that need it, and in no other")
		}

		defer c.slowDown(hung, sick)()
		c.awaitWithin(stallMax, "it leaves after a relapse", func() bool { return len(c.partition("pair").ISR) == 1 })
	})
}

// The ISR needs one of its two unfit followers.
func TestABrokerOnProbationReplacesAFollowerThatHoldsUpTheLeader(t *testing.T) {
	for _, followers := range [][2]int{{1, 2}, {2, 1}} {
		simulate(t, 1, func(c *cluster) {
			c.voters, c.patience = 5, 30*time.Second
			c.launch(5, "log.flush.interval.messages=1", "replica.lag.time.max.ms")
			c.heal()
			replicas := slices.DeleteFunc(c.ids(), func(id int32) bool { return id == c.controller() })[:3]
			leader, first, second := replicas[0], replicas[followers[0]], replicas[followers[1]]
			c.must(c.create("t", replicas))
			c.heal()
			sicken := func(id int32) (repair func()) {
				repair = c.slowDown(hung, id)
				c.must(errorOf(c.produce(leader, "t", acksOne, "waits")))
				c.awaitWithin(stallMax, "it is unfit", func() bool { return c.image().IsUnfit(id) })
				return repair
			}
			repairFirst := sicken(first)
			defer sicken(second)()
			needed := c.partition("t")
			time.Sleep(2 * time.Second)
			if now := c.partition("t"); now.PartitionEpoch != needed.PartitionEpoch {
				c.t.Errorf("the ISR has changed from %v to %v while both are sick", needed.ISR, now.ISR)
			}

			repairFirst()
			c.awaitWithin(stallMax, "it replaces the other", func() bool { return !slices.Contains(c.partition("t").ISR, second) })
			c.must(errorOf(c.produce(leader, "t", plain, "is committed")))
			if !c.image().IsUnfit(first) {
				c.t.Error("its probation has ended too early for this test")
			}
		})
	}
}

func TestAFetchThatWaitsForMoreBytesIsNoSymptom(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		for id := int32(1); id <= 3; id++ {
			c.add(id, "replica.lag.time.max.ms", "replica.fetch.min.bytes=65536", "replica.fetch.wait.max.ms=3000")
		}
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		c.heal()
		for range 100 {
			c.must(errorOf(c.produce(1, "t", acksOne, "x")))
			if time.Sleep(100 * time.Millisecond); slices.ContainsFunc(c.ids(), c.image().IsUnfit) {
				c.t.Fatal("a healthy broker is unfit")
			}
		}
	})
}

func TestAnUnfitFollowerSendsItsConsumersBack(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls("replica.selector.class=" + config.RackAwareSelector)
		leader, sick := othersThan(c.controller())
		topic := stallTopics[leader-1]
		c.must(errorOf(c.fetch(sick, topic, 0, nil)))
		defer sicknesses["it reaches no broker port"](c, sick, leader)()
		c.must(errorOf(c.produce(leader, topic, acksOne, "waits")))
		time.Sleep(stallMax)
		c.expectError(errorOf(c.fetch(sick, topic, 0, nil)), kerr.NotLeaderForPartition)
	})
}

func TestABrokerThatOnlyTheControllerMissesIsNotCalledDown(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		controller := c.controller()
		sick, _ := othersThan(controller)
		defer sicknesses["one link is cut"](c, sick, controller)()
		time.Sleep(15 * time.Second)
		began := time.Now()
		if text := fmt.Sprint(c.status(controller).Findings); strings.Contains(text, "is down") || time.Since(began) > stallMax {
			t.Errorf("after %v: %s", time.Since(began), text)
		}
	})
}

func TestNewPartitionsAvoidAnUnfitBroker(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		healthy, sick := othersThan(c.controller())
		defer c.slowDown(hung, sick)()
		c.must(errorOf(c.produce(healthy, stallTopics[healthy-1], acksOne, "waits")))
		c.await("the verdict", func() bool { return c.image().IsUnfit(sick) })
		req := kmsg.NewPtrCreateTopicsRequest()
		req.Topics = []kmsg.CreateTopicsRequestTopic{{Topic: "new", NumPartitions: 3, ReplicationFactor: 2}}
		c.must(errorOf(req.RequestWith(c.t.Context(), route{c, healthy})))
		for _, p := range c.image().Topic("new").Partitions {
			if slices.Contains(p.Replicas, sick) {
				t.Errorf("the replicas are %v", p.Replicas)
			}
		}
	})
}

func TestASlowControllerStaysIfTheQuorumNeedsItsDisk(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launchForStalls()
		controller := c.controller()
		down, _ := othersThan(controller)
		c.kill(down)
		time.Sleep(stallMax)
		epoch := c.node(controller).Quorum().Epoch
		defer c.slowDown(600*time.Millisecond, controller)()
		time.Sleep(20 * time.Second)
		if s := c.node(controller).Quorum(); s.Epoch != epoch || s.Leader != controller {
			t.Errorf("the quorum is %+v, after epoch %d", s, epoch)
		}
	})
}
