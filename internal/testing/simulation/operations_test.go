package simulation

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func (c *cluster) setDefault(key string, value any) error {
	return c.configure(kmsg.ConfigResourceTypeBroker, "", key, fmt.Sprint(value))
}

// operate starts an operation, or cancels one. The faults of the round go on beside it.
func (s *schedule) operate() {
	key, value := metadata.RebalanceKey, any(s.random.IntN(4) > 0)
	switch s.random.IntN(4) {
	case 0:
		key, value = metadata.MaintenanceKey, s.target()
	case 1:
		key, value = metadata.ReplicationKey, fmt.Sprintf("%s:%d", s.movable[s.random.IntN(len(s.movable))], 3+s.random.IntN(len(s.brokers)-2))
	case 2:
		key, value = "balancer.auto.enable", true
	}
	s.operated = true
	s.log.Info("SIMULATION: operate", "key", key, "value", value, "error", s.setDefault(key, value))
}

// finishOperations expects a healthy cluster to complete them.
func (s *schedule) finishOperations() {
	if !s.operated {
		return
	}
	s.operated = false
	time.Sleep(requestTimeout) // late requests arrive
	s.await("maintenance and automatic balancing are off", func() bool {
		return s.setDefault(metadata.MaintenanceKey, "") == nil && s.setDefault("balancer.auto.enable", false) == nil
	})
	s.await("the operations are done", func() bool { return !s.image().Balancing() && s.healthy() })
	s.checkReplicas()
}

// decommission removes a broker during a round of faults, and then lets it join again.
func (s *schedule) decommission() {
	id := s.brokers[s.random.IntN(len(s.brokers))]
	votes := id <= s.voters
	for t := range s.image().Topics() {
		if len(t.Partitions[0].Replicas) >= len(s.brokers) {
			return
		}
	}
	if votes && !s.dynamic {
		return
	}
	s.log.Info("SIMULATION: decommission", "node", id)
	s.await("the request is taken", func() bool { return s.setDefault(metadata.DecommissionKey, id) == nil })
	s.leaving = id
	s.round()
	others := slices.DeleteFunc(s.ids(), func(other int32) bool { return other == id })
	s.boot(id) // it may have the last copy of a partition, or a vote that is needed
	s.start(others...)
	s.await("the broker is decommissioned", func() bool {
		if s.dynamic && s.node(id) != nil && s.node(id).Quorum().Active && len(s.node(id).Quorum().Voters.Members) == 1 {
			s.changeVoter(others[0]) // the round has left it as the only voter
		}
		_, gone := s.image().FormerBroker(id)
		return gone
	})
	for t := range s.image().Topics() {
		if p := t.Partitions[0]; slices.Contains(p.Replicas, id) || len(p.Target()) < 3 {
			s.t.Fatalf("SAFETY: after the decommissioning of %d, %s has %+v", id, t.Name, *p)
		}
	}
	s.kill(id)
	s.leaving = 0
	s.await("it may return", func() bool { return s.setDefault(metadata.DecommissionedKey, "") == nil })
	s.heal()
	if votes {
		s.await("it votes again", func() bool { return errors.Is(s.addVoter(id), kerr.DuplicateVoter) })
	}
}

const throttle = 100_000

// fill writes about ten seconds' worth of the throttle to t, and sets the throttle.
func (c *cluster) fill() {
	for range 100 {
		c.put(strings.Repeat("x", throttle/10))
	}
	c.must(c.setDefault("balancer.throttle.bytes.per.second", throttle))
}

var smallFetches = []string{"replica.fetch.max.bytes=50000"}

// addBroker starts broker D.
func (c *cluster) addBroker(settings ...string) {
	c.add(D, append(settings, fmt.Sprint("broker.rack=r", D))...)
	c.heal()
}

const D int32 = 5

func (c *cluster) awaitDecommissioned(id int32) time.Duration {
	c.t.Helper()
	return c.await("the broker is decommissioned", func() bool { _, gone := c.image().FormerBroker(id); return gone })
}

