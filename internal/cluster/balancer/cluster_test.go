package balancer

import (
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

func TestVoterWithAReplacedDiskIsDownAtOnce(t *testing.T) {
	type replicas = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	oldDisk, newDisk := [16]byte{1}, [16]byte{2}
	for name, c := range map[string]struct {
		observerFetchedAt int64
		spare             int
	}{
		"the new disk runs":    {observerFetchedAt: 10_000, spare: 0},
		"the old disk is back": {observerFetchedAt: 9_000, spare: 1},
	} {
		t.Run(name, func(t *testing.T) {
			answer := &kmsg.DescribeQuorumResponseTopicPartition{
				LeaderID: 1,
				CurrentVoters: replicas{
					{ReplicaID: 1, LastFetchTimestamp: 10_000},
					{ReplicaID: 2, LastFetchTimestamp: 10_000},
					{ReplicaID: 3, ReplicaDirectoryID: oldDisk, LastFetchTimestamp: 9_500},
				},
				Observers: replicas{{ReplicaID: 3, ReplicaDirectoryID: newDisk, LastFetchTimestamp: c.observerFetchedAt}},
			}
			if spare := QuorumOf(metadata.Empty(), answer, true).Spare(nil, nil); spare != c.spare {
				t.Errorf("%d more voters may fail, want %d", spare, c.spare)
			}
		})
	}
}
