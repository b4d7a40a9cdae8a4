package fitness

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// probation is how long a broker stays unfit after its last lasting symptom. Each relapse doubles it, up to relapsesMax times.
	probation   = 10 * time.Second
	relapsesMax = 5
	// forgetAfter is how long a broker must be fit for its next verdict to count as its first.
	forgetAfter = 10 * time.Minute
)

// A Report is what a broker says of itself and its peers.
type Report struct {
	SlowDisk, WrongClock bool
	// Unreached are the brokers whose inter-broker listener does not answer it.
	Unreached []int32
	// Awaited are the followers that its records wait for, and that do not fetch.
	Awaited []int32
}

// A Broker is one that is neither fenced nor shutting down.
type Broker struct {
	ID      int32
	Verdict metadata.Unfitness // zero if it is fit
	// Silent means that its pings are missing. It has no Report then.
	Silent bool
	// Paused means that it has just returned from a silence for which it was fenced. That symptom has lasted already.
	Paused bool
	Report
}

func (b Broker) unfit() bool { return b.Verdict.Cause != metadata.Fit }

// A Verdict changes a broker from fit to unfit, or back, or changes the scope of its unfitness.
type Verdict struct {
	Broker int32
	metadata.Unfitness
}

// A symptom of a broker's own has that broker as its reporter and its subject.
type symptom struct {
	cause             metadata.UnfitCause
	reporter, subject int32
}

// silence is the cause of a symptom that justifies no verdict, because records are committed without pings. It still shows which end of a
// broken link is worse off.
const silence metadata.UnfitCause = -1

func (s symptom) involves(id int32) bool { return s.reporter == id || s.subject == id }

// A span is the first and the last time of a symptom's latest unbroken series of reports.
type span struct{ first, last time.Duration }

// A history belongs to a broker that was unfit within forgetAfter.
type history struct {
	unfit    bool
	relapses int
	since    time.Duration // its last lasting symptom, or the end of its verdict
}

// A Judge is not safe for concurrent use.
type Judge struct {
	patience  time.Duration
	now       time.Duration
	brokers   []Broker
	symptoms  map[symptom]span // those reported within the patience
	histories map[int32]*history
}

// NewJudge returns a judge for whom a symptom is lasting once it has been reported for patience.
func NewJudge(patience time.Duration) *Judge {
	return &Judge{patience: patience, symptoms: map[symptom]span{}, histories: map[int32]*history{}}
}

// Observe advances the judge's clock, and takes the current reports.
func (j *Judge) Observe(step time.Duration, brokers []Broker) {
	before := j.now
	j.now, j.brokers = j.now+step, brokers
	for _, b := range brokers {
		for _, s := range b.symptoms() {
			seen, known := j.symptoms[s]
			if !known || seen.last < before {
				seen.first = j.now
			}
			j.symptoms[s] = span{seen.first, j.now}
		}
	}
	maps.DeleteFunc(j.symptoms, func(s symptom, seen span) bool {
		return j.now-seen.last > j.patience || !j.runs(s.reporter) || !j.runs(s.subject)
	})
	j.updateHistories()
}

func (b Broker) symptoms() (all []symptom) {
	if b.Silent {
		return []symptom{{silence, b.ID, b.ID}}
	}
	if b.Paused {
		all = append(all, symptom{metadata.UnfitPause, b.ID, b.ID})
	}
	if b.SlowDisk {
		all = append(all, symptom{metadata.UnfitDisk, b.ID, b.ID})
	}
	if b.WrongClock {
		all = append(all, symptom{metadata.UnfitClock, b.ID, b.ID})
	}
	for _, id := range b.Unreached {
		all = append(all, symptom{metadata.UnfitLink, b.ID, id})
	}
	for _, id := range b.Awaited {
		all = append(all, symptom{metadata.UnfitFetches, b.ID, id})
	}
	return all
}

func (j *Judge) runs(id int32) bool {
	return slices.ContainsFunc(j.brokers, func(b Broker) bool { return b.ID == id })
}

func (j *Judge) unfit(id int32) bool { return j.histories[id] != nil && j.histories[id].unfit }

func (j *Judge) updateHistories() {
	for _, b := range j.brokers {
		switch h := j.histories[b.ID]; {
		case b.unfit() == j.unfit(b.ID):
		case h == nil:
			j.histories[b.ID] = &history{unfit: true, since: j.now}
		case b.unfit():
			*h = history{unfit: true, relapses: min(h.relapses+1, relapsesMax), since: j.now}
		default:
			h.unfit, h.since = false, j.now
		}
	}
	for id, h := range j.histories {
		if h.unfit && slices.ContainsFunc(j.reportedFor(j.patience), func(s symptom) bool { return s.involves(id) }) {
			h.since = j.now
		}
		if j.now-h.since > forgetAfter {
			delete(j.histories, id)
		}
	}
}

