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
		if l.Topic == Topic && l.TopicID == topic.String() && l.From != metadata.UnknownOffset && l.To > l.From {
			losses = append(losses, l)
		}
	}
	slices.SortStableFunc(losses, func(a, b metadata.StoredLoss) int { return cmp.Compare(a.From, b.From) })
	return losses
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
