package admin

import (
	"errors"
	"reflect"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestVoterWithReplacedDisk(t *testing.T) {
	type states = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	view := &health.View{Node: 1, Image: metadata.Empty(), Answers: map[int32]error{3: syscall.ECONNREFUSED}}
	view.Quorum = &kmsg.DescribeQuorumResponseTopicPartition{
		CurrentVoters: states{{ReplicaID: 1, LastFetchTimestamp: 9000}, {ReplicaID: 2, ReplicaDirectoryID: [16]byte{4}}, {ReplicaID: 3}},
		Observers:     states{{ReplicaID: 2, ReplicaDirectoryID: [16]byte{8}, LastFetchTimestamp: 9000}},
	}
	if got := quorumFindings(view, []Finding{quorumProblem(2, errors.New("it only observes"))}); len(got) != 1 {
		t.Errorf("the new disk of voter 2 is reported twice: %+v", got)
	}
	got := quorumFindings(view, nil)
	if len(got) != 2 || !strings.Contains(got[0].Fix, "add-voter 2") || !strings.HasPrefix(got[1].Fix, "start voter 3") {
		t.Errorf("%+v", got)
	}
}

func TestObserverWithTwoDisksIsNamedOnce(t *testing.T) {
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay([]kmeta.Record{&kmeta.RegisterControllerRecord{ControllerID: 2}}, 1, 1)
	must.Succeed(t, err)
	type states = []kmsg.DescribeQuorumResponseTopicPartitionReplicaState
	got := toleranceFindings(&health.View{Image: img, Quorum: &kmsg.DescribeQuorumResponseTopicPartition{
		CurrentVoters: states{{ReplicaID: 1}},
		Observers:     states{{ReplicaID: 2, ReplicaDirectoryID: [16]byte{4}}, {ReplicaID: 2, ReplicaDirectoryID: [16]byte{8}}},
	}})
	if len(got) != 1 || !strings.HasPrefix(got[0].Text, "controller 2 is an observer") {
		t.Errorf("%+v", got)
	}
}

// A view waits for a controller that hangs. The nodes have checked themselves before they give up on it.
func TestLeaderLostDuringTheCheckIsReportedOnce(t *testing.T) {
	view := &health.View{Outdated: errNoLeader}
	if f := quorumProblem(1, &quorum.NoLeaderError{}); f.Fix == "" {
		t.Errorf("no fix in %+v", f)
	}
	if got := voterFindings(view, nil); len(got) != 1 || got[0].Kind != findings.Quorum || !got[0].Problem {
		t.Errorf("no node has reported it: got %+v", got)
	}
	if got := voterFindings(view, []Finding{quorumProblem(1, &quorum.NoLeaderError{})}); len(got) != 0 {
		t.Errorf("a node has reported it: got %+v", got)
	}
}

func TestFindingsWithoutALeaderAreMerged(t *testing.T) {
	other := quorumProblem(4, errors.New("the controller quorum has no leader, so this is only a text"))
	got := mergeNoLeaderFindings([]Finding{
		other,
		quorumProblem(1, &quorum.NoLeaderError{}),
		quorumProblem(2, &quorum.NoLeaderError{Silent: []int32{3}}),
		quorumProblem(5, &quorum.NoLeaderError{}),
	})
	if len(got) != 2 || !strings.HasSuffix(got[0].Text, "no answer from voter 3") || got[0].NoLeader != 0 ||
		!reflect.DeepEqual(got[1], other) {
		t.Errorf("%+v", got)
	}
}

func TestABrokerOfAnEarlierReleaseIsNotCalledHealthy(t *testing.T) {
	registrations := []kmeta.Record{&kmeta.RegisterBrokerRecord{BrokerID: 1}, &kmeta.RegisterBrokerRecord{BrokerID: 2}}
	img, _, err := metadata.NewReplayer(metadata.Empty()).Replay(registrations, 1, 1)
	must.Succeed(t, err)
	view := &health.View{Node: 1, Image: img, Answers: map[int32]error{2: nil}, Reports: map[int32]health.NodeReport{1: {}}}
	if got := view.Unreported(); len(got) != 1 || got[0] != 2 {
		t.Fatalf("without a report are %v, want broker 2", got)
	}
	report := view.Report([]Finding{unreportedFinding(img, 2)})
	if report.Level != health.Unknown || !strings.Contains(report.Unchecked[0], "node 2 were not checked: it runs Kafka or an earlier") {
		t.Errorf("%+v", report)
	}
}
