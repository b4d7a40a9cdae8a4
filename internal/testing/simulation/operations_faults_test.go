package simulation

import (
	"fmt"
	"math/rand/v2"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// Ways for the balancer's operations to lose data or to stall. The cluster is that of scenario.

// request sets one of the balancer's state configs.
func (c *cluster) request(key string, value any) {
	c.t.Helper()
	c.must(c.configureVia(route{c, B}, kmsg.ConfigResourceTypeBroker, "", key, fmt.Sprint(value)))
}

// leaveOnlyCopyOn makes a broker the only replica of t, and returns values that it has on its disk.
func (c *cluster) leaveOnlyCopyOn(id int32) (values []string) {
	c.must(c.reassign("t", id))
	c.awaitISR(id, id)
	for i := range 8 {
		values = append(values, strings.Repeat(fmt.Sprint(i), 400<<10))
	}
	c.put(values...)
	c.must(c.replica(id, "t").Log().Flush())
	return values
}

func (c *cluster) awaitDecommission(id int32) {
	c.t.Helper()
	c.await(fmt.Sprintf("broker %d is decommissioned", id), func() bool { return c.image().Broker(id) == nil })
	c.kill(id)
	delete(c.hosts, id)
}

func TestMovedRecordsSurviveAPowerCutOfTheirNewBroker(t *testing.T) {
	for seed := range uint64(4) {
		scenario(t, func(c *cluster) {
			c.random = rand.New(rand.NewPCG(seed, 0)) // decides what the power cut loses
			values := c.leaveOnlyCopyOn(A)
			c.request(metadata.DecommissionKey, A)
			c.awaitDecommission(A)
			c.cutPower(c.leader("t"))
			c.heal()
			if got := len(c.converged("t")); got != len(values) {
				c.t.Fatalf("SAFETY: %d of %d records are left, all of which were on disk before the move", got, len(values))
			}
		})
	}
}

func TestMoveLeavesATargetWhoseDirectoryFails(t *testing.T) {
	scenario(t, func(c *cluster) {
		values := c.leaveOnlyCopyOn(A)
		c.must(c.create("u", []int32{B, C})) // takes the directory of the metadata log, without which a node stops
		c.request("balancer.throttle.bytes.per.second", 200<<10)
		c.request(metadata.DecommissionKey, A)
		c.await("the move runs", func() bool { return c.partition("t").Reassigning() })
		time.Sleep(time.Second)
		target := c.partition("t").Adding[0]
		dir := path.Base(c.placement(target, "t").current)
		c.failEvery(target, syscall.EIO, func(_, name string) bool { return strings.Contains(name, dir) })
		began := time.Now()
		if c.awaitDecommission(A); time.Since(began) > 45*time.Second || !c.image().Broker(target).Active() {
			c.t.Errorf("the move took %v after %s failed on broker %d", time.Since(began), dir, target)
		}
		if got := c.logOf(c.leader("t"), "t"); len(got) != len(values) {
			c.t.Fatalf("SAFETY: %d of %d records are left", len(got), len(values))
		}
	}, "log.dirs=data,spare")
}

func TestDecommissionedBrokerCannotTakeItsIDBack(t *testing.T) {
	guardtest.Expect(t, guardtest.Reassignment...)
	scenario(t, func(c *cluster) {
		values := c.leaveOnlyCopyOn(B)
		old := c.hosts[A]
		c.stop(A)
		c.request(metadata.DecommissionKey, A)
		c.awaitDecommission(A)
		c.add(A)
		c.heal()
		c.must(c.reassign("t", A))
		c.awaitISR(A, A)
		c.request(metadata.DecommissionKey, C) // rewrites the list of former brokers
		c.awaitDecommission(C)
		successor := c.hosts[A]
		c.stop(A)
		c.hosts[A] = old
		c.refused(A, "decommissioned")
		c.hosts[A] = successor
		c.expect(values...)
	})
}

func TestNewTopicsAvoidABrokerInMaintenance(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.request(metadata.MaintenanceKey, A)
		resp, err := (&kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: "u", NumPartitions: 6, ReplicationFactor: 2}}}).RequestWith(c.t.Context(), c.anyBroker())
		c.must(err)
		c.must(failure(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage))
		if slices.ContainsFunc(c.image().Topic("u").Partitions, func(p *metadata.Partition) bool { return slices.Contains(p.Replicas, A) }) {
			c.t.Error("a partition that needs both of its replicas has one on the broker that may stop")
		}
		c.must(c.create("three", nil))
		c.request(metadata.MaintenanceKey, "2,3,4")
		c.must(c.create("all", nil))
	})
}

// The high watermark waits for a new replica that has almost caught up, so the throttle must not hold that one.
func TestProducersDoNotWaitForTheThrottle(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.reassign("t", A))
		c.awaitISR(A, A)
		c.must(c.create("u", []int32{A}))
		for range 20 {
			_, err := c.produce(A, "u", plain, strings.Repeat("u", 900<<10))
			c.must(err)
		}
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "u", "min.insync.replicas", "1"))
		c.net.setRoundTrip(4 * time.Millisecond)
		c.request("balancer.throttle.bytes.per.second", 4<<20)
		c.request(metadata.ReplicationKey, "t:3,u:3")
		var writers sync.WaitGroup
		began := time.Now()
		for i := range 4 {
			writers.Go(func() {
				time.Sleep(time.Duration(i) * time.Millisecond)
				for time.Since(began) < 30*time.Second && len(c.partition("t").ISR) < 3 {
					sent := time.Now()
					if _, err := c.produce(A, "t", plain, "x"); err == nil && time.Since(sent) > 100*time.Millisecond {
						c.t.Errorf("a produce request took %v", time.Since(sent))
					}
				}
			})
		}
		writers.Wait()
		if isr := c.partition("t").ISR; len(isr) < 3 {
			c.t.Errorf("the ISR is still %v", isr)
		}
	})
}
