package replica

import (
	"encoding/json"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
)

// A follower truncates what its leader lacks. After a clean election, nobody has acknowledged those records. After any other they
// may be the only copy of acknowledged ones, so the follower first sets them aside. See docs/decisions/0077.

// EventSetAside is the kind of the event that says where a follower has kept the records that it truncates.
const EventSetAside storage.EventKind = "set-aside"

// A tail is the end of a follower's log, which its leader lacks.
type tail struct {
	from, end Offset
	first     Offset // of its copy
	// committed has the offsets below the high watermark, if there are any.
	committed metadata.Loss
	lastEpoch Epoch
	election  Epoch // that dropped it

	mayBeAcknowledged bool
	recorded          bool // the election has recorded a loss
	unlisted          bool // it has, and the table of losses lacks that
	cutByWinner       bool // the elected replica had cut a write where the tail begins
}

func (t tail) isCertain() bool { return t.committed.To > t.committed.From }
func (t tail) isLoss() bool    { return t.isCertain() || t.recorded || t.cutByWinner }

// truncateToLeader removes the records from the offset on that divergence returns. keeps I23
func (p *Partition) truncateToLeader(asked position, divergence func(*storage.Log) Offset) error {
	var t tail
	err := p.asFollower(asked, func(log *storage.Log) error {
		t = p.tailFrom(p.state.Load(), log, divergence(log))
		return nil
	})
	if err != nil {
		return err
	}
	if t.isCertain() {
		p.noteDropped(t.committed, "they were committed, and the leader was elected without them")
	}
	if t.mayBeAcknowledged { // without the partition's lock, which a long copy would keep from new metadata
		if err := p.setAside(t); err != nil {
			return err
		}
	}
	return p.asFollower(asked, func(log *storage.Log) error { return p.truncate(log, t.from) })
}

// setAsideBeforeEmptying keeps the records of a follower that an election may have dropped. Its leader has not compared the log,
// so the metadata says where they can begin. keeps I23
func (p *Partition) setAsideBeforeEmptying(s *state, log *storage.Log) error {
	last, epochs, end := s.meta.LastISR(), log.Epochs(), log.EndOffset()
	election, predates := last.MayHaveDropped(epochs.At(end - 1))
	from := log.LocalStartOffset()
	loss, recorded := p.m.image.Load().ElectionLoss(p.id.String(), p.tp.Partition, epochs.At(end-1), end)
	switch elected := last.Unconfirmed.Elected; {
	case recorded:
		from = max(log.StartOffset(), loss.FirstOffset())
	case !predates:
		return nil
	case election == last.Unconfirmed.Epoch && epochs.At(min(end, elected.Offset)-1) == elected.Epoch:
		from = max(from, elected.Offset)
	}
	if from >= end {
		return nil
	}
	t := p.tailFrom(s, log, from)
	t.committed = metadata.Loss{} // the leader may have them
	return p.setAside(t)
}

// tailFrom describes the records from an offset on.
func (p *Partition) tailFrom(s *state, log *storage.Log, from Offset) tail {
	epochs, hw := log.Epochs(), p.HighWatermark()
	t := tail{from: from, end: log.EndOffset(), lastEpoch: epochs.At(log.EndOffset() - 1), election: s.leaderEpoch}
	first := max(from, log.LocalStartOffset())
	election, unconfirmed := s.meta.LastISR().MayHaveDropped(epochs.At(first))
	loss, recorded := p.m.image.Load().ElectionLoss(p.id.String(), p.tp.Partition, epochs.At(first), t.end)
	if recorded {
		t.election = loss.Epoch
	} else if unconfirmed {
		t.election = election
	}
	// Without its last batch, only the log's checkpoint of epochs differs from the leader, and that may be old or damaged.
	if !recorded && !unconfirmed && (!log.Whole() || (log.Tiered() && first >= t.end)) {
		hw = min(hw, from)
	}
	// With the epoch of the records, another copy of them reports the same loss.
	t.committed = metadata.Loss{From: from, To: hw, Epoch: epochs.At(hw - 1), Election: t.election}
	t.first, t.recorded = first, recorded
	t.unlisted = !recorded && s.meta.LastISR().RecordedLoss(epochs.At(first))
	u := s.meta.LastISR().Unconfirmed
	t.cutByWinner = u.Torn && t.lastEpoch < u.Epoch && u.Elected.Before(metadata.LogEnd{Epoch: t.lastEpoch, Offset: t.end})
	if (recorded || t.unlisted) && log.Tiered() {
		t.first = max(from, log.StartOffset())
	}
	t.mayBeAcknowledged = t.first < t.end && (t.isLoss() || unconfirmed)
	return t
}

// setAside copies a tail, and adds the copy to the loss. If the copy fails, as on a full disk, the records stay in the log for as
// long as the loss is not acknowledged.
func (p *Partition) setAside(t tail) error {
	const cause = "the leader was elected without them"
	l := metadata.Loss{
		Topic: p.tp.Topic, TopicID: p.id.String(), Partition: p.tp.Partition, From: t.first, To: t.end, Epoch: t.lastEpoch,
		Election: t.election, Cause: metadata.LossTruncation, Detail: cause, TimeMs: time.Now().UnixMilli(),
		SetAside: metadata.SetAside{Broker: p.nodeID, MaybeInFlight: !t.isLoss() && !t.unlisted},
	}
	description, err := json.Marshal(l)
	if err != nil {
		return err
	}
	dir, err := p.m.o.Logs.SetTailAside(p.m.ctx, p.tp, t.first, description)
	if err != nil {
		if !p.mayGiveUp(t, err) {
			return fmt.Errorf("setting aside the offsets %d to %d, which an election dropped: %w", t.first, t.end-1, err)
		}
		guard.SetAside.Warn(p.m.o.Log, "records that an election dropped are truncated without a copy",
			"partition", p.tp.String(), "error", err)
		if t.cutByWinner && !t.recorded {
			l.SetAside = metadata.SetAside{}
			p.reportTruncation(l, cause)
		}
		return nil
	}
	p.m.o.Events(storage.Event{
		Partition: p.tp, Kind: EventSetAside, Offset: t.first, End: t.end,
		Cause: fmt.Sprintf("the leader was elected without the offsets %d to %d, which are kept in %s", t.first, t.end-1, dir),
	})
	if t.isLoss() {
		l.SetAside.Directory = dir
		p.reportTruncation(l, cause)
	}
	return nil
}

// mayGiveUp reports whether a tail may be truncated although its copy has failed with err.
func (p *Partition) mayGiveUp(t tail, err error) bool {
	if !t.isCertain() && !t.recorded && !t.unlisted {
		return vfs.Exhausted(err) && !vfs.NoDescriptor(err) // a follower frees a full disk only by following its leader
	}
	img := p.m.image.Load()
	certain := t.committed
	certain.Certain = true
	if p.m.ctx.Err() != nil || (t.isCertain() && !img.HasLoss(p.truncationID(certain))) {
		return false
	}
	return !img.HasNewLoss(p.id.String(), p.tp.Partition)
}

// truncationID returns the id under which reportTruncation reports l.
func (p *Partition) truncationID(l metadata.Loss) string {
	l.TopicID, l.Partition, l.Cause = p.id.String(), p.tp.Partition, metadata.LossTruncation
	return l.ID()
}
