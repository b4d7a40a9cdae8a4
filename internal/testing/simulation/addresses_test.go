package simulation

import (
	"fmt"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/guardtest"
)

// The nodes restart, and for a while the name of each leads to the next one. keeps peer I6
func TestNodesThatGetEachOthersAddresses(t *testing.T) {
	for name, ids := range map[string][]int32{
		"brokers": {4, 5, 6}, "two brokers": {4, 5}, "controllers": {1, 2, 3}, "two controllers": {1, 2},
	} {
		t.Run(name, func(t *testing.T) {
			guardtest.Expect(t, guardtest.Unresponsive...)
			simulate(t, 1, func(c *cluster) {
				brokers := c.launchSeparate()
				c.must(c.create("t", brokers))
				c.put("a")
				c.stop(ids...)
				for i, id := range ids {
					for _, port := range []int{brokerPort, controllerPort} {
						c.net.staleNames.Store(address(id, port), address(ids[(i+1)%len(ids)], port))
					}
				}
				c.boot(ids...)
				time.Sleep(20 * time.Second)
				c.net.staleNames.Clear()
				c.awaitWithin(time.Minute, "the cluster is healthy", c.healthy)
				for _, id := range brokers {
					c.await(fmt.Sprint("broker ", id, " reaches the controller"), func() bool { return c.changeMetadataVia(id) == nil })
				}
				c.put("b")
				c.expect("a", "b")
			})
		})
	}
}
