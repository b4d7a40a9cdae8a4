package bestlog

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

type (
	Offset = metadata.Offset
	Epoch  = metadata.Epoch
)

// A Log describes one replica's log.
type Log struct {
	Start Offset `json:"logStartOffset"`
	End   Offset `json:"logEndOffset"`
	// HighWatermark is the one that the replica last knew. After a crash it can be some seconds old.
	HighWatermark Offset `json:"highWatermark"`
	// Epochs are the leader epochs from the last committed batch to the last batch.
	Epochs []EpochStart `json:"epochs"`
	// Lost means that the replica knows of a loss that no unclean shutdown explains.
	Lost bool `json:"lostRecords,omitempty"`
}

// An EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch Epoch  `json:"epoch"`
	Start Offset `json:"startOffset"`
}

// epochsMax bounds Log.Epochs. Leaving some out can only make a log seem to reach a position.
const epochsMax = 16

// Describe returns the Log of a replica with that leader epoch cache.
func Describe(start, highWatermark, end Offset, cache []EpochStart) Log {
	l := Log{Start: start, End: end, HighWatermark: highWatermark}
	for _, e := range cache {
		switch {
		case start == end, e.Start >= end: // it has no batch of that epoch
		case e.Start < highWatermark || e.Start <= start:
			l.Epochs = []EpochStart{e}
		default:
			l.Epochs = append(l.Epochs, e)
		}
	}
	if extra := len(l.Epochs) - epochsMax; extra > 0 {
		l.Epochs = slices.Delete(l.Epochs, 1, 1+extra)
	}
	return l
}

// LastEpoch is the leader epoch of the last batch, or -1.
func (l *Log) LastEpoch() Epoch {
	if len(l.Epochs) == 0 {
		return -1
	}
	return l.Epochs[len(l.Epochs)-1].Epoch
}

// endOf returns the offset at which the batches up to a leader epoch end.
func (l *Log) endOf(epoch Epoch) Offset {
	for _, e := range l.Epochs {
		if e.Epoch > epoch {
			return e.Start
		}
	}
	return l.End
}

// A position is the end of a batch, with the leader epoch that wrote it.
type position struct {
	epoch Epoch
	end   Offset
}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.epoch, other.epoch), cmp.Compare(p.end, other.end))
}

func (l *Log) last() position { return position{l.LastEpoch(), l.End} }

// committed returns the last position that the replica knows to be committed.
func (l *Log) committed() position {
	switch {
	case l.HighWatermark <= l.Start:
		return position{-1, 0}
	case len(l.Epochs) == 0 || l.Epochs[0].Start >= l.HighWatermark: // the old message formats have no epoch
		return position{-1, l.HighWatermark}
	}
	return position{l.Epochs[0].Epoch, l.HighWatermark}
}

// reaches reports whether the log has the batch at p, or had it before its first listed epoch.
func (l *Log) reaches(p position) bool {
	if l.LastEpoch() < p.epoch || l.endOf(p.epoch) < p.end {
		return false
	}
	// A log can also pass over p's epoch: it has an earlier one at those offsets, and goes on with a later one.
	for i, e := range slices.Backward(l.Epochs) {
		if e.Start < p.end {
			laterOnesLeftOut := i == 0 && len(l.Epochs) == epochsMax
			return e.Epoch == p.epoch || laterOnesLeftOut
		}
	}
	return true
}

// best returns the logs that no other beats. Several are then equal. lastLeader is one of them or nil, and has led in lastEpoch. keeps I1
//
// The highest epoch of the last batch wins, and then the highest log end offset. Length alone would choose the uncommitted tail of a
// deposed leader. But a leader can also commit records of an earlier epoch, and write none of its own. A deposed leader's tail then has
// a higher epoch than they have. So unless a batch of lastEpoch is left, a log must first reach two positions.
func best(logs []*Log, lastLeader *Log, lastEpoch Epoch) (winners []*Log) {
	if lastLeader != nil {
		// A log that retention has emptied has no last epoch, and would lose to any replica that is far behind.
		logs = slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return l.End < lastLeader.Start })
	}
	if !slices.ContainsFunc(logs, func(l *Log) bool { return l.LastEpoch() >= lastEpoch }) {
		logs = reaching(logs, lastCommitted(logs))
		// The last leader had all committed records, so a batch that conflicts with its log is not one of them.
		if slices.Contains(logs, lastLeader) && lastLeader.LastEpoch() >= 0 {
			logs = reaching(logs, lastLeader.last())
		}
	}
	for _, l := range logs {
		switch {
		case len(winners) == 0 || l.last().compare(winners[0].last()) > 0:
			winners = []*Log{l}
		case l.last() == winners[0].last():
			winners = append(winners, l)
		}
	}
	return winners
}

// lastCommitted returns the last position that any replica knows to be committed.
func lastCommitted(logs []*Log) position {
	committed := position{-1, 0}
	for _, l := range logs {
		if p := l.committed(); p.compare(committed) > 0 {
			committed = p
		}
	}
	return committed
}

func reaching(logs []*Log, p position) []*Log {
	return slices.DeleteFunc(slices.Clone(logs), func(l *Log) bool { return !l.reaches(p) })
}

// truncatedBy returns the offset to which l is cut when it follows leader. It is l.End if nothing is cut. The offset may be too high
// where the logs diverge below the high watermarks of both.
func (l *Log) truncatedBy(leader *Log) Offset {
	cut := min(l.End, leader.End)
	for _, e := range slices.Backward(l.Epochs) {
		shared := slices.ContainsFunc(leader.Epochs, func(other EpochStart) bool { return other.Epoch == e.Epoch })
		beforeLeaders := len(leader.Epochs) > 0 && e.Epoch < leader.Epochs[0].Epoch
		if shared || beforeLeaders {
			cut = min(cut, leader.endOf(e.Epoch))
			break
		}
		cut = min(cut, e.Start)
	}
	deleted := min(leader.Start, l.End) // not by the election
	return max(cut, l.Start, deleted)
}
