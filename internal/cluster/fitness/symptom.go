package fitness

import (
	"cmp"
	"slices"

	"github.com/quire-log/quire/internal/metadata"
)

// A symptom of a broker's own has that broker as its reporter and its subject.
type symptom struct {
	cause             metadata.UnfitCause
	reporter, subject int32
}

// silence is the cause of a symptom that justifies no verdict, because records are committed without pings. It still shows which end of a
// broken link is worse off.
const silence metadata.UnfitCause = -1

func (s symptom) involves(id int32) bool { return s.reporter == id || s.subject == id }

// compared reports whether a symptom comes from a comparison, which has found its subject slow.
func (s symptom) compared() bool { return s.cause == metadata.UnfitFetches }

// mayBlame reports whether a symptom justifies a verdict on a broker. keeps I4
func (s symptom) mayBlame(id int32) bool {
	return s.subject == id || (s.reporter == id && !s.compared())
}

// unfitness describes the symptom as the fault of a broker that it involves.
func (s symptom) unfitness(id int32) metadata.Unfitness {
	if id == s.subject {
		return metadata.Unfitness{Cause: s.cause, Peer: s.reporter}
	}
	return metadata.Unfitness{Cause: s.cause, Peer: s.subject}
}

func compareSymptoms(a, b symptom) int {
	return cmp.Or(cmp.Compare(a.cause, b.cause), cmp.Compare(b.subject, a.subject), cmp.Compare(b.reporter, a.reporter))
}

// symptoms returns those of the broker's own.
func (b Broker) symptoms() (all []symptom) {
	if b.Paused {
		all = append(all, symptom{metadata.UnfitPause, b.ID, b.ID})
	}
	if b.Silent {
		return append(all, symptom{silence, b.ID, b.ID})
	}
	if b.SlowDisk {
		all = append(all, symptom{metadata.UnfitDisk, b.ID, b.ID})
	}
	if b.WrongClock {
		all = append(all, symptom{metadata.UnfitClock, b.ID, b.ID})
	}
	return all
}

// culprits returns a small set of brokers that explains all symptoms: those with one of their own, and then the ones with the most
// broken links. Among equals, it prefers the subject of a symptom to its reporter.
func culprits(symptoms []symptom) (ids []int32) {
	for len(symptoms) > 0 {
		peers := map[int32][]int32{}
		var subjects, reporters, sick []int32
		for _, s := range symptoms {
			subjects, reporters = append(subjects, s.subject), append(reporters, s.reporter)
			if s.subject == s.reporter {
				sick = append(sick, s.subject)
			} else if !slices.Contains(peers[s.subject], s.reporter) {
				peers[s.subject] = append(peers[s.subject], s.reporter)
				peers[s.reporter] = append(peers[s.reporter], s.subject)
			}
		}
		if len(sick) == 0 {
			sick = slices.Concat(subjects, reporters)
		}
		worst := slices.MaxFunc(sick, func(a, b int32) int { return len(peers[a]) - len(peers[b]) })
		ids = append(ids, worst)
		symptoms = slices.DeleteFunc(symptoms, func(s symptom) bool { return s.involves(worst) })
	}
	return ids
}
