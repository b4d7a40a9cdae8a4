package group

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
)

// An oracleClient is a consumer of either protocol. It loses responses and revokes slowly. Two clients may have one instance id,
// which makes one of them a zombie.
type oracleClient struct {
	o        *oracleRun
	slot     int
	classic  bool
	instance *string
	topics   []string
	pattern  bool // it subscribes to its topics with a pattern of its own

	id       string
	epoch    int32 // or generation
	assigned partitions
	owned    partitions

	next    kmsg.Key                       // of a classic member: JoinGroup, SyncGroup or Heartbeat
	waiting bool                           // for a JoinGroup or SyncGroup response
	led     []kmsg.JoinGroupResponseMember // whom it assigns to as the leader
}

func (o *oracleRun) newClient(slot int) *oracleClient {
	c := &oracleClient{o: o, slot: slot, classic: pick(o.r, o.protocols...), topics: o.someTopics(), next: kmsg.JoinGroup}
	c.instance = pick(o.r, nil, nil, nil, new("x"), new("y"))
	if !c.classic {
		c.id, c.pattern = fmt.Sprintf("n%d.%d", len(o.steps), slot), o.r.IntN(4) == 0
	}
	return c
}

func (c *oracleClient) String() string {
	return fmt.Sprintf("client %d (%s/%s at %d)", c.slot, cmp.Or(c.o.names[c.id], c.id), core.Text(c.instance), c.epoch)
}

// The timeouts differ by a few milliseconds, because timers with one deadline may fire in any order.
func (c *oracleClient) sessionMs() int32   { return oracleSessionMs + 1 + int32(c.slot) }
func (c *oracleClient) rebalanceMs() int32 { return oracleRebalanceMs + 10 + 10*int32(c.slot) }

// poll sends the request that is next in the client's protocol.
func (c *oracleClient) poll() {
	switch {
	case c.waiting:
	case !c.classic:
		c.consumerHeartbeat()
	case c.next == kmsg.JoinGroup:
		c.join()
	case c.next == kmsg.SyncGroup:
		c.sync()
	default:
		c.heartbeat()
	}
}

// pollStale sends a request with another epoch, and ignores the response.
func (c *oracleClient) pollStale() {
	zombie := *c
	if c.classic {
		zombie.epoch, zombie.next = c.epoch-1, pick(c.o.r, kmsg.SyncGroup, kmsg.Heartbeat)
	} else {
		zombie.epoch += pick[int32](c.o.r, -2, -1, -1, 1)
	}
	if zombie.epoch > 0 {
		zombie.poll()
	}
}

// failed reports whether code is an error, and prepares the client to join again if so.
func (c *oracleClient) failed(code int16) bool {
	if code == 0 {
		return false
	}
	c.next = kmsg.JoinGroup
	if code == kerr.RebalanceInProgress.Code {
		return true
	}
	c.epoch, c.assigned, c.owned = 0, nil, nil
	if c.classic && code != kerr.IllegalGeneration.Code {
		c.id = ""
	}
	return true
}

func (p partitions) byName() (out []kmeta.ConsumerTopicPartitions) {
	for _, topic := range slices.Sorted(maps.Keys(p)) {
		out = append(out, kmeta.ConsumerTopicPartitions{Topic: topic, Partitions: p[topic]})
	}
	return out
}

func (c *oracleClient) join() {
	o := c.o
	if c.joinEmptyConsumerGroupWithID() {
		c.failed(kerr.UnknownMemberID.Code) // as both would answer
	}
	if c.staticJoinBeforeSync() || c.staticJoinWithOtherTopics() {
		return
	}
	if eager := o.r.IntN(2) == 0; eager {
		c.owned = nil
	}
	o.note("%v joins for %v, owns %v", c, c.topics, c.owned)
	if c.id == "" {
		o.drawID(c)
	}
	subscription := kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: c.topics, OwnedPartitions: c.owned.byName()}, 1)
	req := &kmsg.JoinGroupRequest{
		Version: pick[int16](o.r, 7, 9), Group: oracleGroup, MemberID: c.id, InstanceID: c.instance,
		SessionTimeoutMillis: c.sessionMs(), RebalanceTimeoutMillis: c.rebalanceMs(),
		ProtocolType: kmeta.ConsumerProtocolType, Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "p", Metadata: subscription}},
	}
	c.waiting = true
	reply := send(o, req, func(r *kmsg.JoinGroupResponse) {
		c.waiting = false
		if r.ErrorCode == kerr.MemberIDRequired.Code {
			c.id = r.MemberID
		} else if !c.failed(r.ErrorCode) {
			c.id, c.epoch, c.led, c.next = r.MemberID, r.Generation, r.Members, kmsg.SyncGroup
		}
	}, &req.MemberID)
	o.do(o.s.JoinGroup(o.now, Client{ID: "c"}, req, reply))
}

// assign deals each topic's partitions to its subscribers.
func (c *oracleClient) assign() (out []kmsg.SyncGroupRequestGroupAssignment) {
	readers := map[string][]string{}
	for _, m := range c.led {
		for _, topic := range c.o.subscription(m.ProtocolMetadata) {
			readers[topic] = append(readers[topic], m.MemberID)
		}
	}
	for _, m := range c.led {
		given := partitions{}
		for t := range c.o.image.Topics() {
			for p := range t.Partitions {
				if ids := readers[t.Name]; len(ids) > 0 && ids[p%len(ids)] == m.MemberID {
					given.add(t.Name, int32(p))
				}
			}
		}
		raw := kmeta.AppendAssignment(nil, &kmeta.ConsumerAssignment{AssignedPartitions: given.byName()}, 1)
		out = append(out, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: raw})
	}
	return out
}

