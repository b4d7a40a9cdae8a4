package replica

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
)

// When ISR and ELR are empty, the controller elects the last known leader. If that replica has lost its log, the
// others would truncate all of theirs. So a replica without records stays in a directory that is not online, where
// it cannot be elected, until another replica leads or all others have said that they have no records either (I9).

const (
	// surveyInterval is the pause before the other replicas are asked again.
	surveyInterval = 2 * time.Second
	surveyTimeout  = 2 * time.Second
	// DebuggingReplica is the replica id with which Fetch and ListOffsets read any replica up to its log end.
	DebuggingReplica = -2
)

// creationWaits reports whether a missing log must not be recreated before the controller knows that it is lost.
// After a crash in between, the empty log would pass for the old one.
func (m *Manager) creationWaits(p *Partition, meta *metadata.Partition, img *metadata.Image) bool {
	self := img.Broker(p.nodeID)
	return p.state.Load().shorter && meta.Leader < 0 && len(meta.Replicas) > 1 && m.o.Logs.Log(p.tp) == nil &&
		img.MetadataVersion() >= metadata.DirectoriesLevel && self != nil && self.HasOnline(meta.Directory(p.nodeID))
}

// mayEraseOthers reports whether reporting the replica's directory could get it elected without records.
func (p *Partition) mayEraseOthers(s *state, img *metadata.Image) bool {
	if !s.recreated || len(s.meta.Replicas) == 1 || !s.healthy() || s.log.EndOffset() > 0 {
		return false
	}
	self := img.Broker(p.nodeID)
	return self != nil && !self.HasOnline(s.meta.Directory(p.nodeID))
}

// withoutRecordsElsewhere returns the changes of those partitions that are empty on every other registered broker. keeps I9
func (m *Manager) withoutRecordsElsewhere(ctx context.Context, held []directoryChange) []directoryChange {
	if len(held) == 0 || time.Since(m.surveyed) < surveyInterval {
		return nil
	}
	m.surveyed = time.Now()
	for b := range m.image.Load().Brokers() {
		if b.ID == m.o.NodeID {
			continue
		}
		empty := m.emptyOn(ctx, b, held)
		held = slices.DeleteFunc(held, func(c directoryChange) bool {
			p := c.partition
			if empty[p.tp] || !slices.Contains(c.meta.Replicas, b.ID) {
				return false
			}
			if p.warnedIn != c.meta {
				p.warnedIn = c.meta
				m.o.Log.Warn("a partition has no leader; this broker's copy is empty and is not elected while another may have records. "+
					"Start that broker, or unregister it if its disk is gone. If no leader is elected, run `kafka-leader-election --election-type unclean`",
					"partition", p.tp.String(), "broker", b.ID)
			}
			return true
		})
	}
	return held
}

// emptyOn returns the partitions that never had a record on broker b, as far as it answers.
func (m *Manager) emptyOn(ctx context.Context, b *metadata.Broker, held []directoryChange) map[TopicPartition]bool {
	const latest = -1
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = DebuggingReplica
	for _, c := range held {
		if tp := c.partition.tp; slices.Contains(c.meta.Replicas, b.ID) {
			ask := kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: int32(c.meta.LeaderEpoch), Timestamp: latest}
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{ask}})
		}
	}
	if len(req.Topics) == 0 || b.Fenced {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, surveyTimeout)
	defer cancel()
	resp, err := m.network.Request(ctx, b.ID, req)
	if err != nil {
		m.o.Log.Debug("cannot ask a broker whether it has records", "broker", b.ID, "error", err)
		return nil
	}
	empty := map[TopicPartition]bool{}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			empty[TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.ErrorCode == 0 && p.Offset == 0
		}
	}
	return empty
}
