package admin

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestVoterWithReplacedDisk(t *testing.T) {
	type states = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	got := quorumFindings(&kmsg.DescribeQuorumResponseTopicPartition{
		CurrentVoters: states{{ReplicaID: 1, LastFetchTimestamp: 9000}, {ReplicaID: 2, ReplicaDirectoryID: [16]byte{4}}, {ReplicaID: 3}},
		Observers:     states{{ReplicaID: 2, ReplicaDirectoryID: [16]byte{8}, LastFetchTimestamp: 9000}},
	})
	if len(got) != 2 || !strings.Contains(got[0].Fix, "add-voter 2") || !strings.HasPrefix(got[1].Fix, "start it") {
		t.Errorf("%+v", got)
	}
}
