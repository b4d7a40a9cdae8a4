package replica

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
)

// When ISR and ELR are empty, Kafka's controller and those of earlier releases elect the last known leader. If that replica has lost
// records, the others would truncate theirs. So it stays in a directory that is not online, where they cannot elect it, until the
// partition has a leader or all other replicas have said that they have no more (I9).

const (
	// surveyInterval is the pause before the other replicas are asked again.
	surveyInterval = 2 * time.Second
	surveyTimeout  = 2 * time.Second
	// DebuggingReplica is the replica id with which Fetch and ListOffsets read any replica up to its log end.
	DebuggingReplica = -2
)

// withoutRecordsElsewhere returns the changes of the partitions for which no other registered broker has more records. keeps I9
func (m *Manager) withoutRecordsElsewhere(ctx context.Context, held []directoryChange) []directoryChange {
	if len(held) == 0 || time.Since(m.surveyed) < surveyInterval {
		return nil
	}
	m.surveyed = time.Now()
	for b := range m.image.Load().Brokers() {
		if b.ID == m.o.NodeID {
			continue
		}
		ends := m.endOffsetsOn(ctx, b, held)
		held = slices.DeleteFunc(held, func(c directoryChange) bool {
			p := c.partition
			end, answered := ends[p.tp]
			log := p.Log()
			hasNoMore := answered && log != nil && end <= log.EndOffset()
			if hasNoMore || !slices.Contains(c.meta.Replicas, b.ID) {
				return false
			}
			if p.warnedIn != c.meta {
				p.warnedIn = c.meta
				guard.LogIncomplete.Warn(m.o.Log,
					"a partition has no leader, and this broker's copy is empty or has lost records: it is not elected while "+
						"another broker may have more; see `quire explain leader`",
					"partition", p.tp.String(), "broker", b.ID)
			}
			return true
		})
	}
	return held
}

// endOffsetsOn returns the log end offsets on broker b, as far as it answers.
func (m *Manager) endOffsetsOn(ctx context.Context, b *metadata.Broker, held []directoryChange) map[TopicPartition]Offset {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = DebuggingReplica
	for _, c := range held {
		if slices.Contains(c.meta.Replicas, b.ID) {
			tp := c.partition.tp
			ask := kmsg.ListOffsetsRequestTopicPartition{
				Partition: tp.Partition, CurrentLeaderEpoch: int32(c.meta.LeaderEpoch), Timestamp: latestOffset,
			}
			req.Topics = append(req.Topics,
				kmsg.ListOffsetsRequestTopic{Topic: tp.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{ask}})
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
	ends := map[TopicPartition]Offset{}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 && p.Offset >= 0 {
				ends[TopicPartition{Topic: t.Topic, Partition: p.Partition}] = Offset(p.Offset)
			}
		}
	}
	return ends
}