// reportedFor returns the current symptoms that are at least that old, apart from silence. They are in the order of their causes.
func (j *Judge) reportedFor(age time.Duration) (all []symptom) {
	for s, seen := range j.symptoms {
		if s.cause != silence && seen.last == j.now && (j.now-seen.first >= age || s.cause == metadata.UnfitPause) {
			all = append(all, s)
		}
	}
	slices.SortFunc(all, func(a, b symptom) int {
		return cmp.Or(cmp.Compare(a.cause, b.cause), cmp.Compare(b.subject, a.subject), cmp.Compare(b.reporter, a.reporter))
	})
	return all
}

// explained reports whether a symptom involves a broker that is unfit already.
func (j *Judge) explained(s symptom) bool { return j.unfit(s.reporter) || j.unfit(s.subject) }

// Next returns the verdict that is due, if any.
func (j *Judge) Next() (_ Verdict, due bool) {
	lasting := slices.DeleteFunc(j.reportedFor(j.patience), j.explained) // keeps I1
	for _, b := range j.brokers {
		if b.unfit() && j.mayReturn(b, len(lasting) > 0) {
			return Verdict{Broker: b.ID}, true
		}
	}
	var suspects []int32
	for _, s := range lasting {
		if !slices.Contains(suspects, s.subject) {
			suspects = append(suspects, s.subject)
		}
	}
	for _, s := range lasting {
		if !slices.Contains(suspects, s.reporter) {
			suspects = append(suspects, s.reporter)
		}
	}
	verdict, most := Verdict{}, (len(j.brokers)-1)/2 // keeps I2
	for _, id := range suspects {
		if healthy := j.healthyWithout(id); healthy > most {
			verdict, most, due = Verdict{id, j.diagnosis(id)}, healthy, true
		}
	}
	if !due {
		return j.nextScope()
	}
	return verdict, true
}

// nextScope widens the scope of a verdict for a lasting symptom, and narrows it once a symptom is forgotten.
func (j *Judge) nextScope() (_ Verdict, due bool) {
	for _, b := range j.brokers {
		if !b.unfit() {
			continue
		}
		v := Verdict{b.ID, b.Verdict}
		widest, narrowest := scopeOf(v, slices.Collect(maps.Keys(j.symptoms))), scopeOf(v, j.reportedFor(j.patience))
		if v.Scope = min(max(v.Scope, widest), narrowest); v.Scope != b.Verdict.Scope {
			return v, true
		}
	}
	return Verdict{}, false
}

func scopeOf(v Verdict, symptoms []symptom) metadata.UnfitScope {
	scope := metadata.HoldsUpNone
	for _, s := range symptoms {
		switch {
		case !s.involves(v.Broker):
		case v.Peer != v.Broker && s.involves(v.Peer):
			scope = metadata.HoldsUpPeer
		default:
			return metadata.HoldsUpAll
		}
	}
	return scope
}

// mayReturn reports whether the verdict on a broker ends. If others have a lasting symptom, they may be the cause of its broken links, and
// the cluster may need it in their place. keeps I3
func (j *Judge) mayReturn(b Broker, othersSuffer bool) bool {
	if b.Silent || b.Paused || b.SlowDisk || b.WrongClock {
		return false
	}
	h := j.histories[b.ID]
	served := h == nil || j.now-h.since >= probation<<h.relapses
	return othersSuffer || (served && j.diagnosis(b.ID).Cause == metadata.Fit)
}

// healthyWithout counts the other fit brokers whose symptoms all involve the suspect, or an unfit broker.
func (j *Judge) healthyWithout(suspect int32) (count int) {
	troubled := map[int32]bool{suspect: true}
	for s := range j.symptoms {
		if !s.involves(suspect) && !j.explained(s) {
			troubled[s.reporter], troubled[s.subject] = true, true
		}
	}
	for _, b := range j.brokers {
		if !b.unfit() && !troubled[b.ID] {
			count++
		}
	}
	return count
}

// diagnosis describes the first current symptom that involves a broker.
func (j *Judge) diagnosis(id int32) metadata.Unfitness {
	for _, s := range j.reportedFor(0) {
		switch id {
		case s.subject:
			return metadata.Unfitness{Cause: s.cause, Peer: s.reporter}
		case s.reporter:
			return metadata.Unfitness{Cause: s.cause, Peer: s.subject}
		}
	}
	return metadata.Unfitness{}
}