func (c *oracleClient) sync() {
	o := c.o
	o.note("%v syncs", c)
	req := &kmsg.SyncGroupRequest{
		Version: 5, Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, Generation: c.epoch,
		ProtocolType: new(kmeta.ConsumerProtocolType), Protocol: new("p"), GroupAssignment: c.assign(),
	}
	ids := []*string{&req.MemberID}
	for i := range req.GroupAssignment {
		ids = append(ids, &req.GroupAssignment[i].MemberID)
	}
	renews := o.syncRenewsSession()
	c.waiting = true
	o.do(o.s.SyncGroup(o.now, req, send(o, req, func(r *kmsg.SyncGroupResponse) {
		c.waiting = false
		if !c.failed(r.ErrorCode) {
			c.owned, c.next = o.classicAssignment(r.MemberAssignment), kmsg.Heartbeat
			o.synced[core.Text(c.instance)] = req.Generation
		}
	}, ids...)))
	if renews && c.next == kmsg.Heartbeat {
		c.heartbeat()
	}
}

func (c *oracleClient) heartbeat() {
	o := c.o
	if c.heartbeatWhileAssignmentIsDue() || c.heartbeatAfterTopicsChanged() {
		c.next = kmsg.JoinGroup // as Quire would tell it
		return
	}
	o.note("%v heartbeats", c)
	req := &kmsg.HeartbeatRequest{Version: 4, Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, Generation: c.epoch}
	reply := send(o, req, func(r *kmsg.HeartbeatResponse) { c.failed(r.ErrorCode) }, &req.MemberID)
	reply(&kmsg.HeartbeatResponse{ErrorCode: o.s.Heartbeat(o.now, req)})
}

func (c *oracleClient) consumerHeartbeat() {
	o := c.o
	if c.epoch == 0 && c.consumerJoinDiffers() {
		return
	}
	if slow := o.r.IntN(3) == 0; !slow {
		c.owned = c.assigned
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{
		Version: 1, Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, MemberEpoch: c.epoch, RebalanceTimeoutMillis: -1,
	}
	if c.epoch == 0 || o.r.IntN(4) > 0 {
		req.RebalanceTimeoutMillis, req.SubscribedTopicNames = c.rebalanceMs(), c.topics
		req.SubscribedTopicRegex = new("")
		if c.pattern {
			req.SubscribedTopicNames, req.SubscribedTopicRegex = []string{}, new(strings.Join(c.topics, "|")+"|"+c.id)
		}
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for _, t := range c.owned.byName() {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: topicID(t.Topic), Partitions: t.Partitions})
		}
		o.note("%v heartbeats for %v%s, owns %v", c, req.SubscribedTopicNames, *req.SubscribedTopicRegex, c.owned)
	} else {
		o.note("%v heartbeats with no fields", c)
	}
	lost := o.r.IntN(8) == 0
	reply := send(o, c.patternAsNames(*req), func(r *kmsg.ConsumerGroupHeartbeatResponse) {
		if lost || c.failed(r.ErrorCode) {
			return
		}
		c.epoch = r.MemberEpoch
		if r.Assignment != nil {
			c.assigned = o.consumerAssignment(r.Assignment)
		}
	})
	o.do(o.s.ConsumerGroupHeartbeat(o.now, Client{ID: "c"}, req, reply))
}

// leave leaves the group. The client goes on with its id and epoch, as a zombie.
func (c *oracleClient) leave() {
	o := c.o
	if c.classic {
		o.note("%v leaves", c)
		o.leaveGroup(c.id, c.instance)
		return
	}
	req := &kmsg.ConsumerGroupHeartbeatRequest{Version: 1, Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, MemberEpoch: -1}
	if c.instance != nil && o.r.IntN(4) > 0 {
		req.MemberEpoch = core.StaticLeaveEpoch
		c.noteStaticLeave()
	}
	o.note("%v leaves with epoch %d", c, req.MemberEpoch)
	o.do(o.s.ConsumerGroupHeartbeat(o.now, Client{ID: "c"}, req, send[*kmsg.ConsumerGroupHeartbeatResponse](o, req, nil)))
}

// commit commits any partition, owned or not, and often with another epoch.
func (c *oracleClient) commit() {
	o := c.o
	t := o.image.Topic(pick(o.r, "a", "a", "b", "c"))
	if t == nil {
		return
	}
	partition, offset := int32(o.r.IntN(len(t.Partitions))), int64(len(o.steps))
	epoch := max(-1, c.epoch+pick[int32](o.r, 0, 0, 0, -1, -1, -2, 1))
	transactional := epoch >= 0 && o.r.IntN(3) == 0
	o.note("%v commits %s-%d with epoch %d, transactional %v", c, t.Name, partition, epoch, transactional)
	if !transactional {
		o.offsetCommit(kmsg.OffsetCommitRequest{
			Version: pick[int16](o.r, 8, 9, 9, 9), Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, Generation: epoch,
			RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: t.Name, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset}}},
			},
		})
		return
	}
	req := &kmsg.TxnOffsetCommitRequest{
		Version: 5, TransactionalID: "t", Group: oracleGroup, MemberID: c.id, InstanceID: c.instance, Generation: epoch,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{
			{Topic: t.Name, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Partition: partition, Offset: offset}}},
		},
	}
	// Only the verdict is compared, so the records are dropped.
	o.s.TxnOffsetCommit(o.now, req, send[*kmsg.TxnOffsetCommitResponse](o, req, nil, &req.MemberID)).Then(nil)
}
