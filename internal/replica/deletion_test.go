package replica

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
)

// The follower is outside the ISR, so its departure does not change the partition.
func TestDeleteRecordsStopsWaitingForAFollowerThatLeaves(t *testing.T) {
	const follower = 2
	dir, otherDir := kmeta.UUID{1}, kmeta.UUID{2}
	for name, departure := range map[string]kmeta.Record{
		"fenced":            &kmeta.BrokerRegistrationChangeRecord{BrokerID: follower, Fenced: 1},
		"shutting down":     &kmeta.BrokerRegistrationChangeRecord{BrokerID: follower, InControlledShutdown: 1},
		"directory offline": &kmeta.BrokerRegistrationChangeRecord{BrokerID: follower, LogDirs: []kmeta.UUID{otherDir}},
		"unregistered":      &kmeta.UnregisterBrokerRecord{BrokerID: follower},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				c, id := newCluster(t), kmeta.RandomUUID()
				c.apply(&kmeta.RegisterBrokerRecord{BrokerID: follower, LogDirs: []kmeta.UUID{dir, otherDir}})
				c.apply(&kmeta.TopicRecord{Name: "t", TopicID: id}, &kmeta.PartitionRecord{
					TopicID: id, Replicas: []int32{self, follower}, ISR: []int32{self}, Leader: self, Directories: []kmeta.UUID{{}, dir},
				})
				p := c.m.Partition("t", 0)
				must.Get(p.Append(batchOf(t, "a", "b"), 1, storage.AppendOptions{}))

				ctx, cancel := context.WithTimeout(t.Context(), time.Second)
				defer cancel()
				result := make(chan error, 1)
				go func() { result <- p.AwaitLogStart(ctx, 1) }()
				synctest.Wait()
				if len(result) > 0 {
					t.Fatalf("it did not wait for a live follower: %v", <-result)
				}
				c.apply(departure)
				must.Succeed(t, <-result)
			})
		})
	}
}
