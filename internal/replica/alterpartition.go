package replica

import (
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
)

const (
	// partitionsPerRequest bounds an AlterPartition or AssignReplicasToDirs request, as Kafka bounds the latter.
	partitionsPerRequest = 2250
	// refusalPause is how long a leader proposes nothing after the controller found a follower ineligible.
	refusalPause = 250 * time.Millisecond
)

// An isrChange is a proposal to the controller. It is immutable.
type isrChange struct {
	partition *Partition
	tracker   *isrTracker
	adding    int32 // the follower that the controller may have added, or -1
	request   kmsg.AlterPartitionRequestTopicPartition
}

// An isrQueue holds the newest unsent proposal of each partition.
type isrQueue struct {
	due chan struct{}

	mu      lock.Mutex // a leaf
	changes map[*Partition]*isrChange
}

func (q *isrQueue) add(c *isrChange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.changes == nil {
		q.changes = map[*Partition]*isrChange{}
	}
	q.changes[c.partition] = c
	signal(q.due)
}

func (q *isrQueue) take() (changes []*isrChange) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for p, c := range q.changes {
		if len(changes) == partitionsPerRequest {
			signal(q.due)
			break
		}
		changes = append(changes, c)
		delete(q.changes, p)
	}
	return changes
}

// propose asks the controller for another ISR. Partition.mu and s.isr.mu are held.
func (p *Partition) propose(s *state, members []int32, adding int32) {
	t := s.isr
	c := &isrChange{partition: p, tracker: t, adding: adding}
	c.request = kmsg.AlterPartitionRequestTopicPartition{
		Partition: p.tp.Partition, LeaderEpoch: int32(s.leaderEpoch), PartitionEpoch: t.partitionEpoch, NewISR: members,
	}
	for _, id := range members {
		// A member that restarts leaves the ISR, which raises the partition epoch. Only a new one needs its broker epoch checked.
		member := kmsg.AlterPartitionRequestTopicPartitionNewEpochISR{BrokerID: id, BrokerEpoch: -1}
		if id == adding {
			member.BrokerEpoch = t.follower(id).brokerEpoch
		}
		c.request.NewEpochISR = append(c.request.NewEpochISR, member)
	}
	t.pending = c
	p.m.isrChanges.add(c)
}

// runISRChanges sends proposals, one request at a time, until each is answered or outdated.
func (m *Manager) runISRChanges() {
	backoff := timing.Backoff{Max: time.Second}
	for {
		select {
		case <-m.ctx.Done():
			return
		case <-m.isrChanges.due:
		}
		if changes := m.isrChanges.take(); len(changes) == 0 || m.alterPartitions(changes) {
			backoff.Reset()
		} else {
			backoff.Wait(m.ctx, nil)
		}
	}
}

func (p *Partition) key() kmeta.TopicIDPartition {
	return kmeta.TopicIDPartition{TopicID: p.id, Partition: p.tp.Partition}
}

// alterPartitions reports whether the controller accepted all changes.
func (m *Manager) alterPartitions(changes []*isrChange) bool {
	req := kmsg.NewPtrAlterPartitionRequest()
	req.BrokerID, req.BrokerEpoch = m.o.NodeID, m.o.BrokerEpoch()
	byTopic := map[kmeta.UUID][]kmsg.AlterPartitionRequestTopicPartition{}
	for _, c := range changes {
		byTopic[c.partition.id] = append(byTopic[c.partition.id], c.request)
	}
	for id, partitions := range byTopic {
		req.Topics = append(req.Topics, kmsg.AlterPartitionRequestTopic{TopicID: id, Partitions: partitions})
	}
	results := map[kmeta.TopicIDPartition]*kmsg.AlterPartitionResponseTopicPartition{}
	resp, err := req.RequestWith(m.ctx, m.o.Controller)
	if err == nil {
		err = kerr.ErrorForCode(resp.ErrorCode)
	}
	if err == nil {
		for _, t := range resp.Topics {
			for i := range t.Partitions {
				results[kmeta.TopicIDPartition{TopicID: t.TopidID, Partition: t.Partitions[i].Partition}] = &t.Partitions[i]
			}
		}
	} else if m.ctx.Err() == nil {
		m.o.Log.Warn("AlterPartition failed and is retried", "partitions", len(changes), "error", err)
	}
	accepted := true
	for _, c := range changes {
		result := results[c.partition.key()]
		accepted = accepted && result != nil && result.ErrorCode == 0
		c.finish(result)
	}
	return accepted
}

// finish acts on the controller's answer, which is nil if there was none. keeps I7
func (c *isrChange) finish(result *kmsg.AlterPartitionResponseTopicPartition) {
	p, t := c.partition, c.tracker
	p.mu.RLock()
	defer p.mu.RUnlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	s := p.state.Load()
	if s.isr != t || t.pending != c {
		return
	}
	if result == nil {
		p.m.isrChanges.add(c)
		return
	}
	switch result.ErrorCode {
	case 0:
		if result.LeaderEpoch == c.request.LeaderEpoch && result.PartitionEpoch >= t.partitionEpoch {
			t.commit(slices.Clone(result.ISR), result.PartitionEpoch)
			p.advanceLocked(s)
		}
	case kerr.IneligibleReplica.Code:
		// An earlier copy of the request may still be on its way, and succeed once the follower is eligible.
		// Proposing the present ISR raises the partition epoch, which makes that copy fail.
		t.holdUntil = time.Now().Add(refusalPause)
		p.propose(s, t.members, c.adding)
	case kerr.UnknownTopicOrPartition.Code, kerr.UnknownTopicID.Code, kerr.FencedLeaderEpoch.Code,
		kerr.InvalidUpdateVersion.Code, kerr.NewLeaderElected.Code:
		// The controller has a newer state, which may include this change. The next image brings it.
	default:
		p.m.isrChanges.add(c)
	}
}
