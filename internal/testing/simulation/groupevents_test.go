package simulation

import "testing"

func TestGroupEventsNameAMissingCoordinator(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.createCoordinators()
		coordinator := c.leader("__consumer_offsets")
		c.stop(coordinator)
		other := int32(A)
		if coordinator == A {
			other = B
		}
		c.shows(other, "/groups/events", "unreachable", "some groups have no coordinator")
	}, "offsets.topic.replication.factor=1")
}
