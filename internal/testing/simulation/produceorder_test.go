package simulation

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
)

// A client can learn of a new leader before that broker does. keeps api I6
func TestNoBatchOvertakesOneThatCameBeforeTheLeadership(t *testing.T) {
	simulate(t, 0, func(c *cluster) {
		c.launch(3)
		c.must(c.create("t", []int32{1, 2, 3}))
		c.heal()
		c.must(errorOf(c.produce(1, "t", plain, "of another producer")))
		first, err := c.initProducer(1, nil)
		c.must(err)
		second := first
		second.sequence++

		c.expectError(errorOf(c.produce(2, "t", first, "first")), kerr.NotLeaderForPartition)
		c.stop(1)
		c.await("broker 2 leads", func() bool { return c.replica(2, "t").CheckCurrentLeader(-1) == nil })
		c.expectError(errorOf(c.produce(2, "t", second, "second")), kerr.NotLeaderForPartition)
		c.must(errorOf(c.produce(2, "t", first, "first")))
		c.must(errorOf(c.produce(2, "t", second, "second")))
	})
}
