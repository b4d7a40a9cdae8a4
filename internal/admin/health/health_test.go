package health

import (
	"errors"
	"slices"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/must"
)

// A situation is a cluster of three nodes, each a broker and a voter, as node 1 sees it. The zero value is healthy.
// Its only partition has three replicas, and min.insync.replicas is 2.
type situation struct {
	leader       int32   // 0 stands for 1
	isr          []int32 // nil stands for all
	fenced       []int32
	silent       []int32 // asked in vain
	unasked      []int32
	noController bool
	behind       bool // node 1 cannot follow the metadata
}

var all = []int32{1, 2, 3}

func (s situation) view(t *testing.T) *View {
	topic := kmeta.UUID{1}
	partition := &kmeta.PartitionRecord{TopicID: topic, Replicas: all, ISR: all, Leader: 1, Directories: make([]kmeta.UUID, 3)}
	if s.leader != 0 {
		partition.Leader = s.leader
	}
	if s.isr != nil {
		partition.ISR = s.isr
	}
	records := metadata.BootstrapRecords()
	v := &View{Node: 1, Voters: all, Answers: map[int32]error{}, Reports: map[int32]NodeReport{}, MinISR: func(string) int { return 2 }}
	v.Quorum = &kmsg.DescribeQuorumResponseTopicPartition{LeaderID: 1}
	for _, id := range all {
		records = append(records, &kmeta.RegisterBrokerRecord{BrokerID: id, Fenced: slices.Contains(s.fenced, id)})
		voter := kmsg.DescribeQuorumResponseTopicPartitionReplicaState{ReplicaID: id, LastFetchTimestamp: 1_000_000}
		switch {
		case slices.Contains(s.silent, id):
			v.Answers[id], voter.LastFetchTimestamp = errors.New("no answer"), 0
		case !slices.Contains(s.unasked, id):
			v.Answers[id], v.Reports[id] = nil, NodeReport{}
		}
		v.Quorum.CurrentVoters = append(v.Quorum.CurrentVoters, voter)
	}
	if s.noController || s.behind {
		v.Quorum, v.Outdated, v.Behind = nil, errors.New("not confirmed"), s.behind
	}
	records = append(records, &kmeta.TopicRecord{Name: "t", TopicID: topic}, partition)
	var err error
	v.Image, _, err = metadata.NewReplayer(metadata.Empty()).Replay(records, 0, 1)
	must.Succeed(t, err)
	return v
}

func ids(of ...int32) []int32 { return of }

// keeps I1 and I2
func TestConditionOfAPartition(t *testing.T) {
	for _, c := range []struct {
		name string
		situation
		want   Condition
		counts Counts
	}{
		{"healthy", situation{}, InSync, Counts{}},
		{"a follower has left the ISR", situation{isr: ids(1, 2)}, UnderReplicated, Counts{UnderReplicated: 1}},
		{"a follower in the ISR is silent", situation{silent: ids(3)}, UnderReplicated, Counts{UnderReplicated: 1}},
		{"only the leader is in the ISR", situation{isr: ids(1)}, BelowMinISR, Counts{UnderReplicated: 1, RefusingWrites: 1}},
		{"the other ISR member is silent", situation{isr: ids(1, 2), silent: ids(2)}, BelowMinISR,
			Counts{UnderReplicated: 1, RefusingWrites: 1}},
		{"no controller can remove a silent member", situation{silent: ids(3), noController: true}, Blocked,
			Counts{UnderReplicated: 1, RefusingWrites: 1}},
		{"no controller confirms the ISR", situation{noController: true}, Unconfirmed, Counts{Unknown: 1}},
		{"no leader", situation{leader: -1}, Offline, Counts{Offline: 1}},
		{"the leader is silent", situation{leader: 2, silent: ids(2)}, Offline, Counts{Offline: 1}},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := c.view(t)
			if got := v.Condition("t", v.Image.Topic("t").Partitions[0]); got != c.want {
				t.Errorf("the condition is %v, want %v", got, c.want)
			}
			if got := v.Report(nil).Partitions; got != c.counts {
				t.Errorf("the counts are %+v, want %+v", got, c.counts)
			}
		})
	}
}

