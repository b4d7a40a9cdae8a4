package simulation

import (
	"context"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/wire/peer"
)

// closeSession is the epoch of a share session's last request.
const closeSession = -1

// A shareMember is a member of a share group. It has a session with one broker at a time, on a connection of its own.
type shareMember struct {
	c           *cluster
	group, id   string
	topics      []string
	ids         [][16]byte // of the topics. No image shows them while all nodes are down
	memberEpoch int32
	assigned    []string

	broker       int32
	conn         *peer.Conn
	sessionEpoch int32
}

func (c *cluster) newShareMember(group, id string, topics ...string) shareMember {
	m := shareMember{c: c, group: group, id: id, topics: topics}
	for _, topic := range topics {
		m.ids = append(m.ids, c.topicID(topic))
	}
	return m
}

// A shareRecord is an offset of a topic's partition 0.
type shareRecord struct {
	topic  string
	offset int64
}

type shareAck struct {
	shareRecord
	kind int8
}

// A shareAnswer is what a member learns from a ShareFetch or a ShareAcknowledge.
type shareAnswer struct {
	acquired  []shareRecord
	confirmed map[string]bool // by topic: the acknowledgements succeeded
	lockMs    int32
}

func (c *cluster) groupCoordinator() route { return route{c, c.leader(coordinator.OffsetsTopic)} }

// heartbeat joins the group, or renews the membership.
func (m *shareMember) heartbeat() error {
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: m.memberEpoch}
	if m.memberEpoch == 0 {
		req.SubscribedTopicNames = m.topics
	}
	resp, err := req.RequestWith(m.c.t.Context(), m.c.groupCoordinator())
	if err != nil {
		return err
	}
	m.memberEpoch = max(resp.MemberEpoch, 0) // it joins again after an error
	if resp.Assignment != nil {
		m.assigned = nil
		for _, t := range resp.Assignment.TopicPartitions {
			m.assigned = append(m.assigned, m.topicName(t.TopicID))
		}
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (m *shareMember) leave() error {
	m.memberEpoch, m.assigned = 0, nil
	req := &kmsg.ShareGroupHeartbeatRequest{GroupID: m.group, MemberID: m.id, MemberEpoch: -1}
	resp, err := req.RequestWith(m.c.t.Context(), m.c.groupCoordinator())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.ErrorCode)
}

func (m *shareMember) topicName(id [16]byte) string { return m.topics[slices.Index(m.ids, id)] }

func (m *shareMember) topicID(name string) [16]byte { return m.ids[slices.Index(m.topics, name)] }

func (m *shareMember) connect(broker int32) (err error) {
	if m.disconnect(); broker < 0 {
		return kerr.LeaderNotAvailable
	}
	ctx, cancel := context.WithTimeout(m.c.t.Context(), requestTimeout)
	defer cancel()
	m.broker = broker
	m.conn, err = m.c.dialer.Connect(ctx, address(broker, brokerPort))
	return err
}

func (m *shareMember) disconnect() {
	if m.conn != nil {
		m.conn.Close()
	}
	m.conn, m.sessionEpoch = nil, 0
}

// fetch sends acknowledgements, in the order of their offsets, and acquires at most want records of the assigned topics.
// The session is over after an error.
func (m *shareMember) fetch(want int32, acks []shareAck) (shareAnswer, error) {
	req := &kmsg.ShareFetchRequest{GroupID: &m.group, MemberID: &m.id, ShareSessionEpoch: m.sessionEpoch,
		MaxWaitMillis: 200, MinBytes: 100 * (m.sessionEpoch % 2), MaxBytes: 1000 * want, MaxRecords: want}
	for _, topic := range m.topics {
		var p kmsg.ShareFetchRequestTopicPartition
		for _, a := range acks {
			if a.topic == topic {
				p.AcknowledgementBatches = append(p.AcknowledgementBatches, kmsg.ShareFetchRequestTopicPartitionAcknowledgementBatch{
					FirstOffset: a.offset, LastOffset: a.offset, AcknowledgeTypes: []int8{a.kind}})
			}
		}
		id := m.topicID(topic)
		req.Topics = append(req.Topics, kmsg.ShareFetchRequestTopic{TopicID: id, Partitions: []kmsg.ShareFetchRequestTopicPartition{p}})
		if !slices.Contains(m.assigned, topic) {
			forgotten := kmsg.ShareFetchRequestForgottenTopicsData{TopicID: id, Partitions: []int32{0}}
			req.ForgottenTopicsData = append(req.ForgottenTopicsData, forgotten)
		}
	}
	ctx, cancel := context.WithTimeout(m.c.t.Context(), requestTimeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, m.conn)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if m.sessionEpoch++; err != nil {
		m.disconnect()
		return shareAnswer{}, err
	}
	answer := shareAnswer{confirmed: map[string]bool{}, lockMs: resp.AcquisitionLockTimeoutMillis}
	for _, t := range resp.Topics {
		topic, p := m.topicName(t.TopicID), t.Partitions[0]
		answer.confirmed[topic] = p.AcknowledgeErrorCode == 0
		for _, r := range p.AcquiredRecords {
			for offset := r.FirstOffset; offset <= r.LastOffset; offset++ {
				answer.acquired = append(answer.acquired, shareRecord{topic, offset})
			}
		}
	}
	return answer, nil
}

// close ends the session with a ShareAcknowledge.
func (m *shareMember) close(acks []shareAck) (shareAnswer, error) {
	defer m.disconnect()
	req := &kmsg.ShareAcknowledgeRequest{GroupID: &m.group, MemberID: &m.id, ShareSessionEpoch: closeSession}
	for _, a := range acks { // the broker joins the entries of one partition
		batch := kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{
			FirstOffset: a.offset, LastOffset: a.offset, AcknowledgeTypes: []int8{a.kind}}
		req.Topics = append(req.Topics, kmsg.ShareAcknowledgeRequestTopic{TopicID: m.topicID(a.topic),
			Partitions: []kmsg.ShareAcknowledgeRequestTopicPartition{
				{AcknowledgementBatches: []kmsg.ShareAcknowledgeRequestTopicPartitionAcknowledgementBatch{batch}},
			}})
	}
	ctx, cancel := context.WithTimeout(m.c.t.Context(), requestTimeout)
	defer cancel()
	resp, err := req.RequestWith(ctx, m.conn)
	if err != nil {
		return shareAnswer{}, err
	}
	answer := shareAnswer{confirmed: map[string]bool{}}
	for _, t := range resp.Topics {
		answer.confirmed[m.topicName(t.TopicID)] = t.Partitions[0].ErrorCode == 0
	}
	return answer, kerr.ErrorForCode(resp.ErrorCode)
}

// shareProgress returns a group's start offset in a topic and its lag. Both are -1 if it has none.
func (c *cluster) shareProgress(group, topic string) (start, lag int64, _ error) {
	req := &kmsg.DescribeShareGroupOffsetsRequest{Groups: []kmsg.DescribeShareGroupOffsetsRequestGroup{{GroupID: group}}}
	resp, err := req.RequestWith(c.t.Context(), c.groupCoordinator())
	if err != nil {
		return -1, -1, err
	}
	for _, t := range resp.Groups[0].Topics {
		if p := t.Partitions[0]; t.Topic == topic {
			return p.StartOffset, p.Lag, kerr.ErrorForCode(p.ErrorCode)
		}
	}
	return -1, -1, kerr.ErrorForCode(resp.Groups[0].ErrorCode)
}
