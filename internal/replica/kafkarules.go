package replica

import (
	"context"
	"errors"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
)

// This file has what a replica does under Kafka's rules (metadata.Rules), and how it leaves them. The metadata then has no limits, so a
// log starts where its files do, and followers delete up to their leader's start. A replica can undo a DeleteRecords that it has missed
// or not fsynced, and a compacted one that was moved off and back can miss a tombstone. Both happen in Kafka too. keeps I10

// rules returns Kafka's until the partition has limits.
func (s *state) rules() removalRules {
	if _, known := s.meta.Limits(); known {
		return quireRules{}
	}
	return kafkaRules{}
}

// underKafkasRules is about the cluster. Once it is false, each partition keeps Kafka's rules until it has its first limits.
func (m *Manager) underKafkasRules() bool { return m.o.Rules(m.image.Load()).Kafkas() }

// eligibleForLimits returns the partitions for which limits may be proposed.
func (m *Manager) eligibleForLimits() []*Partition {
	if m.underKafkasRules() {
		return nil
	}
	return m.known()
}

// recordsDirectories reports whether the metadata says which directory holds a replica.
func (m *Manager) recordsDirectories() bool {
	return m.image.Load().MetadataVersion() >= metadata.DirectoriesLevel
}

// knownOnSameDisk reports whether the metadata shows that the disk of this broker's replica was not replaced.
func (m *Manager) knownOnSameDisk(meta *metadata.Partition) bool {
	return m.recordsDirectories() && m.directoryOnline(meta)
}

// lossInMetadata reports whether the metadata can record that this broker's replica has lost records, and whether it does.
func (m *Manager) lossInMetadata(meta *metadata.Partition) (recordable, recorded bool) {
	recordable = m.image.Load().RecordsLosses(meta.Replicas)
	if m.recordsDirectories() {
		return recordable, !m.directoryOnline(meta)
	}
	// The last member stays in the ISR, and the recovery state marks its loss.
	return recordable, !meta.KnownComplete(m.o.NodeID) || meta.LeaderRecoveryState != 0
}

// reportHasEffect reports whether the controller acts on a replica's new directory. Without directories in the metadata, only the LOST
// one counts: it keeps the replica from a clean election, or begins a new leader epoch.
func (m *Manager) reportHasEffect(s *state, directory kmeta.UUID) bool {
	if m.recordsDirectories() {
		return true
	}
	if directory != kmeta.LostDirectory {
		return false
	}
	place := m.placeOf(s.meta)
	return place == counted || place == candidate || (place == soleLeader && s.duties.offline)
}

type kafkaRules struct{}

// permitted is nothing while the partition is about to get its first limits.
func (kafkaRules) permitted(p *Partition, s *state) storage.Limits {
	if len(s.meta.ISR) < len(s.meta.Replicas) || p.m.underKafkasRules() {
		return private.Unlimited
	}
	return storage.Limits{}
}

// propose leaves the first limits to proposeFirstLimits, which needs locks. The caller asks again later.
func (kafkaRules) propose(p *Partition, _ *state, _ storage.Limits) { signal(p.m.limits.due) }

func (kafkaRules) deleted(_ *Partition, _ *state, leaderStart Offset) storage.Limits {
	return storage.Limits{Start: leaderStart}
}

func (kafkaRules) storeStart(p *Partition) error {
	if err := p.m.o.Logs.StoreDurableStart(p.tp); err != nil {
		return &OfflineError{p.tp, err}
	}
	return nil
}

func (kafkaRules) tombstoneHold() time.Duration { return math.MaxInt64 }

// mayTakeFirstLimits needs a full ISR. Any other replica may be opening files that Kafka has left, which limits would find incomplete.
func (s *state) mayTakeFirstLimits() bool {
	return !s.hasLimits && s.leading && len(s.meta.ISR) == len(s.meta.Replicas)
}

// proposeFirstLimits takes the highest start of the replicas, once each has passed checkStart. Any of them may have been compacted.
func (p *Partition) proposeFirstLimits(s *state) error {
	want := storage.Limits{PurgedTo: max(min(p.m.o.Logs.CleanedTo(p.tp), p.HighWatermark()), 0)}
	for _, f := range p.Followers() {
		if f.LogStart < 0 {
			return nil
		}
		want.Start = max(want.Start, f.LogStart)
	}
	return s.log.WithLock(func(storage.Locked) error { // a deletion that needed no proposal may still be running
		want = want.Max(storage.Limits{Start: s.log.StartOffset(), CompactedTo: s.log.EndOffset()})
		p.queueProposal(s, private.LimitsProposal{LogLimits: want, Initial: true})
		return nil
	})
}

// noteRules prepares the log for Quire's rules when it first has them. mu is held.
func (p *Partition) noteRules(s *state) error {
	_, known := s.meta.Limits()
	if known && !s.hasLimits {
		p.startUnchecked.Store(false)
		if start := s.rules().permitted(p, s).Start; s.log.StartOffset() > start { // it has deleted more under Kafka's
			if err := s.log.ExtendTo(start); err != nil {
				return err
			}
		}
		if err := s.log.ListSegments(); err != nil { // the next start expects the list
			return err
		}
	}
	s.hasLimits = known
	return nil
}

// noteFoundStart keeps a log that was opened without limits out of the ISR until checkStart. mu is held.
func (p *Partition) noteFoundStart(s *state) {
	p.startUnchecked.Store(s.log.FoundStart() != nil && s.log.StartOffset() > 0 && !s.hasLimits && p.m.o.ChecksStarts())
}

// checkStart compares the start that a follower has found in its files with its leader's. A later one would delete records on all
// replicas once this one leads. It stands only if retention or local retention explains it, which Kafka applies on each replica.
func (f *fetcher) checkStart(ctx context.Context, item *fetchItem) error {
	p := item.p
	s := p.state.Load()
	if !p.startUnchecked.Load() || s.hasLimits || item.leaderStart < 0 {
		return nil
	}
	start, config := s.log.StartOffset(), s.log.Config()
	explained := start <= item.leaderStart || (config.Delete && 0 <= config.RetentionBytes && config.RetentionBytes <= s.log.Size())
	explained = explained || (!config.Tiered && mayHaveLeftRemote(p.m.image.Load(), p.tp.Topic))
	if !explained && config.Delete && config.RetentionMs >= 0 {
		firstKept, err := f.listOffset(ctx, item, max(time.Now().UnixMilli()-config.RetentionMs, 0))
		if err != nil && !errors.Is(err, errNoOffset) {
			return err
		}
		explained = err != nil || start <= firstKept
	}
	return p.change(func(s *state) error {
		if !s.healthy() || s.leaderEpoch != item.sent.leaderEpoch {
			return errOutdated
		}
		if p.startUnchecked.Store(false); explained || s.hasLimits {
			return nil
		}
		return s.log.ExtendTo(item.leaderStart)
	})
}

// takeEarliestStart is for a replica that leads before checkStart. If its files disagree about its start, it deletes nothing on the
// other replicas, and repairs its log from them. mu is held.
func (p *Partition) takeEarliestStart(s *state) error {
	found := s.log.FoundStart()
	if !p.startUnchecked.Load() || len(s.meta.Replicas) == 1 || found.Earliest >= found.Offset || s.log.StartOffset() != found.Offset {
		return nil
	}
	p.startUnchecked.Store(false)
	return s.log.ExtendTo(found.Earliest)
}

// When ISR and ELR are empty, Kafka's controller elects the last known leader. If that replica has lost
// records, the others would truncate theirs. So it stays in a directory that is not online, where it cannot be elected, until the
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
