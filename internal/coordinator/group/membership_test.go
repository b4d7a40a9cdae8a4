package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

func pattern(regex string) beat {
	return func(r *kmsg.ConsumerGroupHeartbeatRequest) {
		subscribe()(r)
		r.SubscribedTopicNames, r.SubscribedTopicRegex = nil, &regex
	}
}

func TestEveryPatternGetsNewTopics(t *testing.T) {
	w := newWorld(t)
	named := w.consumer("g", "a", subscribe("payments"))
	first, second := w.consumer("g", "b", pattern("orders.*")), w.consumer("g", "c", pattern("audit.*"))
	w.settle(named, first, second)
	was := w.image
	w.image = imageOf(t, "orders:4", "payments:3", "orders2:1", "audit:1")
	w.s.OnImage(w.now, &metadata.Delta{Before: was, After: w.image, Created: []*metadata.Topic{w.image.Topic("audit")}})
	w.want("new topics", w.settle(named, first, second), "a payments[0 1 2]; b orders[0 1 2 3]+orders2[0]; c audit[0]")

	// A change of ACLs is no change of topics: only the periodic refresh finds it.
	w.image = imageOf(t, "orders:4", "payments:3", "orders2:1", "audit:1", "audit2:1")
	w.s.config.Consumer.RegexRefreshInterval = 10 * time.Second
	w.settle(named, first, second)
	w.want("after the refresh interval", w.show(second), "c audit[0]+audit2[0]")
}

func TestPatternValidation(t *testing.T) {
	w := newWorld(t)
	w.want("empty", w.heartbeat("g", "a", 0, pattern("")).ErrorCode, 0)
	w.want("unbalanced", w.heartbeat("g", "b", 0, pattern("a)(b")).ErrorCode, kerr.InvalidRegularExpression.Code)
	w.want("quoted to its end", w.settle(w.consumer("g", "c", pattern(`ord|\Qorders`))), "c orders[0 1 2 3]")
}

func TestAdministratorRemovesConsumers(t *testing.T) {
	w := newWorld(t)
	static, dynamic := w.consumer("g", "a", subscribe("orders"), instance("i")), w.consumer("g", "b", subscribe("orders"))
	stays := w.consumer("g", "c", subscribe("orders"))
	w.settle(static, dynamic, stays)
	req := &kmsg.LeaveGroupRequest{Version: 5, Group: "g", Members: []kmsg.LeaveGroupRequestMember{
		{InstanceID: new("i")}, {MemberID: "b"}, {MemberID: "c", InstanceID: new("i")}, {InstanceID: new("unknown")},
	}}
	var codes []int16
	w.do(w.s.LeaveGroup(w.now, req, func(r *kmsg.LeaveGroupResponse) {
		for _, m := range r.Members {
			codes = append(codes, m.ErrorCode)
		}
	}))
	w.want("codes", codes, []int16{0, 0, kerr.FencedInstanceID.Code, kerr.UnknownMemberID.Code})
	w.want("partitions", w.settle(stays), "c orders[0 1 2 3]")
}

func TestEachRevocationHasItsOwnTimeout(t *testing.T) {
	w := newWorld(t)
	a := w.consumer("g", "a", subscribe("orders"))
	w.settle(a)
	w.heartbeat("g", "b", 0, subscribe("orders"))
	a.beat()
	w.pass(20 * time.Second)
	w.heartbeat("g", "c", 0, subscribe("orders"))
	w.pass(2 * time.Second)
	w.heartbeat("g", "d", 0, subscribe("orders"))
	a.beat()
	w.want("the second revocation begins", w.show(a), "a orders[0]")
	w.pass(20 * time.Second)
	w.want("20 of its 30 seconds later", a.beat(), 0)
}

func TestUnsubscribedTopicIsRevokedBeforeTheNextAssignment(t *testing.T) {
	w := newWorld(t)
	w.s.config.Consumer.AssignmentInterval.Default = 10 * time.Second
	a := w.consumer("g", "a", subscribe("orders", "payments"))
	a.beat()
	r := w.heartbeat("g", "a", a.epoch, subscribe("payments"), owning(a.own))
	w.want("topics", len(r.Assignment.Topics), 1)
	w.want("topic", kmeta.UUID(r.Assignment.Topics[0].TopicID), topicID("payments"))
}

func TestStaticLeaveResetsAssignmentEpochs(t *testing.T) {
	w := newWorld(t)
	w.heartbeat("g", "a", 0, subscribe("orders"), instance("i"))
	w.heartbeat("g", "a", -2, instance("i"))
	current := w.last(&kmeta.ConsumerGroupCurrentMemberAssignmentKey{GroupID: "g", MemberID: "a"})
	w.want("epochs", current.(*kmeta.ConsumerGroupCurrentMemberAssignmentValue).AssignedPartitions[0].AssignmentEpochs, []int32{0, 0, 0, 0})
}

// kafka-go marks its subscription as version 1, but leaves out the owned partitions.
func TestOffsetDeleteReadsOnlyVersionZeroOfSubscriptions(t *testing.T) {
	w := newWorld(t)
	j := w.classicConsumer("")
	j.metadata = kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: []string{"orders"}}, 0)
	j.metadata[1] = 1
	w.formWith([]*joiner{j}, "")
	req := &kmsg.OffsetDeleteRequest{Group: "g", Topics: []kmsg.OffsetDeleteRequestTopic{
		{Topic: "orders", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)},
		{Topic: "payments", Partitions: make([]kmsg.OffsetDeleteRequestTopicPartition, 1)},
	}}
	var codes []int16
	w.do(w.s.OffsetDelete(w.now, req, func(r *kmsg.OffsetDeleteResponse) {
		codes = []int16{r.Topics[0].Partitions[0].ErrorCode, r.Topics[1].Partitions[0].ErrorCode}
	}))
	w.want("codes", codes, []int16{kerr.GroupSubscribedToTopic.Code, 0})
}

func TestLoadedGroupAboveTheMaximumSizeRebalances(t *testing.T) {
	w := newWorld(t)
	a, b := w.classicConsumer(""), w.classicConsumer("")
	w.formWith([]*joiner{a, b}, "", "")
	w.config.Classic.MaxSize = 1
	w.restart()
	w.want("heartbeat", a.heartbeat(), kerr.RebalanceInProgress.Code)
}

// A consumer that assigns its partitions itself may still have group.instance.id.
func TestTxnCommitWithAnInstanceIDToAnEmptyGroup(t *testing.T) {
	w := newWorld(t)
	commit := func() (code int16) {
		req := &kmsg.TxnOffsetCommitRequest{Version: 3, Group: "g", InstanceID: new("i"), Generation: -1}
		req.Topics = []kmsg.TxnOffsetCommitRequestTopic{{Topic: "orders", Partitions: make([]kmsg.TxnOffsetCommitRequestTopicPartition, 1)}}
		w.do(w.s.TxnOffsetCommit(w.now, req, func(r *kmsg.TxnOffsetCommitResponse) { code = r.Topics[0].Partitions[0].ErrorCode }))
		return code
	}
	w.want("a group that has only offsets", fmt.Sprint(commit(), commit()), "0 0")
	j := w.classicConsumer("")
	w.formWith([]*joiner{j}, "")
	j.leave(5)
	w.want("a group that its members have left", commit(), 0)
}

// A live reset can commit only once the group is empty.
func TestInitialDelayEndsWhenTheLastMemberLeaves(t *testing.T) {
	w := newWorld(t)
	w.classicConsumer("").enter().leave(5)
	w.want("a non-member's commit", w.commit("g", "", -1, "orders", 0, 5), 0)
}
