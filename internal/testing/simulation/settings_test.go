package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestBrokerLevelMinISRAppliesWithoutELR(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.disableELR()
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, fmt.Sprint(A), "min.insync.replicas", "3"))
		c.stop(C)
		c.awaitISR(A, A, B)
		c.expectError(errorOf(c.produce(A, "t", plain, "refused")), kerr.NotEnoughReplicas)
	})
}

func TestISRExpandsAfterMinISRChangeClearsELR(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(C, B)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.put("x")
		c.expect("x")
	})
}

func TestBrokerWithOneBootstrapServerStaysUnfenced(t *testing.T) {
	combined(t, func(c *cluster) {
		follower := c.controller()%3 + 1
		c.add(4, "controller.quorum.voters=", "controller.quorum.bootstrap.servers="+address(follower, controllerPort))
		c.heal()
		c.must(c.create("u", []int32{4}))
		time.Sleep(10 * time.Second)
		if p := c.partition("u"); p.LeaderEpoch != 0 {
			c.t.Fatalf("the broker lost its leadership: %+v", p)
		}
	})
}

func TestLeaderlessPartitionRecoversAfterELRIsDisabled(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.add(5)
		c.start(5)
		c.stop(C, B, A)
		c.disableELR()
		c.expect("x")
	})
}
