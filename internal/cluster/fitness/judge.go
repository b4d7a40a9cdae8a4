package fitness

import (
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
	// fading is how many times more slowly a comparison's symptom is forgotten than it was gathered. Packet loss and freezes come and go.
	fading = 4
	// comparedFor is how long such a symptom is kept, and how long the hiccups of others count.
	comparedFor = 20 * time.Second
	// slowLeaderWait is how long a broker only follows after its verdict, if it may keep up only because it leads nothing.
	slowLeaderWait = time.Minute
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
	harmsUntil time.Duration // a wait is remembered for the patience, because brokers only sample them
	warnedAt   time.Duration // since when it has justified a verdict, or 0
	deferredAt time.Duration // when that verdict has last waited for the broker's sole records, or 0
}

// A history belongs to a broker that was unfit within forgetAfter.
type history struct {
	unfit       bool
	relapses    int
	slowLeader  bool          // it may have been slow only because it led
	ended       time.Duration // that verdict
	lastSymptom time.Duration // the last lasting one during that verdict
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
		if forgotten || !j.runs(s.reporter) || !j.runs(s.subject) {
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
		for _, l := range b.current().Links {
			all = append(all, j.linkSymptoms(b, l)...)
		}
	}
	for _, s := range j.suspicions {
		if s.outcome == Slow && !s.keepsLag {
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
func (j *Judge) linkSymptoms(b Broker, l Link) (all []symptom) {
	peer := j.byID[l.Peer]
	// A follower without pings cannot report its unanswered fetches. But a long response can keep pings from arriving.
	stopped := peer.Silent && (l.Awaited || l.Wait >= j.lateAfter()) && peer.Links.to(b.ID).State < Storing
	if l.State == Unreached || (stopped && !b.KeepsLag) {
		all = append(all, symptom{metadata.UnfitLink, b.ID, l.Peer})
	}
	if l.State == Silent && !peer.KeepsLag { // the follower is the subject, because the leader may serve others
		all = append(all, symptom{metadata.UnfitLink, l.Peer, b.ID})
	}
	if len(all) > 0 && j.slowLink(b.ID, l.Peer) {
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
	if j.harms(s) {
		seen.harmsUntil = j.now + j.patience
	}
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

func (j *Judge) runs(id int32) bool {
	_, runs := j.byID[id]
	return runs
}

func (j *Judge) report(id int32) Report { return j.byID[id].current() }

func (j *Judge) link(from, to int32) Link { return j.report(from).Links.to(to) }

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
		awaited := j.report(s.subject).AwaitsDisk || slices.ContainsFunc(j.brokers, func(b Broker) bool { return j.awaits(b.ID, s.subject) })
		return awaited && (j.report(s.subject).DiskHangs || !j.loadSlowsDisk(s.subject))
	case metadata.UnfitLink: // a silent broker cannot say what it waits for
		cutOff := j.symptoms[symptom{silence, s.subject, s.subject}] != nil
		return cutOff || j.awaits(s.reporter, s.subject) || j.awaits(s.subject, s.reporter)
	}
	return true
}

func (j *Judge) unfit(id int32) bool { return j.histories[id] != nil && j.histories[id].unfit }

func (j *Judge) updateHistories() {
	for _, b := range j.brokers {
		slow := b.Verdict.Cause == metadata.UnfitFetches
		switch h := j.histories[b.ID]; {
		case b.unfit() == j.unfit(b.ID):
		case h == nil:
			j.histories[b.ID] = &history{unfit: true, slowLeader: slow, lastSymptom: j.now}
		case b.unfit():
			*h = history{unfit: true, relapses: min(h.relapses+1, relapsesMax), slowLeader: slow, lastSymptom: j.now}
		default:
			h.unfit, h.ended = false, j.now
		}
	}
	for id, h := range j.histories {
		if h.unfit && (j.hasSymptom(id, j.lasting) || j.outcomeOf(id) == Slow) {
			h.lastSymptom = j.now
		}
		slowFollower := func(s suspicion) bool { return s.suspect == id && s.follows && s.outcome == Slow }
		if h.relapses == 0 && slices.ContainsFunc(j.suspicions, slowFollower) { // so its probation shows whether it is repaired
			h.slowLeader = false
		}
		if j.now-max(h.lastSymptom, h.ended) > forgetAfter {
			delete(j.histories, id)
		}
	}
}

// reportedFor returns the current symptoms that are at least that old, apart from silence.
func (j *Judge) reportedFor(age time.Duration) (all []symptom) {
	for _, s := range j.recent {
		if seen := j.symptoms[s]; s.cause != silence && seen.last == j.now && (seen.lasted >= age || s.cause == metadata.UnfitPause) {
			all = append(all, s)
		}
	}
	return all
}

func (j *Judge) hasSymptom(id int32, among []symptom) bool {
	return slices.ContainsFunc(among, func(s symptom) bool { return s.involves(id) && !j.betweenUnfit(s) })
}

// betweenUnfit reports whether a symptom is a broken link between two unfit brokers. It does not show that either of them would hold up
// the fit ones. keeps I8
func (j *Judge) betweenUnfit(s symptom) bool {
	return s.reporter != s.subject && !s.compared() && j.unfit(s.reporter) && j.unfit(s.subject)
}

// explained reports whether a symptom involves a broker that is unfit already.
func (j *Judge) explained(s symptom) bool { return j.unfit(s.reporter) || j.unfit(s.subject) }

// accuse finds the verdicts that can begin. keeps I1, I2, I5, I6, I7
func (j *Judge) accuse() {
	harmful := slices.DeleteFunc(j.reportedFor(j.patience-j.Notice()), func(s symptom) bool {
		return j.explained(s) || j.symptoms[s].harmsUntil < j.now
	})
	var blamed []int32
	j.accused, j.blocked = nil, false
	if len(harmful) > 0 {
		blamed = culprits(slices.DeleteFunc(slices.Clone(j.recent), j.explained), j.slowFor())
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

// slowFor sums up for how long the comparisons have found each broker slow.
func (j *Judge) slowFor() map[int32]time.Duration {
	sums := map[int32]time.Duration{}
	for s, seen := range j.symptoms {
		if s.compared() {
			sums[s.subject] += seen.lasted
		}
	}
	return sums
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
	seen := j.symptoms[symptom{metadata.UnfitDisk, id, id}]
	return seen != nil && seen.harmsUntil >= j.now
}

// Recovered returns the brokers whose verdict has ended lately, and that have had time to show a relapse as followers.
func (j *Judge) Recovered() (ids []int32) {
	for id, h := range j.histories {
		wait := 2 * j.patience
		if h.slowLeader {
			wait = slowLeaderWait
		}
		if !h.unfit && j.now-h.ended >= wait && !j.hasSymptom(id, j.reportedFor(0)) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Next returns the verdict that is due, if any. local is the broker that shares the voter's disk, or -1. If that disk is slow too, its
// verdict comes first, because storing another one would wait for it.
func (j *Judge) Next(local int32) (_ Verdict, due bool) {
	localFirst := j.report(local).SlowDisk && j.DiskHarms(local) && !j.unfit(local)
	for _, id := range j.accused {
		if id == local || !localFirst {
			return Verdict{id, j.diagnosis(id)}, true
		}
	}
	for _, b := range j.brokers {
		if b.unfit() && j.mayReturn(b) {
			return Verdict{Broker: b.ID}, true
		}
	}
	return j.nextScope()
}

// nextScope widens the scope of a verdict for a lasting symptom, and narrows it once a symptom is forgotten.
func (j *Judge) nextScope() (_ Verdict, due bool) {
	for _, b := range j.brokers {
		if !b.unfit() {
			continue
		}
		v := j.withFitPeer(Verdict{b.ID, b.Verdict})
		widest, narrowest := j.scopeOf(v, j.recent), j.scopeOf(v, j.lasting)
		v.Scope = min(max(v.Scope, widest), narrowest)
		if v.Peer != b.Verdict.Peer && b.Verdict.Scope != metadata.HoldsUpAll { // like a new verdict, so that its leaderships move
			v.Scope = metadata.HoldsUpAll
		}
		if v.Scope != b.Verdict.Scope {
			return v, true
		}
	}
	return Verdict{}, false
}

// withFitPeer replaces a peer that is unfit itself by a fit one with which the broker has a lasting symptom, if there is one. keeps I8
func (j *Judge) withFitPeer(v Verdict) Verdict {
	if v.Peer == v.Broker || !j.unfit(v.Peer) {
		return v
	}
	for _, s := range j.lasting {
		if peer := s.unfitness(v.Broker).Peer; s.involves(v.Broker) && !j.unfit(peer) {
			v.Peer = peer
			break
		}
	}
	return v
}

// scopeOf returns the scope that the symptoms justify.
func (j *Judge) scopeOf(v Verdict, symptoms []symptom) metadata.UnfitScope {
	scope := metadata.HoldsUpNone
	for _, s := range symptoms {
		switch {
		case !s.involves(v.Broker):
		case v.Peer != v.Broker && s.involves(v.Peer):
			scope = metadata.HoldsUpPeer
		case j.betweenUnfit(s):
		default:
			return metadata.HoldsUpAll
		}
	}
	return scope
}

// mayReturn reports whether the verdict on a broker ends. If others do harm and can get no verdict, they may be the cause of its broken
// links, and the cluster may need it in their place. keeps I3
func (j *Judge) mayReturn(b Broker) bool {
	if b.Silent || b.Paused || b.SlowDisk || b.WrongClock {
		return false
	}
	h := j.histories[b.ID]
	served := h == nil || j.now-h.lastSymptom >= probation<<h.relapses
	return j.blocked || (served && !j.hasSymptom(b.ID, j.reportedFor(0)))
}

// diagnosis describes the first current symptom that involves a broker, and no unfit one. A slow link also fails a check now and then,
// so the symptoms that have lasted come first.
func (j *Judge) diagnosis(id int32) metadata.Unfitness {
	for _, s := range slices.Concat(j.reportedFor(j.patience/2), j.reportedFor(0)) {
		if s.involves(id) && !j.explained(s) {
			return s.unfitness(id)
		}
	}
	return metadata.Unfitness{}
}
