package fitness

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

const (
	// fading is how many times more slowly a comparison's symptom is forgotten than it was gathered. Packet loss and freezes come and go.
	fading = 4
	// comparedFor is how long such a symptom is kept, and how long the hiccups of others count.
	comparedFor = 20 * time.Second
)

// A Broker is one that is neither fenced nor shutting down.
type Broker struct {
	ID      int32
	Verdict metadata.Unfitness // zero if it is fit
	// Silent means that its pings are missing. Its Report is outdated then.
	Silent bool
	// Paused means that it has just returned from a silence for which it was fenced. That symptom has lasted already.
	Paused bool
	Report
}

func (b Broker) unfit() bool { return b.Verdict.Cause != metadata.Fit }

// current returns the broker's report, unless that is outdated.
func (b Broker) current() Report {
	if b.Silent {
		return Report{}
	}
	return b.Report
}

// A Verdict changes a broker from fit to unfit, or back, or changes the scope of its unfitness.
type Verdict struct {
	Broker int32
	metadata.Unfitness
}

// A span is a symptom's latest series of reports.
type span struct {
	last       time.Duration
	lasted     time.Duration // at most the patience; a gap resets it, or lets it fade
	warnedAt   time.Duration // since when it has justified a verdict, or 0
	deferredAt time.Duration // when that verdict has last waited for the broker's sole records, or 0
}

// A Judge is not safe for concurrent use.
type Judge struct {
	patience  time.Duration
	now       time.Duration
	brokers   []Broker
	byID      map[int32]Broker
	symptoms  map[symptom]*span // those reported within the patience, or within comparedFor
	histories map[int32]*history
	measured  measurements
	delays    map[int32]*delay

	// Observe derives these.
	suspicions []suspicion
	recent     []symptom // those reported within the patience, in the order of their causes
	lasting    []symptom // those of them that are current, and have lasted for the patience
	accused    []int32   // the brokers whose verdict can begin
	blocked    bool      // there is harm, but I2 forbids a verdict
}

// NewJudge returns a judge for whom a symptom is lasting once it has been reported for patience.
func NewJudge(patience time.Duration) *Judge {
	return &Judge{
		patience: patience, symptoms: map[symptom]*span{}, histories: map[int32]*history{}, delays: map[int32]*delay{},
		measured: measurements{fetches: map[pair]peaks{}},
	}
}

// Notice is how long a broker is Warned before its verdict.
func (j *Judge) Notice() time.Duration { return j.patience / 5 }

// Observe advances the judge's clock, and takes the current reports.
func (j *Judge) Observe(step time.Duration, brokers []Broker) {
	j.now, j.brokers, j.byID = j.now+step, brokers, map[int32]Broker{}
	for _, b := range brokers {
		j.byID[b.ID] = b
	}
	j.measured.add(brokers, j.now)
	j.suspicions = j.compareAll()
	for _, s := range j.currentSymptoms() {
		j.note(s, step)
	}
	j.recent = nil
	for s, seen := range j.symptoms {
		if seen.last < j.now {
			seen.lasted = max(seen.lasted-step/fading, 0)
		}
		forgotten := j.now-seen.last > j.patience && (!s.compared() || j.now-seen.last > comparedFor)
		_, reporterRuns := j.byID[s.reporter]
		_, subjectRuns := j.byID[s.subject]
		if forgotten || !reporterRuns || !subjectRuns {
			delete(j.symptoms, s)
		} else if j.now-seen.last <= j.patience {
			j.recent = append(j.recent, s)
		}
	}
	slices.SortFunc(j.recent, compareSymptoms)
	j.lasting = j.reportedFor(j.patience)
	j.noteDelays(step)
	j.updateHistories()
	j.accuse()
}

func (j *Judge) currentSymptoms() (all []symptom) {
	for _, b := range j.brokers {
		all = append(all, b.symptoms()...)
		for _, peer := range j.brokers {
			all = append(all, j.linkSymptoms(b, peer)...)
		}
	}
	for _, s := range j.suspicions {
		if s.outcome == Slow && !j.byID[s.leader].KeepsLag {
			all = append(all, symptom{metadata.UnfitFetches, s.witness, s.suspect})
		}
	}
	for s, seen := range j.symptoms {
		if seen.deferredAt > 0 && j.now-seen.deferredAt <= j.Notice() { // the warning holds writes back, which can hide the symptom
			all = append(all, s)
		}
	}
	return all
}

// linkSymptoms returns the signs that a link is dead.
func (j *Judge) linkSymptoms(b, peer Broker) (all []symptom) {
	l := b.current().Links[peer.ID]
	// A follower without pings cannot report its unanswered fetches. But a long response can keep pings from arriving.
	stopped := peer.Silent && (l.Awaited || l.Wait >= j.lateAfter()) && peer.Links[b.ID].State < Storing
	if l.State == Unreached || (stopped && !b.KeepsLag) {
		all = append(all, symptom{metadata.UnfitLink, b.ID, peer.ID})
	}
	if l.State == Silent && !peer.KeepsLag { // the follower is the subject, because the leader may serve others
		all = append(all, symptom{metadata.UnfitLink, peer.ID, b.ID})
	}
	if len(all) > 0 && j.slowLink(b.ID, peer.ID) {
		return nil
	}
	return all
}

func (j *Judge) note(s symptom, step time.Duration) {
	seen := j.symptoms[s]
	switch {
	case seen == nil || (seen.last < j.now-step && !j.addsUp(s)):
		seen = &span{}
		j.symptoms[s] = seen
	case seen.last < j.now:
		seen.lasted = min(seen.lasted+step, j.patience)
	}
	seen.last = j.now
}

