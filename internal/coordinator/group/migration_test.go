package group

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

func instance(id string) beat {
	return func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.InstanceID = &id }
}

// classicConsumer is a client of the classic protocol that subscribes to orders. It is static if it has an instance id.
func (w *world) classicConsumer(instance string) *joiner {
	j := w.joiner("g")
	j.kind = kmeta.ConsumerProtocolType
	j.metadata = kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: []string{"orders"}}, 1)
	if instance != "" {
		j.instance = &instance
	}
	return j
}

func ordersAssignment(userData []byte, partitions ...int32) string {
	a := kmeta.ConsumerAssignment{UserData: userData}
	a.AssignedPartitions = []kmeta.ConsumerTopicPartitions{{Topic: "orders", Partitions: partitions}}
	return string(kmeta.AppendAssignment(nil, &a, 1))
}

// formWith makes a stable classic group in which each member has the assignment at its index.
func (w *world) formWith(members []*joiner, assignments ...string) {
	byID := map[string]string{}
	for _, j := range members {
		j.enter()
	}
	w.pass(7 * time.Second)
	for i, j := range members {
		byID[j.id] = assignments[i]
	}
	for _, j := range members {
		j.sendSync(byID)
	}
}

func (j *joiner) assigned() string {
	j.w.t.Helper()
	a, _, err := kmeta.ReadAssignment(j.sync.MemberAssignment)
	if err != nil {
		j.w.t.Fatalf("SyncGroup answered %d: %v", j.sync.ErrorCode, err)
	}
	return fmt.Sprint(a.AssignedPartitions)
}

func (w *world) groupType() string {
	return w.s.ListGroups(w.now, &kmsg.ListGroupsRequest{})[0].GroupType
}

func TestStaticMembersUpgradeAndDowngradeWithoutRebalance(t *testing.T) {
	w := newWorld(t)
	first, second := w.classicConsumer("0"), w.classicConsumer("1")
	w.formWith([]*joiner{first, second}, ordersAssignment(nil, 0, 2), ordersAssignment(nil, 1, 3))

	upgraded := w.consumer("g", "new", subscribe("orders"), instance("0"))
	w.want("the upgraded member joins", upgraded.beat(), 0)
	w.want("its partitions", w.show(upgraded), "new orders[0 2]")
	w.want("its predecessor", first.heartbeat(), kerr.FencedInstanceID.Code)
	w.want("the other member", second.heartbeat(), 0)

	w.heartbeat("g", "new", -2, instance("0"))
	back := w.classicConsumer("0").enter().sendSync(nil)
	w.want("type", w.groupType(), "classic")
	w.want("the downgraded member's partitions", back.assigned(), "[{orders [0 2]}]")
	w.want("heartbeats", fmt.Sprint(back.heartbeat(), second.heartbeat()), "0 0")
	w.restart()
	w.want("heartbeats after a load", fmt.Sprint(back.heartbeat(), second.heartbeat()), "0 0")
}

func TestStaticUpgradeAssignsWhatTheClassicGroupHadNot(t *testing.T) {
	w := newWorld(t)
	w.formWith([]*joiner{w.classicConsumer("0")}, ordersAssignment(nil, 0))
	w.want("partitions", w.settle(w.consumer("g", "new", subscribe("orders"), instance("0"))), "new orders[0 1 2 3]")
}

func TestStaticDowngradeRebalancesAStaleAssignment(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "new", subscribe("payments"), instance("0")))
	back := w.classicConsumer("0").enter().sendSync(nil)
	w.want("type", w.groupType(), "classic")
	w.want("SyncGroup", back.sync.ErrorCode, kerr.RebalanceInProgress.Code)
}

// The record of a downgrade lacks the member that left, so no session would end for its partitions.
func TestRebalanceOfADowngradeOutlastsALoad(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "new", subscribe("orders")))
	old := w.classicConsumer("").enter().sendSync(nil)
	w.heartbeat("g", "new", -1)
	w.want("type", w.groupType(), "classic")
	for range 2 {
		w.restart()
		w.want("heartbeat after a load", old.heartbeat(), kerr.RebalanceInProgress.Code)
	}

	old.sendJoin()
	old.sendSync(map[string]string{old.id: ordersAssignment(nil, 0, 1, 2, 3)})
	w.restart()
	w.want("heartbeat after the rebalance and a load", old.heartbeat(), 0)
}

