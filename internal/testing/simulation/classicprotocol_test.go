package simulation

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// classicProtocol is JoinGroup, SyncGroup and Heartbeat, with eager rebalances.
type classicProtocol struct {
	*member
	synced     bool
	mustRejoin bool
	// knownInputs is the number of input partitions that the member last saw. It is part of the subscription, so that any
	// member starts a rebalance when it sees more. It begins out of date, as a new static leader does not assign.
	knownInputs int
}

func newClassicProtocol(m *member) groupProtocol {
	m.id = ""
	return &classicProtocol{member: m, mustRejoin: true, knownInputs: firstInputPartitions}
}

func (c *classicProtocol) join() error {
	if inputs := len(c.inputPartitions()); c.synced && inputs != c.knownInputs {
		c.knownInputs, c.mustRejoin = inputs, true
	}
	if !c.mustRejoin || c.revoking() {
		return nil
	}
	c.disown()
	c.synced = false
	subscription := kmsg.ConsumerMemberMetadata{Topics: bothInputs, UserData: []byte{byte(c.knownInputs)}}
	timeout := int32(sessionTimeout.Milliseconds())
	resp, err := (&kmsg.JoinGroupRequest{
		Group: applicationGroup, MemberID: c.id, InstanceID: c.instance, SessionTimeoutMillis: timeout, RebalanceTimeoutMillis: timeout,
		ProtocolType: "consumer", Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "roundrobin", Metadata: subscription.AppendTo(nil)}},
	}).RequestWith(c.t.Context(), c.groups())
	if err != nil {
		return err
	}
	if resp.ErrorCode == kerr.MemberIDRequired.Code {
		c.id = resp.MemberID
		return nil
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	c.id, c.epoch = resp.MemberID, resp.Generation
	if c.misbehaves(10) {
		time.Sleep(upTo(c.random, sessionTimeout*5/4))
	}
	return c.sync(resp)
}

func (c *classicProtocol) sync(joined *kmsg.JoinGroupResponse) error {
	req := &kmsg.SyncGroupRequest{Group: applicationGroup, MemberID: c.id, InstanceID: c.instance, Generation: c.epoch}
	req.ProtocolType, req.Protocol = joined.ProtocolType, joined.Protocol
	if joined.LeaderID == c.id && !joined.SkipAssignment {
		req.GroupAssignment = c.assign(joined.Members)
	}
	sent := time.Now()
	resp, err := req.RequestWith(c.t.Context(), c.groups())
	if err != nil {
		return err
	}
	if resp.ErrorCode != 0 {
		return kerr.ErrorForCode(resp.ErrorCode)
	}
	c.synced, c.mustRejoin = true, false
	c.accept(c.readAssignment(resp.MemberAssignment), sent)
	return nil
}

func (a *application) readAssignment(data []byte) (assigned []topicPartition) {
	var assignment kmsg.ConsumerMemberAssignment
	if err := assignment.ReadFrom(data); err != nil && len(data) > 0 {
		a.t.Errorf("SAFETY: the assignment %x cannot be read: %v", data, err)
	}
	for _, t := range assignment.Topics {
		assigned = appendPartitions(assigned, t.Topic, t.Partitions)
	}
	return assigned
}

// assign deals the partitions out from a random member on, so that most of them move.
func (c *classicProtocol) assign(members []kmsg.JoinGroupResponseMember) (all []kmsg.SyncGroupRequestGroupAssignment) {
	shares, first := make([][]topicPartition, len(members)), c.random.IntN(len(members))
	for i, in := range c.inputPartitions() {
		share := &shares[(first+i)%len(members)]
		*share = append(*share, in)
	}
	for i, m := range members {
		var assignment kmsg.ConsumerMemberAssignment
		for topic, partitions := range byTopic(shares[i]) {
			assignment.Topics = append(assignment.Topics, kmsg.ConsumerMemberAssignmentTopic{Topic: topic, Partitions: partitions})
		}
		all = append(all, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: assignment.AppendTo(nil)})
	}
	return all
}

func (c *classicProtocol) heartbeat() error {
	if !c.synced {
		return nil
	}
	sent := time.Now()
	req := &kmsg.HeartbeatRequest{Group: applicationGroup, MemberID: c.id, InstanceID: c.instance, Generation: c.epoch}
	resp, err := req.RequestWith(c.t.Context(), c.groups())
	if err != nil {
		return err
	}
	switch err = kerr.ErrorForCode(resp.ErrorCode); {
	case errors.Is(err, kerr.RebalanceInProgress):
		c.mustRejoin = true
		c.revokeDownTo(nil)
		return nil
	case err == nil && !c.mustRejoin:
		c.accept(c.assigned, sent)
	}
	return err
}

func (c *classicProtocol) leave() {
	req := &kmsg.LeaveGroupRequest{Group: applicationGroup, Members: []kmsg.LeaveGroupRequestMember{{MemberID: c.id, InstanceID: c.instance}}}
	if c.id != "" { // without an id, it would remove whoever has the instance id
		_, _ = req.RequestWith(c.t.Context(), c.groups()) // if it fails, the session ends
	}
}
