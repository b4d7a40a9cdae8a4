package group

import (
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// keeping makes the next JoinGroup report partitions of orders, as that of a cooperative member does.
func (j *joiner) keeping(partitions ...int32) *joiner {
	owned := []kmeta.ConsumerTopicPartitions{{Topic: "orders", Partitions: partitions}}
	j.metadata = kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: []string{"orders"}, OwnedPartitions: owned}, 1)
	return j
}

// syncAsJoined sends a SyncGroup that names the protocol of the JoinGroup response, as Java's client does.
func (j *joiner) syncAsJoined() (code int16) {
	req := &kmsg.SyncGroupRequest{
		Version: 5, Group: j.group, MemberID: j.id, Generation: j.generation, ProtocolType: j.join.ProtocolType, Protocol: j.join.Protocol,
	}
	j.w.do(j.w.s.SyncGroup(j.w.now, req, func(r *kmsg.SyncGroupResponse) { code = r.ErrorCode }))
	return code
}

// ownerAndNewcomer returns a leader that has all partitions and a second member, both before their SyncGroup.
func (w *world) ownerAndNewcomer(reported ...int32) (owner, newcomer *joiner) {
	owner, newcomer = w.classicConsumer(""), w.classicConsumer("")
	owner.protocols = []string{"first", "p"}
	w.formWith([]*joiner{owner}, ordersAssignment(nil, 0, 1, 2, 3))
	newcomer.enter()
	owner.keeping(reported...).sendJoin()
	return owner, newcomer
}

func TestUpgradeGivesAwayNoPartitionThatAClassicMemberHas(t *testing.T) {
	firstRound := func(owner, newcomer *joiner) {
		owner.sendSync(map[string]string{owner.id: ordersAssignment(nil, 0), newcomer.id: ordersAssignment(nil)})
	}
	for _, c := range []struct {
		name     string
		reported []int32
		before   func(w *world, owner, newcomer *joiner)
	}{
		{"a rebalance is interrupted", nil, func(w *world, _, _ *joiner) { w.classicConsumer("").enter() }},
		{"the assignment is not written", nil, func(w *world, owner, newcomer *joiner) {
			w.fail = errors.New("no space")
			firstRound(owner, newcomer)
			w.fail = nil
		}},
		{"between two rounds", []int32{0, 1, 2, 3}, func(_ *world, owner, newcomer *joiner) { firstRound(owner, newcomer) }},
		{"a load between two rounds", []int32{0, 1, 2, 3}, func(w *world, owner, newcomer *joiner) {
			firstRound(owner, newcomer)
			w.restart()
		}},
	} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorld(t)
			owner, newcomer := w.ownerAndNewcomer(c.reported...)
			c.before(w, owner, newcomer)
			m := w.consumer("g", "new", subscribe("orders"))
			w.want("heartbeats", fmt.Sprint(m.beat(), m.beat(), owner.heartbeat()), fmt.Sprint(0, 0, kerr.RebalanceInProgress.Code))
			w.want("partitions before the owner revokes", len(m.own), 0)
			owner.keeping().sendJoin().sendSync(nil)
			m.beat()
			w.want("has partitions afterwards", len(m.own), 1)
		})
	}
}

func TestUpgradeLeavesAReportedPartitionWithItsNewOwner(t *testing.T) {
	w := newWorld(t)
	first, second := w.classicConsumer("0").keeping(0, 1, 2, 3), w.classicConsumer("1")
	w.formWith([]*joiner{first, second}, ordersAssignment(nil, 0, 1), ordersAssignment(nil, 2, 3))
	m := w.consumer("g", "new", subscribe("orders"), instance("1"))
	m.beat()
	w.want("partitions", w.show(m), "new orders[2 3]")
	w.want("the other member", first.heartbeat(), 0)
}

func TestUpgradeOfAPartitionWithTwoOwners(t *testing.T) {
	w := newWorld(t)
	first, second := w.classicConsumer("0"), w.classicConsumer("1")
	w.formWith([]*joiner{first, second}, ordersAssignment(nil, 0, 1, 2), ordersAssignment(nil, 2, 3))
	m := w.consumer("g", "new", subscribe("orders"), instance("1"))
	m.beat()
	w.want("partitions", w.show(m), "new orders[3]")
	w.want("the other member", first.heartbeat(), kerr.RebalanceInProgress.Code)
}

func TestUpgradeDropsPartitionsThatDoNotExist(t *testing.T) {
	w := newWorld(t)
	first, second := w.classicConsumer("0"), w.classicConsumer("1")
	w.formWith([]*joiner{first, second}, ordersAssignment(nil, 0, 1, 4), ordersAssignment(nil, -1, 2, 3, 5))
	m := w.consumer("g", "new", subscribe("orders"), instance("1"))
	m.beat()
	w.want("partitions", w.show(m), "new orders[2 3]")
	w.want("the other member", first.heartbeat(), 0)
}

// Epoch 0 would make the member join for ever.
func TestStaticUpgradeInTheFirstRebalanceGivesAnEpoch(t *testing.T) {
	w := newWorld(t)
	old := w.classicConsumer("0")
	old.metadata = kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: []string{"missing"}}, 1)
	old.enter()
	w.want("epoch", w.heartbeat("g", "new", 0, subscribe("missing"), instance("0")).MemberEpoch, 1)
}

func TestSyncGroupAcrossAnUpgrade(t *testing.T) {
	w := newWorld(t)
	owner, _ := w.ownerAndNewcomer()
	w.want("the selected protocol", *owner.join.Protocol, "p")
	w.heartbeat("g", "new", 0, subscribe("orders"))
	w.want("SyncGroup", owner.syncAsJoined(), kerr.RebalanceInProgress.Code)
}

func TestSyncGroupAcrossADowngrade(t *testing.T) {
	w := newWorld(t)
	w.settle(w.consumer("g", "new", subscribe("orders")))
	w.classicConsumer("").enter()
	w.pass(2 * time.Second)
	both := w.classicConsumer("")
	both.protocols = []string{"first", "p"}
	w.want("the protocol in the consumer group", *both.enter().join.Protocol, "first")
	w.heartbeat("g", "new", -1)
	w.want("SyncGroup", both.syncAsJoined(), kerr.RebalanceInProgress.Code)
	both.join.Protocol = new("unknown")
	w.want("SyncGroup for a protocol that the member lacks", both.syncAsJoined(), kerr.InconsistentGroupProtocol.Code)
}

// In a consumer group no leader watches the topics.
func TestClassicMembersOfAConsumerGroupGetNewPartitions(t *testing.T) {
	w := newWorld(t)
	w.config.Consumer.MigrationPolicy = "upgrade"
	w.s.SetConfig(w.config)
	w.settle(w.consumer("g", "new", subscribe("orders")))
	old := w.classicConsumer("").enter().sendSync(nil)
	w.heartbeat("g", "new", -1)
	w.pass(2 * time.Second)
	old.sendJoin().sendSync(nil)
	change := func(topics ...string) {
		w.image = imageOf(t, topics...)
		w.s.OnImage(w.now, &metadata.Delta{Created: []*metadata.Topic{w.image.Topic("other")}})
		w.pass(2 * time.Second)
	}
	change("orders:4", "other:1")
	w.want("heartbeat after another topic changed", old.heartbeat(), 0)
	change("orders:5", "other:1")
	w.want("heartbeat after its topic grew", old.heartbeat(), kerr.RebalanceInProgress.Code)
	w.want("partitions", old.sendJoin().sendSync(nil).assigned(), "[{orders [0 1 2 3 4]}]")
	w.want("heartbeat afterwards", old.heartbeat(), 0)
}
