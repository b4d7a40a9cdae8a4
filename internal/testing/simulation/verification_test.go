package simulation

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
)

// A leads the partition. B is the transaction coordinator, and its answers to A are held back.
func TestAWriteWaitsForItsCoordinatorUnlessItsLeaderMayBeReplaced(t *testing.T) {
	for name, fault := range map[string]struct {
		begin   func(*cluster) (repair func())
		givesUp bool
	}{
		"only the coordinator is slow": {begin: func(*cluster) func() { return func() {} }},
		"no controller answers":        {begin: func(c *cluster) func() { return c.net.isolate(1) }},
		"the leader is cut off":        {begin: func(c *cluster) func() { return c.net.isolate(A) }, givesUp: true},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.patience = 30 * time.Second
				c.must(c.create(coordinator.TransactionsTopic, []int32{B, C, A}))
				var p producer
				c.await("the coordinator is loaded", func() bool {
					var err error
					p, err = c.initProducer(B, new("txn"))
					return err == nil
				})

				release := c.holdCalls(kmsg.AddPartitionsToTxn, true)
				written := background(func() error { return errorOf(c.produce(A, "t", p, "x")) })
				defer fault.begin(c)()
				time.Sleep(stallMax)
				gaveUp := len(written) > 0
				release()
				if err := <-written; gaveUp != fault.givesUp || kerr.IsRetriable(err) != gaveUp || (err == nil) == gaveUp {
					c.t.Errorf("the write gave up: %v, and its result is %v", gaveUp, err)
				}
			}, "controller.quorum.request.timeout.ms=20000") // or A takes the silence for a dead connection after 2 s
		})
	}
}
