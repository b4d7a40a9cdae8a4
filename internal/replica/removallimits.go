package replica

import (
	"context"
	"maps"
	"math"
	"slices"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A replica removes records only below the limits in the metadata (I24). Retention, compaction and DeleteRecords propose higher
// ones, the controller commits them, and each replica applies them. See docs/decisions/0074.

const (
	// commitTimeout bounds a call of CommitLimits.
	commitTimeout = 10 * time.Second
	// limitsRetryPause is the pause before the first limits of partitions are proposed again.
	limitsRetryPause = time.Second
)

// A limitsQueue holds at most one proposal for each partition, until the next CommitLimits.
type limitsQueue struct {
	committing chan struct{} // holds a token during CommitLimits
	due        chan struct{} // see runLimitReviews
	failure    atomic.Pointer[CommitFailure]

	mu        lock.Mutex // a leaf
	proposals map[*Partition]private.LimitsProposal
}

// A CommitFailure says that no proposal of limits has reached the metadata since a time, so that nothing is deleted.
type CommitFailure struct {
	Since time.Time
	Err   error
}

func (q *limitsQueue) add(p *Partition, proposal private.LimitsProposal) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.proposals == nil {
		q.proposals = map[*Partition]private.LimitsProposal{}
	}
	if earlier := q.proposals[p]; earlier.LeaderEpoch == proposal.LeaderEpoch {
		proposal.LogLimits = earlier.Max(proposal.LogLimits)
	}
	q.proposals[p] = proposal
}

func (q *limitsQueue) take() []private.LimitsProposal {
	q.mu.Lock()
	defer q.mu.Unlock()
	all := slices.Collect(maps.Values(q.proposals))
	q.proposals = nil
	return all
}

// ExpectedLog returns what an image says of a log, or nil if the partition has no limits.
func ExpectedLog(img *metadata.Image, tp TopicPartition, id kmeta.UUID) *logfile.Expected {
	t := img.TopicByID(id)
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return nil
	}
	p := t.Partitions[tp.Partition]
	limits, known := p.Limits()
	if !known {
		return nil
	}
	if _, restoring := img.Restoring(t); restoring { // its gaps are permitted when it is complete
		limits.CompactedTo = math.MaxInt64
	}
	return &logfile.Expected{LogLimits: limits, Replicated: len(p.Replicas) > 1, LeftRemote: mayHaveLeftRemote(img, t.Name)}
}

// mayHaveLeftRemote reports whether a topic has the setting without which tiering cannot be turned off.
func mayHaveLeftRemote(img *metadata.Image, topic string) bool {
	value, _ := img.Config(metadata.TopicResource, topic, "remote.log.delete.on.disable")
	return metadata.IsTrue(value)
}

// Committed implements storage.LimitKeeper.
func (m *Manager) Committed(log *storage.Log) (_ storage.Limits, known bool) {
	if expected := ExpectedLog(m.o.Committed(), log.Partition(), log.TopicID()); expected != nil {
		return expected.LogLimits, true
	}
	return storage.Limits{}, false
}

// Permitted implements storage.LimitKeeper.
func (m *Manager) Permitted(log *storage.Log) storage.Limits {
	if p, s := m.ownerOf(log); p != nil {
		return s.rules().permitted(p, s)
	}
	return storage.Limits{}
}

// Propose implements storage.LimitKeeper.
func (m *Manager) Propose(log *storage.Log, want storage.Limits) {
	if p, s := m.ownerOf(log); p != nil {
		p.proposeLimits(s, want)
	}
}

// ownerOf returns nil unless a partition serves from the log.
func (m *Manager) ownerOf(log *storage.Log) (*Partition, *state) {
	tp := log.Partition()
	if p := m.topicByName(tp.Topic).partition(tp.Partition); p != nil {
		if s := p.state.Load(); s.log == log {
			return p, s
		}
	}
	return nil, nil
}

// removalRules say what a replica may remove. Their methods take no lock of the partition or the log.
type removalRules interface {
	// permitted returns what the replica may remove now.
	permitted(p *Partition, s *state) storage.Limits
	// propose asks for more.
	propose(p *Partition, s *state, want storage.Limits)
	// deleted returns what a follower must remove if its leader's log starts at an offset.
	deleted(p *Partition, s *state, leaderStart Offset) storage.Limits
	// storeStart keeps a crash from lowering the start of a durable log. It precedes the acknowledgement of that start.
	storeStart(p *Partition) error
	// tombstoneHold is how long tombstones and markers are kept for a replica whose broker is down.
	tombstoneHold() time.Duration
}

type quireRules struct{}

// permitted includes the committed limits that wait for Apply, so that a disk that hangs stops no deletion on another.
// PurgedTo has to wait, because it may need a new leader epoch.
func (quireRules) permitted(p *Partition, s *state) storage.Limits {
	limits, _ := s.meta.Limits()
	if t := p.m.o.Committed().TopicByID(p.id); t != nil && int(p.tp.Partition) < len(t.Partitions) {
		newest, _ := t.Partitions[p.tp.Partition].Limits()
		newest.PurgedTo = 0
		limits = limits.Max(newest)
	}
	return limits
}

func (quireRules) propose(p *Partition, s *state, want storage.Limits) {
	p.queueProposal(s, private.LimitsProposal{LogLimits: want})
}

func (r quireRules) deleted(p *Partition, s *state, _ Offset) storage.Limits {
	return r.permitted(p, s)
}

