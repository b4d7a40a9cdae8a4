package schemaregistry

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// lossesOf returns the ranges of offsets that the topic has lost, in their order. A broker removes a damaged batch that it cannot
// repair, and then only the cluster's metadata tells that gap from one of compaction.
func lossesOf(img *metadata.Image, topic kmeta.UUID) (losses []metadata.StoredLoss) {
	for _, l := range img.Losses() {
		if l.TopicID == topic.String() && hasRange(l) {
			losses = append(losses, l)
		}
	}
	slices.SortStableFunc(losses, func(a, b metadata.StoredLoss) int { return cmp.Compare(a.From, b.From) })
	return losses
}

func hasRange(l metadata.StoredLoss) bool {
	return l.From != metadata.UnknownOffset && l.To > l.From
}

// hasKnownSize holds only for damage between records that are left. If a log has lost its end, the range goes by a high watermark that
// may have been behind, so more offsets may be lost.
func hasKnownSize(l metadata.StoredLoss) bool {
	return hasRange(l) && (l.Cause == metadata.LossGap || l.Cause == metadata.LossCorruption)
}

// checkLosses refuses changes while nobody knows how many ids the lost records gave, until an operator has seen that. keeps I6
func checkLosses(img *metadata.Image, topic kmeta.UUID) error {
	for _, l := range img.Losses() {
		if l.TopicID == topic.String() && !hasKnownSize(l) && !l.Acknowledged {
			return errorf(codeStoreFailed, "The topic %s may have lost schemas, and a new schema could get one of their ids. "+
				"Restore the topic from a backup, or accept that with quire cluster losses --acknowledge", Topic)
		}
	}
	return nil
}

// passLosses reserves an id for each offset of the losses that begin at or before an offset. The caller holds s.mu. keeps I6
func (s *state) passLosses(offset int64, report func(Damage)) {
	for ; s.lossesPassed < len(s.losses) && int64(s.losses[s.lossesPassed].From) <= offset; s.lossesPassed++ {
		l := s.losses[s.lossesPassed]
		s.reserveIDs(int64(l.To - l.From))
		if !l.Acknowledged {
			problem := fmt.Sprintf("the records from there to offset %d may be lost: %s", l.To-1, l.Detail)
			s.noteDamage(Damage{Offset: int64(l.From), Problem: problem}, report)
		}
	}
}