// keeps I4
func TestStateOfANode(t *testing.T) {
	for _, c := range []struct {
		name string
		situation
		broker     BrokerState
		voter      VoterState
		down       bool
		unreported bool
	}{
		{"it answers", situation{}, Running, VoterUp, false, false},
		{"it is silent, and not fenced yet", situation{silent: ids(3)}, Unreachable, VoterDown, true, false},
		{"it is silent and fenced", situation{silent: ids(3), fenced: ids(3)}, Fenced, VoterDown, true, false},
		{"it is fenced, and answers", situation{fenced: ids(3)}, Fenced, VoterBehind, false, false},
		{"it is fenced, and was not asked", situation{fenced: ids(3), unasked: ids(3)}, Fenced, VoterDown, true, false},
		{"only the controller vouches for it", situation{unasked: ids(3)}, Running, VoterUp, false, true},
		{"nobody vouches for it", situation{unasked: ids(3), noController: true}, Running, VoterUnknown, false, true},
		{"it answers without a controller", situation{noController: true}, Running, VoterUp, false, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			v := c.view(t)
			b := v.Image.Broker(3)
			if got := v.BrokerState(b); got != c.broker || v.Down(b) != c.down {
				t.Errorf("the broker is %s, down: %v; want %s, %v", got, v.Down(b), c.broker, c.down)
			}
			if got := v.Report(nil).Voters[2].State; got != c.voter {
				t.Errorf("the voter is %s, want %s", got, c.voter)
			}
			if got := slices.Contains(v.Unreported(), 3); got != c.unreported {
				t.Errorf("unreported: %v, want %v", got, c.unreported)
			}
		})
	}
}

// keeps I3
func TestLevelAndHeadline(t *testing.T) {
	problem, warning := findings.Finding{Problem: true, Kind: findings.Corruption}, findings.Finding{Kind: findings.Quorum}
	ofTopic := findings.Finding{Kind: findings.Corruption, Topic: "t"}
	unchecked := findings.NotChecked("the logs", "no answer")
	for _, c := range []struct {
		situation
		found    []findings.Finding
		level    Level
		headline string
	}{
		{situation{}, nil, OK, "The cluster is healthy."},
		{situation{}, []findings.Finding{unchecked}, Unknown, "No fault is known, but not everything was checked."},
		{situation{}, []findings.Finding{unchecked, warning}, Warning, "The cluster has 1 warning."},
		{situation{}, []findings.Finding{ofTopic, ofTopic, warning}, Warning, "The cluster has 2 warnings."},
		{situation{}, []findings.Finding{problem, warning}, Problem, "The cluster has 1 problem."},
		{situation{isr: ids(1, 2)}, nil, Warning, "1 partition is under-replicated."},
		{situation{silent: ids(3)}, []findings.Finding{problem}, Problem, "Broker 3 is down."},
		{situation{fenced: ids(3), isr: ids(1, 2)}, nil, Problem, "Broker 3 runs, but is fenced."},
		{situation{isr: ids(1), silent: ids(3)}, nil, Problem, "1 partition takes no writes with acks=all."},
		{situation{leader: 3, silent: ids(3)}, nil, Problem, "1 partition is offline."},
		{situation{leader: 3, silent: ids(2, 3), noController: true}, nil, Problem, "The cluster has no active controller."},
		{situation{behind: true}, nil, Unknown, "Node 1 is behind with its metadata, so ask another node."},
	} {
		t.Run(c.headline, func(t *testing.T) {
			if r := c.view(t).Report(c.found); r.Level != c.level || r.Headline != c.headline {
				t.Errorf("got %s, %q; want %s", r.Level, r.Headline, c.level)
			}
		})
	}
}

func TestNodesOfOneMachineFailTogether(t *testing.T) {
	for machines, want := range map[[3]string]string{
		{"a", "a", "a"}: "a", {"a", "b", "b"}: "b", {"a", "b", "c"}: "", {"a", "", ""}: "",
	} {
		v := situation{}.view(t)
		for i, machine := range machines {
			v.Reports[all[i]] = NodeReport{Machine: machine}
		}
		if got := v.Tolerance(nil); got.Machine != want || got.Failures() != 1 {
			t.Errorf("on %q: %d failures and the machine %q, want %q", machines, got.Failures(), got.Machine, want)
		}
	}
}
