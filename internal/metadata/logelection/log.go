package logelection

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
	// Damaged means that it cannot serve all records between its start and its end.
	Damaged bool `json:"damaged,omitempty"`
	// Fsynced means that it has fsynced every record that it acknowledged, and has found no loss since it was last in sync.
	// A page cache that has survived counts as an fsync.
	Fsynced bool `json:"fsynced,omitempty"`
	// InDoubt means that it has cut a last write which it may have acknowledged, and has not been in sync since.
	InDoubt bool `json:"inDoubt,omitempty"`
	// Torn means that it has cut a last write which looked unfinished, and has not been in sync since.
	Torn bool `json:"torn,omitempty"`
	// Unused means that its broker stopped before the log could take a record, as far as the broker's files show.
	Unused bool `json:"unused,omitempty"`
	// CommittedTo is the high watermark that was stored beside a log which no longer reaches it, and otherwise 0.
	CommittedTo Offset `json:"committedTo,omitempty"`
}

// An EpochStart is the first offset of a leader epoch.
type EpochStart struct {
	Epoch Epoch  `json:"epoch"`
	Start Offset `json:"startOffset"`
}

// epochsMax bounds Log.Epochs. Those after the first are left out.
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

// epochBefore is the leader epoch of the batch before an offset, or -1 if that is not listed.
func (l *Log) epochBefore(offset Offset) Epoch {
	for _, e := range slices.Backward(l.Epochs) {
		if e.Start < offset {
			return e.Epoch
		}
	}
	return -1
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

// nowhere is the position that every log has.
var nowhere = position{-1, 0}

func (p position) compare(other position) int {
	return cmp.Or(cmp.Compare(p.epoch, other.epoch), cmp.Compare(p.end, other.end))
}

func (l *Log) last() position { return position{l.LastEpoch(), l.End} }

// committed returns the last position that the replica knows to be committed.
func (l *Log) committed() position {
	switch {
	case l.HighWatermark <= l.Start:
		return nowhere
	case len(l.Epochs) == 0 || l.Epochs[0].Start >= l.HighWatermark: // the old message formats have no epoch
		return position{-1, l.HighWatermark}
	}
	return position{l.Epochs[0].Epoch, l.HighWatermark}
}

// sound reports whether the replica knows of no loss and no damage.
func (l *Log) sound() bool { return !l.Lost && !l.Damaged }

// intact reports whether the log has every record that it acknowledged, unless its disk was rolled back.
func (l *Log) intact() bool { return l.Fsynced && l.sound() && !l.InDoubt }

// passes reports whether the log goes on to p or beyond, with no later epoch before p. It may still have other records there.
func (l *Log) passes(p position) bool {
	if p.epoch < 0 { // the end of an empty log, or of an old message format
		return l.End >= p.end
	}
	return l.LastEpoch() >= p.epoch && l.endOf(p.epoch) >= p.end
}

// reaches reports whether the log shows that it has the batch at p, or had it before its first listed epoch.
func (l *Log) reaches(p position) bool {
	if !l.passes(p) {
		return false
	}
	// A log can also pass over p's epoch: it has an earlier one at those offsets, and goes on with a later one.
	for i, e := range slices.Backward(l.Epochs) {
		if e.Start < p.end {
			mayBeLeftOut := i == 0 && len(l.Epochs) == epochsMax && p.end > l.HighWatermark
			return p.epoch < 0 || (e.Epoch == p.epoch && !mayBeLeftOut)
		}
	}
	return true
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