func (quireRules) storeStart(*Partition) error { return nil } // the metadata has it

func (quireRules) tombstoneHold() time.Duration { return 24 * time.Hour }

// proposeLimits has the next CommitLimits ask for want, unless that is permitted already.
func (p *Partition) proposeLimits(s *state, want storage.Limits) {
	if rules := s.rules(); !rules.permitted(p, s).Permits(want) {
		rules.propose(p, s, want)
	}
}

// queueProposal does nothing if another replica knows better.
func (p *Partition) queueProposal(s *state, proposal private.LimitsProposal) {
	confirmed := slices.Contains(s.meta.ISR, p.nodeID) || Epoch(p.continuedIn.Load()) == s.leaderEpoch
	trusted := s.healthy() && confirmed && (p.whole(s) || (s.leading && len(s.meta.ISR) == 1))
	if trusted && proposal.Start <= max(p.HighWatermark(), s.log.StartOffset()) {
		proposal.TopicID, proposal.Partition, proposal.LeaderEpoch = p.id, p.tp.Partition, s.leaderEpoch
		p.m.limits.add(p, proposal)
	}
}

// CommitLimits implements storage.LimitKeeper. It sends each proposal once, because its cause may no longer hold later.
func (m *Manager) CommitLimits(ctx context.Context) error {
	q := &m.limits
	ctx, cancel := context.WithTimeout(ctx, commitTimeout)
	defer cancel()
	select {
	case q.committing <- struct{}{}:
		defer func() { <-q.committing }()
	case <-ctx.Done():
		return ctx.Err()
	}
	for proposals := range slices.Chunk(q.take(), partitionsPerRequest) {
		err := m.o.ProposeLimits(ctx, &private.LimitsRequest{Broker: m.o.NodeID, BrokerEpoch: m.o.BrokerEpoch(), Proposals: proposals})
		if err != nil {
			q.failure.CompareAndSwap(nil, &CommitFailure{time.Now(), err})
			signal(q.due)
			return err
		}
		q.failure.Store(nil)
	}
	return nil
}

// CommitFailure returns nil unless deletions are waiting for the controller.
func (m *Manager) CommitFailure() *CommitFailure { return m.limits.failure.Load() }

// applyLimits moves the log start offset to that of the metadata. mu is held. keeps I19
func (p *Partition) applyLimits(s *state) error {
	if err := p.noteRules(s); err != nil {
		return err
	}
	limits, _ := s.meta.Limits()
	if limits.Start <= s.log.StartOffset() {
		return nil
	}
	if s.log.EndOffset() < limits.Start {
		if err := p.m.o.Logs.TruncateFullyAndStartAt(p.tp, limits.Start); err != nil && s.log.EndOffset() < limits.Start {
			s.log.Fail(err) // opening it again applies the limits too
			return err
		}
	}
	p.raiseHighWatermark(limits.Start)
	return s.log.ApplyStart(limits)
}

// holdTombstones keeps all tombstones and markers while a replica is outside the ISR, because it would have to be copied anew
// without them. mu is held.
func (p *Partition) holdTombstones(s *state, now time.Time) {
	img := p.m.image.Load()
	catchesUp := func(id int32) bool { return !slices.Contains(s.meta.ISR, id) && img.Broker(id).Active() }
	held := !s.underReplicatedAt.IsZero()
	if held && now.Sub(s.underReplicatedAt) > s.rules().tombstoneHold() {
		held = slices.ContainsFunc(s.meta.Replicas, catchesUp)
	}
	if held {
		s.log.SetReplicatedOffset(0)
	} else {
		s.log.SetReplicatedOffset(math.MaxInt64)
	}
}

// reviewTombstoneHold ends a hold that has lasted long enough.
func (p *Partition) reviewTombstoneHold(now time.Time) {
	p.mu.RLock()
	defer p.mu.RUnlock()
	if s := p.state.Load(); s.healthy() {
		p.holdTombstones(s, now)
	}
}

// mayContinue reports whether a follower may append to its log. One that ends below PurgedTo may have values whose tombstones it would
// never get, unless it has copied them all in this leader epoch. mu is read-locked. keeps I25
//
// After an unclean election the leader may end below PurgedTo too, so only a follower that is behind is refused. The high watermark
// alone does not show that, because it is too low after a crash of the leader.
func (p *Partition) mayContinue(s *state, highWatermark Offset, gotBatches bool) bool {
	limits, _ := s.meta.Limits()
	end := s.log.EndOffset()
	if Epoch(p.continuedIn.Load()) != s.leaderEpoch && s.log.StartOffset() < end && end < limits.PurgedTo {
		complete := s.meta.KnownComplete(p.nodeID)
		if end < highWatermark || (gotBatches && !complete) {
			p.staleIn.Store(int32(s.leaderEpoch))
			p.announceDamage()
			return false
		}
		if !complete { // the response may be empty because of a throttle, so the next one is judged too
			return true
		}
	}
	p.continuedIn.Store(int32(s.leaderEpoch))
	return true
}

// forgetContinuity makes mayContinue judge the log again.
func (p *Partition) forgetContinuity() {
	p.continuedIn.Store(noEpoch)
	p.staleIn.Store(noEpoch)
}

// noEpoch differs from every leader epoch, also from that of a partition without metadata.
const noEpoch = math.MinInt32
