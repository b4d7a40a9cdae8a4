package simulation

import (
	"slices"
	"testing"
	"time"
)

// The followers of an idle partition only name their fetch session. That must count as a fetch of the partition, and no more.
func TestAnIdleFollowerLagsFromItsLastRequest(t *testing.T) {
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
