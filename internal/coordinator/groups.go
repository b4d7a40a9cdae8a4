package coordinator

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/coordinator/group/streams"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
)

// Groups is this broker's group coordinator. A *kerr.Error from its methods means that the group's state machine gave no
// response: the partition is loading, is led by another broker, or could not be written.
type Groups struct {
	options Options
	shards  *shards[*groupMachine]
}

// StartGroups loads the partitions that this broker leads, in the background. onEvent receives the groups' events.
func StartGroups(o Options, onEvent func(group.Event)) *Groups {
	g := &Groups{options: o}
	g.shards = &shards[*groupMachine]{
		topic: OffsetsTopic, node: o.NodeID,
		make: func(*shard[*groupMachine]) *groupMachine {
			return &groupMachine{options: &g.options, Shard: group.NewShard(group.Options{
				Config: o.groupConfig(o.Image()), Image: o.Image, OnEvent: onEvent, NoMemory: g.options.noMemory,
			})}
		},
		find:          func(partition int32) *replica.Partition { return o.Replicas.Partition(OffsetsTopic, partition) },
		codec:         record.Codec(o.setting("offsets.topic.compression.codec").Int64()),
		commitTimeout: o.duration("offsets.commit.timeout.ms"),
		loadBuffer:    int(o.setting("offsets.load.buffer.size").Int64()),
		log:           o.Log,
	}
	g.shards.run(o.Image())
	return g
}

// Apply follows a metadata change that the replicas have already applied. It does not block.
func (g *Groups) Apply(img *metadata.Image, d *metadata.Delta) { g.shards.apply(img, d) }

// Close answers all waiting requests with NOT_COORDINATOR and stops the coordinator.
func (g *Groups) Close() { g.shards.close() }

func (g *Groups) partitionFor(name string) int32 {
	return PartitionFor(g.options.Image().Topic(OffsetsTopic), name)
}

// Pending is a response that may have to wait for other members of the group.
type Pending[T any] struct{ op *operation[*groupMachine, T] }

// Done delivers one value when the response is ready.
func (p Pending[T]) Done() <-chan struct{} { return p.op.done }

// Result returns the response if the caller has received from Done. A caller gives up only when its node stops or its connection ends.
// The client must then look for the coordinator again: a timeout of a join would end Java's consumer.
func (p Pending[T]) Result(done bool) (answer T, _ *kerr.Error) {
	if !done {
		return answer, kerr.NotCoordinator
	}
	return p.op.result(true)
}

func (p Pending[T]) wait() (T, *kerr.Error) { return p.op.wait(context.Background()) }

// submit starts an event that changes a group. These are rare and need a deep stack, so they run on their own goroutine.
func submit[T any](g *Groups, name string, decide func(m *groupMachine, now time.Time, reply func(T)) effect) Pending[T] {
	q := newOperation(decide)
	q.ownGoroutine = true
	if err := q.begin(g.shards, g.partitionFor(name)); err != nil {
		q.finish(err)
	}
	return Pending[T]{q}
}

// submitForMember is submit for a member's request. A new member is refused while the node has no memory for it.
func submitForMember[T any](g *Groups, name string, isNew bool, decide func(*groupMachine, time.Time, func(T)) effect) Pending[T] {
	if isNew && g.options.noMemory() {
		q := newOperation(decide)
		q.finish(kerr.CoordinatorLoadInProgress)
		return Pending[T]{q}
	}
	return submit(g, name, decide)
}

// JoinGroup adds a member to a classic group. r must stay valid until the response is ready.
func (g *Groups) JoinGroup(c group.Client, r *kmsg.JoinGroupRequest) Pending[*kmsg.JoinGroupResponse] {
	isNew := r.MemberID == ""
	return submitForMember(g, r.Group, isNew, func(m *groupMachine, now time.Time, reply func(*kmsg.JoinGroupResponse)) effect {
		return m.effect(m.JoinGroup(now, c, r, reply))
	})
}

// SyncGroup returns a member's assignment. r must stay valid until the response is ready.
func (g *Groups) SyncGroup(r *kmsg.SyncGroupRequest) Pending[*kmsg.SyncGroupResponse] {
	return submit(g, r.Group, func(m *groupMachine, now time.Time, reply func(*kmsg.SyncGroupResponse)) effect {
		return m.effect(m.SyncGroup(now, r, reply))
	})
}

// Heartbeat renews a classic member's session and returns the error code for it.
func (g *Groups) Heartbeat(r *kmsg.HeartbeatRequest) (int16, *kerr.Error) {
	return query(g.shards, g.partitionFor(r.Group), func(m *groupMachine, now time.Time) int16 {
		return m.Heartbeat(now, r)
	})
}

// LeaveGroup removes members.
func (g *Groups) LeaveGroup(r *kmsg.LeaveGroupRequest) (*kmsg.LeaveGroupResponse, *kerr.Error) {
	return submit(g, r.Group, func(m *groupMachine, now time.Time, reply func(*kmsg.LeaveGroupResponse)) effect {
		return m.effect(m.LeaveGroup(now, r, reply))
	}).wait()
}

