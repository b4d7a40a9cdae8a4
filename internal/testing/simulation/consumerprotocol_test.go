package simulation

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/core"
)

// A reconciler is what the consumer and streams protocols share: heartbeats that leave out what has not changed.
type reconciler struct {
	*member
	// answered counts the heartbeats since the last failure. A heartbeat that timed out may arrive together with the next one, and
	// undo what that was told, in Kafka too. So the first two are full, and the member takes its assignment from the second.
	answered int
	reported []topicPartition
}

func (r *reconciler) join() error { return nil }

func (r *reconciler) full() bool { return r.answered < 2 }

// exchange sends a heartbeat. send returns the member's epoch and its assignment, or nil if that is unchanged.
func (r *reconciler) exchange(send func(reportOwned bool) (int32, []topicPartition, error)) error {
	sent, reportOwned := time.Now(), r.full() || !slices.Equal(r.owned, r.reported)
	epoch, assigned, err := send(reportOwned)
	if err != nil || r.misbehaves(30) { // or the answer is lost
		r.answered = 0
		return err
	}
	r.epoch, r.reported = epoch, r.owned
	r.answered++
	if assigned == nil {
		assigned = r.assigned
	}
	if r.answered > 1 {
		r.accept(assigned, sent)
	}
	return nil
}

func (r *reconciler) leaveEpoch() int32 {
	if r.instance != nil && r.oneIn(2) {
		return core.StaticLeaveEpoch
	}
	return -1
}

// consumerProtocol is ConsumerGroupHeartbeat.
type consumerProtocol struct {
	reconciler
	assignor *string
	topics   []string
	pattern  string
}

func newConsumerProtocol(m *member) groupProtocol {
	c := &consumerProtocol{reconciler: reconciler{member: m}, assignor: []*string{nil, new("uniform"), new("range")}[m.random.IntN(3)]}
	c.subscribe()
	return c
}

// subscribe chooses a subscription. That of the first slot has every input.
func (c *consumerProtocol) subscribe() {
	switch {
	case c.oneIn(2):
		c.topics, c.pattern = []string{}, inputPattern
	case c.slot > 0 && c.oneIn(2):
		c.topics, c.pattern = []string{bothInputs[c.random.IntN(2)]}, ""
	default:
		c.topics, c.pattern = bothInputs, ""
	}
}

func (c *consumerProtocol) heartbeat() error { return c.exchange(c.send) }

func (c *consumerProtocol) send(reportOwned bool) (epoch int32, assigned []topicPartition, _ error) {
	req := c.request(c.epoch)
	resubscribes := c.misbehaves(30)
	if resubscribes {
		c.subscribe()
	}
	if c.full() || resubscribes {
		req.SubscribedTopicNames, req.SubscribedTopicRegex = c.topics, &c.pattern
	}
	if c.full() {
		req.RebalanceTimeoutMillis, req.ServerAssignor = int32(sessionTimeout.Milliseconds()), c.assignor
	}
	if reportOwned {
		req.Topics = []kmsg.ConsumerGroupHeartbeatRequestTopic{}
		for topic, partitions := range byTopic(c.owned) {
			req.Topics = append(req.Topics, kmsg.ConsumerGroupHeartbeatRequestTopic{TopicID: c.inputID(topic), Partitions: partitions})
		}
	}
	resp, err := req.RequestWith(c.t.Context(), c.groups())
	if err != nil {
		return 0, nil, err
	}
	if resp.Assignment != nil {
		assigned = []topicPartition{}
		for _, t := range resp.Assignment.Topics {
			assigned = appendPartitions(assigned, c.inputName(t.TopicID), t.Partitions)
		}
	}
	return resp.MemberEpoch, assigned, failure(resp.ErrorCode, resp.ErrorMessage)
}

func (c *consumerProtocol) request(epoch int32) *kmsg.ConsumerGroupHeartbeatRequest {
	req := kmsg.NewPtrConsumerGroupHeartbeatRequest()
	req.Group, req.MemberID, req.InstanceID, req.MemberEpoch = applicationGroup, c.id, c.instance, epoch
	return req
}

func (c *consumerProtocol) leave() {
	_, _ = c.request(c.leaveEpoch()).RequestWith(c.t.Context(), c.groups()) // if it fails, the session ends
}
