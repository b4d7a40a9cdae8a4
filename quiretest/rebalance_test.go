package quiretest_test

import (
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// joinAlone makes a static member the only one of group g, and assigns it topic a. It sends nothing further by itself.
func joinAlone(r *rig, id, protocolType, protocol string, owned ...int32) (memberID string) {
	c, instance := r.client(""), new("i")
	subscription := kmsg.ConsumerMemberMetadata{
		Version: 1, Topics: []string{"a"}, OwnedPartitions: []kmsg.ConsumerMemberMetadataOwnedPartition{{Topic: "a", Partitions: owned}},
	}
	joined := must.Get((&kmsg.JoinGroupRequest{
		Group: "g", MemberID: id, InstanceID: instance, SessionTimeoutMillis: 600_000, RebalanceTimeoutMillis: 600_000,
		ProtocolType: protocolType, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: protocol, Metadata: subscription.AppendTo(nil)}},
	}).RequestWith(r.t.Context(), c))
	check(r.t, kerr.ErrorForCode(joined.ErrorCode))
	all := kmsg.ConsumerMemberAssignment{Topics: []kmsg.ConsumerMemberAssignmentTopic{{Topic: "a", Partitions: []int32{0, 1}}}}
	synced := must.Get((&kmsg.SyncGroupRequest{
		Group: "g", Generation: joined.Generation, MemberID: joined.MemberID, InstanceID: instance,
		ProtocolType: &protocolType, Protocol: &protocol,
		GroupAssignment: []kmsg.SyncGroupRequestGroupAssignment{{MemberID: joined.MemberID, MemberAssignment: all.AppendTo(nil)}},
	}).RequestWith(r.t.Context(), c))
	check(r.t, kerr.ErrorForCode(synced.ErrorCode))
	return joined.MemberID
}

func TestAStaticMemberRestartsDuringAForcedRebalance(t *testing.T) {
	for _, moves := range []bool{false, true} {
		withRig(t, 3, func(t *testing.T, r *rig) {
			id := joinAlone(r, "", "consumer", "cooperative-sticky")
			r.Rebalance("g")
			joinAlone(r, id, "consumer", "cooperative-sticky", 0, 1) // it is told to revoke, and ends before it rejoins
			if moves {
				r.MoveCoordinator("g", 0)
			}
			joinAlone(r, "", "consumer", "cooperative-sticky")
			r.WaitForGroup("g", 1) // which includes that every partition is assigned
		})
	}
}

func TestARebalanceThatWouldRevokeNothingRemovesAMember(t *testing.T) {
	for protocolType, protocol := range map[string]string{"consumer": "stream", "connect": "sessioned"} {
		withRig(t, 1, func(t *testing.T, r *rig) {
			joinAlone(r, "", protocolType, protocol)
			r.Rebalance("g")
			r.WaitForGroup("g", 0)
		})
	}
}

func TestASilentMemberDoesNotHoldBackAForcedRebalance(t *testing.T) {
	for _, silent := range []string{"first", "second"} {
		withRig(t, 1, func(t *testing.T, r *rig) {
			members := map[string]*billing{"first": {}, "second": {}}
			for _, name := range []string{"first", "second"} {
				members[name].join(r, kgo.ServerSideBalancer(), kgo.ClientID(name))
				members[name].settled()
			}
			r.WaitForGroup("g", 2)
			r.Inject(quiretest.Fault{API: kmsg.ConsumerGroupHeartbeat, ClientID: silent, Delay: time.Hour})
			r.Rebalance("g")
			time.Sleep(20 * time.Second) // of the fake clock
			r.sendToAll(nil)
			delete(members, silent)
			for _, healthy := range members {
				state := healthy.settled()
				healthy.mu.Lock()
				if len(healthy.read) != 2 {
					t.Errorf("the healthy member: %s", state)
				}
				healthy.mu.Unlock()
			}
		}, quiretest.With("group.consumer.session.timeout.ms", "60000"))
	}
}