// ForceRebalance makes the members of a classic or consumer group revoke their partitions, and returns the error code for it.
// No request leads here: it is for tests of applications.
func (g *Groups) ForceRebalance(name string) (int16, *kerr.Error) {
	return submit(g, name, func(m *groupMachine, now time.Time, reply func(int16)) effect {
		return m.effect(m.ForceRebalance(now, name, reply))
	}).wait()
}

// ConsumerGroupHeartbeat joins, reconciles or leaves a consumer group.
func (g *Groups) ConsumerGroupHeartbeat(
	c group.Client, r *kmsg.ConsumerGroupHeartbeatRequest,
) (*kmsg.ConsumerGroupHeartbeatResponse, *kerr.Error) {
	decide := func(m *groupMachine, now time.Time, reply func(*kmsg.ConsumerGroupHeartbeatResponse)) effect {
		return m.effect(m.ConsumerGroupHeartbeat(now, c, r, reply))
	}
	return submitForMember(g, r.Group, r.MemberEpoch == 0, decide).wait()
}

// StreamsGroupHeartbeat joins, reconciles or leaves a streams group.
func (g *Groups) StreamsGroupHeartbeat(c group.Client, r *kmsg.StreamsGroupHeartbeatRequest) (streams.Heartbeat, *kerr.Error) {
	isNew := r.MemberEpoch == 0
	return submitForMember(g, r.Group, isNew, func(m *groupMachine, now time.Time, reply func(streams.Heartbeat)) effect {
		return m.effect(m.Streams.Heartbeat(now, c, r, reply))
	}).wait()
}

// StreamsGroupDescribe describes a streams group.
func (g *Groups) StreamsGroupDescribe(name string) (kmsg.StreamsGroupDescribeResponseGroup, *kerr.Error) {
	return query(g.shards, g.partitionFor(name), func(m *groupMachine, _ time.Time) kmsg.StreamsGroupDescribeResponseGroup {
		return m.Streams.Describe(name)
	})
}

// DescribeGroup describes a classic group.
func (g *Groups) DescribeGroup(name string, version int16) (kmsg.DescribeGroupsResponseGroup, *kerr.Error) {
	return query(g.shards, g.partitionFor(name), func(m *groupMachine, now time.Time) kmsg.DescribeGroupsResponseGroup {
		return m.DescribeGroup(now, name, version)
	})
}

// ConsumerGroupDescribe describes a consumer group.
func (g *Groups) ConsumerGroupDescribe(name string) (kmsg.ConsumerGroupDescribeResponseGroup, *kerr.Error) {
	return query(g.shards, g.partitionFor(name), func(m *groupMachine, now time.Time) kmsg.ConsumerGroupDescribeResponseGroup {
		return m.ConsumerGroupDescribe(now, name)
	})
}

// deleteGroup deletes an empty group and returns the error code for it.
func (g *Groups) deleteGroup(name string) (int16, *kerr.Error) {
	return submit(g, name, func(m *groupMachine, now time.Time, reply func(int16)) effect {
		return m.effect(m.DeleteGroup(now, name, reply))
	}).wait()
}

// ListGroups lists the groups that this broker coordinates. See also private.AllGroupsTag.
func (g *Groups) ListGroups(r *kmsg.ListGroupsRequest) ([]kmsg.ListGroupsResponseGroup, *kerr.Error) {
	if tagValue(&r.UnknownTags, private.AllGroupsTag) == nil {
		return peekAll(g.shards, func(m *groupMachine, now time.Time) []kmsg.ListGroupsResponseGroup { return m.ListGroups(now, r) })
	}
	leaderless := func(p *metadata.Partition) bool { return p.Leader < 0 }
	if t := g.options.Image().Topic(OffsetsTopic); t != nil && slices.ContainsFunc(t.Partitions, leaderless) {
		return nil, kerr.CoordinatorNotAvailable
	}
	ctx, cancel := context.WithTimeout(context.Background(), PauseMax) // a backup has no use for a later answer
	defer cancel()
	protocolType := tagValue(&r.UnknownTags, private.ProtocolTypeTag)
	return queryComplete(ctx, g.shards, func(m *groupMachine, now time.Time) []kmsg.ListGroupsResponseGroup {
		if protocolType != nil {
			return m.ListProtocolType(string(protocolType))
		}
		return m.ListGroups(now, &kmsg.ListGroupsRequest{})
	})
}

// IsAssigned reports whether a client is known to be a member of a group and to own a partition.
func (g *Groups) IsAssigned(name string, c group.Client, topic string, partition int32) bool {
	assigned, err := query(g.shards, g.partitionFor(name), func(m *groupMachine, _ time.Time) bool {
		return m.Reads(name, c, topic, partition)
	})
	return assigned && err == nil
}

// Members counts the members of all groups, including those whose join is pending.
func (g *Groups) Members() (total int, err *kerr.Error) {
	counts, err := peekAll(g.shards, func(m *groupMachine, _ time.Time) []int { return []int{m.Members()} })
	for _, n := range counts {
		total += n
	}
	return total, err
}
