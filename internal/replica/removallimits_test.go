package replica

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func TestAReplicaThatIsDownHoldsTombstonesForADay(t *testing.T) {
	for _, hasLimits := range []bool{true, false} {
		c, id := newCluster(t), kmeta.RandomUUID()
		partition := &kmeta.PartitionRecord{
			TopicID: id, Replicas: []int32{self, 2}, ISR: []int32{self}, Leader: self, Directories: make([]kmeta.UUID, 2),
		}
		if hasLimits {
			metadata.StateNothingRemoved(partition)
		}
		c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id}, partition)
		heldAfter := func(d time.Duration) bool {
			c.m.checkPartitions(time.Now().Add(d))
			return c.m.Partition("t", 0).Log().ReplicatedOffset() == 0
		}
		if !heldAfter(23 * time.Hour) {
			t.Errorf("limits %v: the hold ends within a day", hasLimits)
		}
		if held := heldAfter(25 * time.Hour); held == hasLimits { // only PurgedTo tells the replica what it has missed
			t.Errorf("limits %v: held after a day: %v", hasLimits, held)
		}
	}
}