func TestMovesAreThrottledAndOutrunAFasterProducer(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.addBroker(smallFetches...)
		c.fill()
		c.must(c.setDefault(metadata.DecommissionKey, C))
		began := time.Now()
		c.await("the move is complete", func() bool {
			c.put(slices.Repeat([]string{strings.Repeat("x", throttle/10)}, 10)...) // several times the throttle
			return !slices.Contains(c.partition("t").Replicas, C)
		})
		if took := time.Since(began); took < 7*time.Second || took > 20*time.Second {
			c.t.Errorf("a backlog of 10 s took %v", took)
		}
		c.awaitDecommissioned(C)
		<-c.node(C).Done()
		c.stop(C)
		c.refused(C, "was decommissioned")
		if configs := c.image().Configs(metadata.TopicResource, "t"); c.image().Balancing() || len(configs) > 0 {
			c.t.Errorf("the move has left %v and %v", configs, c.image().Configs(metadata.BrokerResource, ""))
		}
	}, smallFetches...)
}

func TestCancellingRevertsTheRunningMove(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.addBroker(smallFetches...)
		c.fill()
		c.must(c.setDefault(metadata.DecommissionKey, C))
		c.await("the move runs", func() bool { return c.partition("t").Reassigning() })
		c.must(c.setDefault(metadata.DecommissionKey, ""))
		c.await("the move is reverted", func() bool { return !c.image().Balancing() })
		if p := c.partition("t"); !slices.Equal(slices.Sorted(slices.Values(p.Replicas)), []int32{A, B, C}) {
			c.t.Errorf("the partition is %+v", *p)
		}
	}, smallFetches...)
}

func TestAutomaticBalancing(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	scenario(t, func(c *cluster) {
		for i := range 8 {
			c.must(c.create(fmt.Sprint("u", i), []int32{A, B}))
		}
		c.put("kept")
		c.addBroker()
		replicas := func(id int32) (count int) {
			for t := range c.image().Topics() {
				if slices.Contains(t.Partitions[0].Replicas, id) {
					count++
				}
			}
			return count
		}
		quiet := func(d time.Duration) {
			c.t.Helper()
			c.await("the balancer rests", func() bool { return !c.image().Balancing() })
			before := c.image().Offset()
			if time.Sleep(d); c.image().Offset() != before {
				c.t.Fatalf("the metadata changed within %v", d)
			}
		}
		quiet(time.Minute) // it is off by default

		c.must(c.setDefault("balancer.dead.broker.ms", 60_000))
		c.must(c.setDefault("balancer.auto.enable", true))
		c.await("the new broker is filled", func() bool { return replicas(D) >= 4 && replicas(A) <= 5 })
		quiet(3 * time.Minute)

		c.kill(A)
		c.await("the broker is fenced", func() bool { return c.image().Broker(A).Fenced })
		quiet(55 * time.Second)
		c.await("its replicas are replaced", func() bool { return replicas(A) == 0 })
		c.start(A)
		quiet(55 * time.Second) // it might fail again
		c.await("it is filled again", func() bool { return replicas(A) >= 4 })
		quiet(3 * time.Minute)
		c.expect("kept")
	})
}

func TestAutomaticBalancingRelievesAFillingDisk(t *testing.T) {
	scenario(t, func(c *cluster) {
		for i := range 6 {
			topic := fmt.Sprint("u", i)
			c.must(c.create(topic, []int32{A + int32(i%3)}, "min.insync.replicas=1"))
			c.must(errorOf(c.produce(A+int32(i%3), topic, plain, strings.Repeat("x", 400_000))))
		}
		usage, err := c.hosts[A].fs.Usage("data")
		c.must(err)
		c.hosts[A].fs.SetCapacity(usage.Total - usage.Usable + 100_000)
		c.must(c.setDefault("balancer.auto.enable", true))
		c.await("a large replica has left", func() bool { return c.leader("u0") != A || c.leader("u3") != A })
		c.await("the rebalance ends", func() bool { return !c.image().Balancing() })
	}, "disk.watermark.bytes=50000") // the disk is filling, and not full
}

func TestMaintenanceKeepsLeadershipAway(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.setDefault(metadata.MaintenanceKey, A))
		c.awaitISR(B, A, B, C)
		c.must(c.create("new", []int32{A, B}))
		c.stop(A)
		c.heal()
		if time.Sleep(5 * time.Second); c.leader("t") == A || c.leader("new") == A {
			c.t.Fatalf("the leaders are %d and %d", c.leader("t"), c.leader("new"))
		}
		c.kill(B)
		c.await("another broker leads, or else the one in maintenance", func() bool { return c.leader("t") == C && c.leader("new") == A })
		c.must(c.setDefault(metadata.MaintenanceKey, ""))
		c.awaitISR(A, A, C)
	}, "leader.imbalance.check.interval.seconds=1")
}