func TestDowngradeKeepsAllProtocolsOfMembers(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "new", subscribe("orders")))
	both, one := w.classicConsumer(""), w.classicConsumer("")
	both.protocols, one.protocols = []string{"range", "sticky"}, []string{"sticky"}
	both.enter()
	w.heartbeat("g", "new", -1)
	one.enter()
	both.sendJoin()
	w.want("the join of a member with the second protocol", one.join.ErrorCode, 0)
}

func TestUpgradeRefusesAssignmentsThatItWouldLose(t *testing.T) {
	for _, assignment := range []string{"unreadable", ordersAssignment([]byte("custom"), 0, 1, 2, 3)} {
		w := newWorld(t)
		old := w.classicConsumer("")
		w.formWith([]*joiner{old}, assignment)
		w.want("the upgrade", w.heartbeat("g", "new", 0, subscribe("orders")).ErrorCode, kerr.GroupIDNotFound.Code)
		w.want("the classic member", old.heartbeat(), 0)
	}
}

func TestUpgradeOfARebalancingGroupWithoutMembers(t *testing.T) {
	w := newWorld(t)
	w.classicConsumer("").sendJoin() // it has only got its id
	w.classicConsumer("").enter().leave(5)
	m := w.consumer("g", "new", subscribe("orders"))
	w.want("the join", m.beat(), 0)
	w.want("partitions", w.settle(m), "new orders[0 1 2 3]")
}

func TestClassicJoinToAConsumerGroupIsRefused(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "new", subscribe("orders")))
	w.want("the first classic member", w.classicConsumer("").enter().join.ErrorCode, 0)
	other := w.classicConsumer("")
	other.protocols = []string{"other"}
	w.want("no common protocol", other.enter().join.ErrorCode, kerr.InconsistentGroupProtocol.Code)
	w.config.Consumer.MigrationPolicy = "disabled"
	w.s.SetConfig(w.config)
	w.want("migration is disabled", w.classicConsumer("").enter().join.ErrorCode, kerr.InconsistentGroupProtocol.Code)
}

// A classic member whose heartbeats go on must not hold partitions for ever.
func TestClassicMemberMustJoinAndSyncInTime(t *testing.T) {
	for _, omitted := range []string{"JoinGroup", "SyncGroup", "nothing"} {
		t.Run(omitted, func(t *testing.T) {
			w := newWorld(t)
			old := w.classicConsumer("")
			w.formWith([]*joiner{old}, ordersAssignment(nil, 0, 1, 2, 3))
			m := w.consumer("g", "new", subscribe("orders"))
			m.beat()
			w.want("heartbeat", old.heartbeat(), kerr.RebalanceInProgress.Code)
			if omitted != "JoinGroup" {
				old.sendJoin()
			}
			if omitted == "nothing" {
				old.sendSync(nil)
			}
			for range 12 {
				w.pass(2 * time.Second)
				old.heartbeat()
				m.beat()
			}
			want := "new orders[0 1 2 3]"
			if omitted == "nothing" {
				want = "new orders[2 3]"
			}
			w.want("partitions", w.show(m), want)
		})
	}
}

func TestClassicMemberInAConsumerGroupWithAnOldEpoch(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "a", subscribe("orders")))
	old := w.classicConsumer("").enter()
	w.pass(2 * time.Second)
	w.heartbeat("g", "b", 0, subscribe("orders"))
	w.want("SyncGroup", old.sendSync(nil).sync.ErrorCode, kerr.RebalanceInProgress.Code)
	fetch := &kmsg.OffsetFetchRequestGroup{Group: "g", MemberID: &old.id, MemberEpoch: 1}
	w.want("OffsetFetch", w.s.OffsetFetch(w.now, fetch, 9, false).ErrorCode, kerr.IllegalGeneration.Code)
}

func TestClassicMemberDoesNotRejoinBeforeAnAssignmentIsDue(t *testing.T) {
	w := newWorld(t)
	w.s.config.Consumer.AssignmentInterval.Default = 5 * time.Second
	w.settle(w.consumer("g", "a", subscribe("payments")))
	old := w.classicConsumer("").enter().sendSync(nil)
	w.heartbeat("g", "b", 0, subscribe("orders"))
	w.want("within the assignment interval", old.heartbeat(), 0)
	w.pass(5 * time.Second)
	w.want("after it", old.heartbeat(), kerr.RebalanceInProgress.Code)
}
