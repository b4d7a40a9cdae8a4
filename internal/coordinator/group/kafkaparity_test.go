package group

import (
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/coordinator/group/assignment"
)

// These tests keep behaviour that was found by comparison with Kafka. Unlike TestKafkaOracle, they need no JVM.

func TestDescriptionHasPartitionsThatAreBeingRevoked(t *testing.T) {
	w := newWorld(t)
	a := w.consumer("g", "a", subscribe("orders"))
	w.settle(a)
	w.pass(time.Second)
	w.consumer("g", "b", subscribe("orders")).beat()
	a.beat()
	w.want("told to keep", w.show(a), "a orders[0 1]")
	w.want("described", assignmentText(w.member("g", "a").Assignment), "orders:0,1,2,3")
}

func TestPreviousEpochIsAcceptedOnceFromAMemberThatWaits(t *testing.T) {
	w := newWorld(t)
	w.consumer("g", "a", subscribe("orders")).beat()
	b := w.consumer("g", "b", subscribe("orders"))
	b.beat()
	w.pass(time.Second)
	for i, code := range []int16{0, 0, kerr.FencedMemberEpoch.Code} {
		if got := w.heartbeat("g", "b", b.epoch, owning(assignment.Set{})).ErrorCode; got != code {
			t.Errorf("heartbeat %d with epoch %d has code %d, want %d", i, b.epoch, got, code)
		}
	}
}

func TestRevokingMemberLosesTopicsThatItUnsubscribesFrom(t *testing.T) {
	w := newWorld(t)
	a := w.consumer("g", "a", subscribe("orders", "payments"))
	w.settle(a)
	owned := a.own
	w.pass(time.Second)
	w.consumer("g", "b", subscribe("orders", "payments")).beat()
	a.beat()
	r := w.heartbeat("g", "a", a.epoch, subscribe("payments"), owning(owned))
	if r.Assignment == nil {
		t.Fatal("no new assignment")
	}
	for _, topic := range r.Assignment.Topics {
		w.want("kept topic", topic.TopicID, topicID("payments"))
	}
}

func TestDescriptionHasNoAssignmentsDuringARebalance(t *testing.T) {
	w := newWorld(t)
	a := w.joiner("g").enter()
	w.pass(3 * time.Second)
	a.sendSync(map[string]string{a.id: "all"})
	w.joiner("g").enter()
	d := w.s.DescribeGroup(w.now, "g", 5)
	w.want("described", []string{d.State, string(d.Members[0].MemberAssignment)}, []string{"PreparingRebalance", ""})
}

func TestNewGenerationRenewsTheSessionOfAnAbsentStaticMember(t *testing.T) {
	w := newWorld(t)
	a, absent := w.joiner("g"), w.joiner("g")
	absent.instance, absent.session = new("i"), 25*time.Second
	w.form(a, absent)
	a.sendJoin()
	w.pass(26 * time.Second) // the rebalance ends after 20 s
	w.want("members", len(w.s.DescribeGroup(w.now, "g", 5).Members), 2)
}

func TestExpiryOfAnUnusedMemberIDEndsTheInitialDelay(t *testing.T) {
	w := newWorld(t)
	w.joiner("g").sendJoin()
	w.pass(9 * time.Second)
	a := w.joiner("g").enter()
	w.pass(time.Second)
	w.want("joined", a.join != nil, true)
}

func TestDescriptionHasAnEmptyPatternForAMemberWithoutOne(t *testing.T) {
	w := newWorld(t)
	w.consumer("g", "a", subscribe("orders")).beat()
	if pattern := w.member("g", "a").SubscribedTopicRegex; pattern == nil || *pattern != "" {
		t.Errorf("the pattern is %v, want an empty string", pattern)
	}
}

func TestJoinGroupToAConsumerGroupIsRefusedAsInKafka(t *testing.T) {
	w := newWorld(t)
	w.consumer("g", "a", subscribe("orders")).beat()
	j := w.classicConsumer("")
	j.metadata = []byte{}
	j.sendJoin()
	w.want("a first JoinGroup without a subscription", j.join.ErrorCode, kerr.MemberIDRequired.Code)

	j.id, j.kind = "someone", "connect"
	j.sendJoin()
	w.want("another protocol type", j.join.ErrorCode, kerr.InconsistentGroupProtocol.Code)
	w.want("the member id of that refusal", j.join.MemberID, "")

	w.config.Consumer.MaxSize = 1
	w.s.SetConfig(w.config)
	j = w.classicConsumer("")
	j.sendJoin()
	w.want("a first JoinGroup to a full group", j.join.ErrorCode, kerr.GroupMaxSizeReached.Code)
}

func TestRefusedUpgradeSaysWhatToDoAboutACustomAssignor(t *testing.T) {
	w := newWorld(t)
	w.formWith([]*joiner{w.classicConsumer("")}, ordersAssignment([]byte("custom"), 0))
	message := *w.heartbeat("g", "a", 0, subscribe("orders")).ErrorMessage
	w.want(message, strings.Contains(message, "partition.assignment.strategy"), true)
}

func TestFencedStreamsMemberLearnsThatItsEpochIsGreater(t *testing.T) {
	w := newWorld(t)
	a := &thread{w: w, id: "a", process: "p"}
	a.beat()
	a.epoch = 999
	message := *a.send().Response.ErrorMessage
	w.want(message, strings.Contains(message, "streams group member has a greater member epoch (999)"), true)
}
