package simulation

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// A replica has a batch of an older leader epoch where the others have the acknowledged one.
func TestDivergedReplicasAreReported(t *testing.T) {
	guardtest.Require(t, guard.LogDiverged)
	scenario(t, func(c *cluster) {
		c.put("first")
		c.stop(A)
		c.awaitISR(B, B, C)
		c.put("second", "third")
		c.start(A)
		c.awaitISR(B, A, B, C)
		c.stop(C)
		data := c.segment(C)
		first, err := record.FirstBatch(data)
		c.must(err)
		record.Batch(data[len(first):]).SetLeaderEpoch(first.LeaderEpoch())
		c.must(vfs.WriteFile(c.hosts[C].fs, firstSegment, data))
		c.start(C)
		c.awaitISR(B, A, B, C)
		time.Sleep(10 * time.Second)
		c.shows(C, "/events?kind=epochs-rebuilt", "disagreed with the batches")
		c.shows(C, "/events?kind=diverged", "at offset 1 broker")
		c.shows(C, "/health", "replicas have diverged")
		c.shows(C, "/metrics", "quire_scrub_corrupt_segments_total 0")
	})
}
