package fitness

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// This file narrows and ends verdicts.

const (
	// probation is how long a broker stays unfit after its last lasting symptom. Each relapse doubles it, up to relapsesMax times.
	probation   = 10 * time.Second
	relapsesMax = 5
	// forgetAfter is how long a broker must be fit for its next verdict to count as its first.
	forgetAfter = 10 * time.Minute
	// slowLeaderWait is how long a broker only follows if it was slow again, because it may keep up only while it leads nothing.
	slowLeaderWait = time.Minute
)

// A history belongs to a broker that was unfit within forgetAfter.
type history struct {
	unfit       bool
	relapses    int
	slowAgain   bool          // the last relapse was one of slowness
	ended       time.Duration // that verdict
	lastSymptom time.Duration // the last lasting one during that verdict
}

func (j *Judge) updateHistories() {
	for _, b := range j.brokers {
		switch h := j.histories[b.ID]; {
		case h == nil && b.unfit():
			j.histories[b.ID] = &history{unfit: true, lastSymptom: j.now}
		case h == nil || h.unfit == b.unfit():
		case b.unfit():
			*h = history{unfit: true, relapses: min(h.relapses+1, relapsesMax), lastSymptom: j.now}
			h.slowAgain = b.Verdict.Cause == metadata.UnfitFetches
		default:
			h.unfit, h.ended = false, j.now
		}
	}
	for id, h := range j.histories {
		if h.unfit && (j.hasSymptom(id, j.lasting) || j.outcomeOf(id) == Slow) {
			h.lastSymptom = j.now
		}
		if j.now-max(h.lastSymptom, h.ended) > forgetAfter {
			delete(j.histories, id)
		}
	}
}

func (j *Judge) hasSymptom(id int32, among []symptom) bool {
	return slices.ContainsFunc(among, func(s symptom) bool { return s.involves(id) && !j.betweenUnfit(s) })
}

// betweenUnfit reports whether a symptom is a broken link between two unfit brokers. It does not show that either of them would hold up
// the fit ones. keeps I8
func (j *Judge) betweenUnfit(s symptom) bool {
	return s.reporter != s.subject && !s.compared() && j.unfit(s.reporter) && j.unfit(s.subject)
}

// review returns what becomes of the verdict on a broker. A lasting symptom widens its scope, and a forgotten one narrows it.
func (j *Judge) review(b Broker) metadata.Unfitness {
	if !b.unfit() || j.mayReturn(b) {
		return metadata.Unfitness{}
	}
	next := b.Verdict
	next.Scope = min(max(next.Scope, j.scopeOf(b, j.recent)), j.scopeOf(b, j.lasting))
	return next
}

// scopeOf returns the scope that the symptoms justify.
func (j *Judge) scopeOf(b Broker, symptoms []symptom) metadata.UnfitScope {
	scope := metadata.HoldsUpNone
	for _, s := range symptoms {
		switch {
		case !s.involves(b.ID):
		case b.Verdict.Peer != b.ID && s.involves(b.Verdict.Peer):
			scope = metadata.HoldsUpPeer
		case !j.betweenUnfit(s):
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

// Recovered returns the brokers whose verdict has ended lately, and that have had time to show a relapse as followers.
func (j *Judge) Recovered() (ids []int32) {
	for id, h := range j.histories {
		wait := 2 * j.patience
		if h.slowAgain {
			wait = slowLeaderWait
		}
		if !h.unfit && j.now-h.ended >= wait && !j.hasSymptom(id, j.reportedFor(0)) {
			ids = append(ids, id)
		}
	}
	return ids
}
