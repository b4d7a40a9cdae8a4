package replica

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// When ISR and ELR are empty, the controller elects the last known leader. If that replica has lost its log, the
// others would truncate all of theirs. So a replica that lost its log, or flushed records of it, stays in a directory
// that is not online, where it cannot be elected, until another replica leads or all others have said that they have no more (I9).

const (
	// surveyInterval is the pause before the other replicas are asked again.
	surveyInterval = 2 * time.Second
	surveyTimeout  = 2 * time.Second
	// DebuggingReplica is the replica id with which Fetch and ListOffsets read any replica up to its log end.
	DebuggingReplica = -2
)

// markLoss keeps a replica that lost flushed records from being elected, also after a restart. keeps I9
func (p *Partition) markLoss(log *storage.Log) {
	p.storeLossMark(log, true)
	p.change(func(s *state) error {
		s.shorter, s.recreated, s.lostFlushed = true, true, true
		return nil
	})
}

// storeLossMark sets or removes the mark by which a start knows that log, which may be nil, lost records.
func (p *Partition) storeLossMark(log *storage.Log, lost bool) {
	if log == nil {
		return
	}
	if err := log.SetLossMark(lost); err != nil && lost {
		p.m.o.Log.Error("cannot record that a log lost records: after a restart it may be elected", "partition", p.tp.String(), "error", err)
	} else if err != nil {
		p.m.o.Log.Warn("cannot remove the mark of a log that lost records", "partition", p.tp.String(), "error", err)
	}
}

// creationWaits reports whether a missing log must not be recreated, or a shortened one used, before the controller
// knows that it is lost. After a crash in between, the empty log would pass for the old one.
func (m *Manager) creationWaits(p *Partition, meta *metadata.Partition, img *metadata.Image) bool {
	s, self := p.state.Load(), img.Broker(p.nodeID)
	return s.shorter && meta.Leader < 0 && len(meta.Replicas) > 1 && (s.lostFlushed || m.o.Logs.Log(p.tp) == nil) &&
		img.MetadataVersion() >= metadata.DirectoriesLevel && self != nil && self.HasOnline(meta.Directory(p.nodeID))
}

// mayEraseOthers reports whether reporting the replica's directory could get it elected with a log that lost records.
func (p *Partition) mayEraseOthers(s *state, img *metadata.Image) bool {
	if !s.recreated || len(s.meta.Replicas) == 1 || !s.healthy() || !s.lostFlushed && s.log.EndOffset() > s.log.StartOffset() {
		return false
	}
	self := img.Broker(p.nodeID)
	return self != nil && !self.HasOnline(s.meta.Directory(p.nodeID))
}

// withoutRecordsElsewhere returns the changes of those partitions of which no other registered broker has more. keeps I9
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
			if log := p.Log(); answered && log != nil && end <= log.EndOffset() || !slices.Contains(c.meta.Replicas, b.ID) {
				return false
			}
			if p.warnedIn != c.meta {
				p.warnedIn = c.meta
				m.o.Log.Warn("a partition has no leader; this broker's copy is empty or has lost records, and is not elected while another may have more. "+
					"Start that broker, or unregister it if its disk is gone. If no leader is elected, run `kafka-leader-election --election-type unclean`",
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
		if tp := c.partition.tp; slices.Contains(c.meta.Replicas, b.ID) {
			ask := kmsg.ListOffsetsRequestTopicPartition{Partition: tp.Partition, CurrentLeaderEpoch: int32(c.meta.LeaderEpoch), Timestamp: latestOffset}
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
