package simulation

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/guardtest"
)

func TestAKillWithoutFsyncIsNoLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.kill(A, B, C)
		c.start(B, C)
		c.awaitISR(B, B, C)
		c.expect("x")
		c.expectIncidents(0)
	})
}

// loseUnflushed is a power cut of all brokers that keeps no unsynced write.
func (c *cluster) loseUnflushed() {
	guardtest.Expect(c.t, guardtest.LostWrites...)
	for _, id := range []int32{A, B, C} {
		c.hosts[id].fs = c.hosts[id].fs.Synced()
	}
	c.kill(A, B, C)
}

func TestAKillAfterAPowerCutHidesNoLoss(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		for _, id := range []int32{A, B, C} {
			c.must(c.hosts[id].fs.SyncDir("data/t-0")) // the cache marks reach the disks
		}
		c.loseUnflushed()
		c.start(A, B)
		c.awaitLeaderless()
		c.kill(A, B)
		c.start(A, B)
		c.heal()
		c.expectIncidents(1)
	})
}

func TestAFailedWritebackIsNoSurvivingCache(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.kill(A, B, C)
		for _, id := range []int32{A, B, C} {
			c.damage(id, "t-0", ".log", func(b []byte) []byte { clear(b); return b })
		}
		c.heal()
		c.expectIncidents(1)
	})
}

// The disks cannot show whether an idle partition has had a write just before the power failed.
func TestAPowerCutWithoutFsyncReportsIdlePartitionsToo(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.create("empty", []int32{A, B, C}))
		time.Sleep(15 * time.Second)
		c.put("x")
		c.loseUnflushed()
		c.heal()
		for _, loss := range c.expectIncidents(2) {
			if loss.Certain || loss.From != 0 {
				t.Errorf("the loss is %+v, want a possible one from offset 0 on", loss)
			}
		}
	})
}

func TestAWriteToAnIdlePartitionWaitsForNoFsync(t *testing.T) {
	scenario(t, func(c *cluster) {
		time.Sleep(15 * time.Second)
		defer c.slowDown(time.Second, A, B, C)()
		began := time.Now()
		c.put("x")
		if took := time.Since(began); took > 100*time.Millisecond {
			t.Errorf("the write took %v", took)
		}
	})
}