// addsUp reports whether a symptom continues after a gap. Hiccups that other brokers have too single nobody out, unless a verdict
// explains theirs. keeps I4
func (j *Judge) addsUp(s symptom) bool {
	if !s.compared() {
		return false
	}
	peers := slices.DeleteFunc(j.peersOf(s.reporter, j.now-comparedFor), func(p peer) bool {
		return p.id == s.subject || j.histories[p.id] != nil || j.histories[s.reporter] != nil
	})
	return len(peers) == 0 || median(peers) < j.lateAfter()
}

func (j *Judge) report(id int32) Report { return j.byID[id].current() }

func (j *Judge) link(from, to int32) Link { return j.report(from).Links[to] }

// slowLink reports whether the link between two brokers is slow, and so not dead. Only a comparison can blame one of them for that.
func (j *Judge) slowLink(a, b int32) bool {
	return j.link(a, b).State == Receiving || j.link(b, a).State == Receiving
}

func (j *Judge) awaits(waiter, id int32) bool {
	return j.link(waiter, id).Awaited && !j.slowLink(waiter, id) && j.link(id, waiter).State != Storing
}

// harms reports whether something waits because of a symptom. Refused writes, late followers and a fencing are harm in themselves.
func (j *Judge) harms(s symptom) bool {
	switch s.cause {
	case metadata.UnfitDisk:
		own := j.report(s.subject)
		awaited := own.AwaitsDisk || slices.ContainsFunc(j.brokers, func(b Broker) bool { return j.awaits(b.ID, s.subject) })
		return awaited && (own.DiskHangs || !j.loadSlowsDisk(s.subject))
	case metadata.UnfitLink: // a silent broker cannot say what it waits for
		cutOff := j.symptoms[symptom{silence, s.subject, s.subject}] != nil
		return cutOff || j.awaits(s.reporter, s.subject) || j.awaits(s.subject, s.reporter)
	}
	return true
}

func (j *Judge) unfit(id int32) bool { return j.byID[id].unfit() }

// reportedFor returns the current symptoms that are at least that old, apart from silence.
func (j *Judge) reportedFor(age time.Duration) (all []symptom) {
	for _, s := range j.recent {
		if seen := j.symptoms[s]; s.cause != silence && seen.last == j.now && (seen.lasted >= age || s.cause == metadata.UnfitPause) {
			all = append(all, s)
		}
	}
	return all
}

// explained reports whether a symptom involves a broker that is unfit already.
func (j *Judge) explained(s symptom) bool { return j.unfit(s.reporter) || j.unfit(s.subject) }

// accuse finds the verdicts that can begin. keeps I1, I2, I5, I6, I7
func (j *Judge) accuse() {
	harmful := slices.DeleteFunc(j.reportedFor(j.patience-j.Notice()), func(s symptom) bool {
		return j.explained(s) || !j.harms(s)
	})
	var blamed []int32
	j.accused, j.blocked = nil, false
	if len(harmful) > 0 {
		blamed = culprits(slices.DeleteFunc(slices.Clone(j.recent), j.explained))
		harmful = slices.DeleteFunc(harmful, func(s symptom) bool { return !slices.ContainsFunc(blamed, s.mayBlame) })
		fit := len(slices.DeleteFunc(slices.Clone(j.brokers), Broker.unfit))
		j.blocked = 2*(fit-len(blamed)) < len(j.brokers)
	}
	for s, seen := range j.symptoms {
		if j.blocked || !slices.Contains(harmful, s) {
			seen.warnedAt = 0
		} else if seen.warnedAt == 0 {
			seen.warnedAt = j.now
		}
	}
	for _, s := range harmful {
		leadsNothing := s.cause == metadata.UnfitPause
		switch id := blamed[slices.IndexFunc(blamed, s.mayBlame)]; {
		case j.blocked, !leadsNothing && j.now-j.symptoms[s].warnedAt < j.Notice():
		case s.compared() && j.byID[id].SoleRecords: // it is slow, but its followers will get them
			j.symptoms[s].deferredAt = j.now
		default:
			j.accused = append(j.accused, id)
		}
	}
}

// Warned reports whether a verdict is about to begin on a broker, or on the other end of one of its links. A warning expires, because
// the active controller may see things differently.
func (j *Judge) Warned(id int32) bool {
	for s, seen := range j.symptoms {
		if s.mayBlame(id) && seen.warnedAt > 0 && j.now-max(seen.warnedAt, seen.deferredAt) < j.patience {
			return true
		}
	}
	return false
}

// Severed reports whether each of two brokers says that it does not reach the other.
func (j *Judge) Severed(a, b int32) bool {
	return j.link(a, b).State == Unreached && j.link(b, a).State == Unreached
}

// DiskHarms reports whether a broker's disk is slow, and something waits for it.
func (j *Judge) DiskHarms(id int32) bool {
	return j.report(id).SlowDisk && j.harms(symptom{metadata.UnfitDisk, id, id})
}

// Next returns the verdict that is due, if any.
func (j *Judge) Next() (_ Verdict, due bool) {
	if len(j.accused) > 0 {
		return j.diagnosis(j.accused[0]), true
	}
	for _, b := range j.brokers {
		if next := j.review(b); next != b.Verdict {
			return Verdict{b.ID, next}, true
		}
	}
	return Verdict{}, false
}

// diagnosis names the first cause that has lasted for a while. A slow disk also makes fetches slow, and is the better explanation.
func (j *Judge) diagnosis(id int32) Verdict {
	symptoms := j.reportedFor(j.patience / 2)
	first := slices.IndexFunc(symptoms, func(s symptom) bool { return s.involves(id) && !j.explained(s) })
	return Verdict{id, symptoms[first].unfitness(id)}
}
