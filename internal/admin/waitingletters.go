package admin

import (
	"cmp"
	"net/url"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/redrive"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/storage"
)

// WaitingLetters counts the dead letters of a share group that no redrive has sent back or given up.
type WaitingLetters struct {
	Count int64 `json:"count"`
	// Exact is false if Count includes offsets that were not read, which may be the dead letters of other groups.
	Exact bool `json:"exact"`
}

func (w *WaitingLetters) add(other WaitingLetters) {
	w.Count, w.Exact = w.Count+other.Count, w.Exact && other.Exact
}

// CountsLettersOf reports whether this broker is the one that can count a share group's dead letters: it has the progress of its redrives.
func (lm *LagMeter) CountsLettersOf(img *metadata.Image, shareGroup string) bool {
	t := img.Topic(coordinator.OffsetsTopic)
	return t != nil && t.Partitions[coordinator.PartitionFor(t, deadletter.ProgressGroup(shareGroup))].Leader == lm.id
}

// waitingFindings reports the groups whose dead letters this broker counts. A leader that lets one query time out would do so for
// the others, so it then gives up. That leader has a finding of its own.
func (lm *LagMeter) waitingFindings(img *metadata.Image) (all []Finding) {
	for _, name := range deadletter.Groups(img) {
		if !lm.CountsLettersOf(img, name) {
			continue
		}
		began := time.Now()
		w, known := lm.WaitingLetters(img, name)
		all = append(all, findings.WaitingLetters(img, name, w.Count, w.Exact)...)
		if !known && time.Since(began) >= answerTimeout/2 {
			break
		}
	}
	return all
}

// WaitingLetters counts for a group that CountsLettersOf accepts. If known is false, the count lacks some partitions.
func (lm *LagMeter) WaitingLetters(img *metadata.Image, shareGroup string) (w WaitingLetters, known bool) {
	w.Exact = true
	topic := img.Topic(deadletter.Topic(img, shareGroup))
	if topic == nil || !deadletter.Enabled(img, shareGroup) {
		return w, true
	}
	progress, known := lm.redriveProgress(shareGroup, topic)
	if !known {
		return w, false
	}
	byLeader := map[int32][]Place{}
	for n, p := range topic.Partitions {
		committed := progress[int32(n)]
		bounds, err := redrive.OpenOffsets(max(committed.Offset, 0), *cmp.Or(committed.Metadata, new("")))
		known = known && err == nil // a redrive reports the damage
		for _, offset := range bounds {
			byLeader[p.Leader] = append(byLeader[p.Leader], Place{topic, int32(n), offset})
		}
	}
	own := func(bounds []Place) lettersAnswer { return lm.ownLetters(shareGroup, bounds) }
	answers := askAbout(lm, url.Values{"about": {aboutLetters}, "of": {shareGroup}}, byLeader, own)
	for leader := range byLeader {
		if got := answers[leader].Letters; got != nil {
			w.add(*got)
		} else {
			known = false
		}
	}
	return w, known
}

type progressByPartition = map[int32]kmsg.OffsetFetchResponseGroupTopicPartition

func (lm *LagMeter) redriveProgress(shareGroup string, topic *metadata.Topic) (_ progressByPartition, known bool) {
	progress, err := UnlessDiskHangs(lm.diskWait, func() progressByPartition {
		groups, complete := lm.groups.CommittedOffsets([]group.Summary{{Name: deadletter.ProgressGroup(shareGroup)}})
		if !complete {
			return nil
		}
		found := progressByPartition{}
		for _, t := range groups[0].Topics {
			for _, p := range t.Partitions {
				if t.Topic == topic.Name {
					found[p.Partition] = p
				}
			}
		}
		return found
	})
	return progress, err == nil && progress != nil
}

// A lettersAnswer is empty if the broker does not lead all the partitions.
type lettersAnswer struct {
	Letters *WaitingLetters `json:"letters"`
}

// ownLetters counts a group's dead letters on this broker. Each pair of bounds is the start and the end of a stretch of offsets.
func (lm *LagMeter) ownLetters(shareGroup string, bounds []Place) lettersAnswer {
	answer, err := UnlessDiskHangs(lm.diskWait, func() lettersAnswer {
		total, budget := WaitingLetters{Exact: true}, int64(letterBytesMax)
		for pair := range slices.Chunk(bounds, 2) {
			p := pair[0]
			if p.Topic == nil || len(pair) < 2 {
				return lettersAnswer{}
			}
			r := lm.replicas.Partition(p.Topic.Name, p.Partition)
			if r == nil || r.TopicID() != p.Topic.ID {
				return lettersAnswer{}
			}
			log := r.Log()
			b, err := r.Bounds()
			if err != nil || log == nil {
				return lettersAnswer{}
			}
			from, end := max(storage.Offset(p.Offset), b.Start), min(storage.Offset(pair[1].Offset), b.HighWatermark)
			total.add(lm.letters.count(log, letterStretch{shareGroup, p.partition(), from}, end, &budget))
		}
		return lettersAnswer{&total}
	})
	if err != nil {
		return lettersAnswer{}
	}
	return answer
}
