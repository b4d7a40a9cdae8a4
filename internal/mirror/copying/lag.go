package copying

import (
	"cmp"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/mirror"
)

// A lag says how far a partition is behind. Its time comes from the mirror's clock, because producers choose the timestamps of records.
type lag struct {
	end                    int64 // of the copy
	sourceStart, sourceEnd int64
	known                  bool      // the source has answered
	complete               time.Time // the copy has all that the source had then
	goal                   int64     // the source's end at goalTime
	goalTime               time.Time
}

// noteSource takes the offsets from a response, which may be as old as its request. mu is held, as for all functions of this file.
func (p *partition) noteSource(start, end int64, asked time.Time) {
	p.updateLag()
	p.sourceStart, p.sourceEnd, p.known = start, end, true
	if p.goalTime.IsZero() {
		p.goal, p.goalTime = end, asked
	}
}

func (p *partition) updateLag() {
	if !p.goalTime.IsZero() && p.end >= p.goal {
		p.completeAt(p.goalTime)
		p.goalTime = time.Time{}
	}
	if p.live() && p.end >= p.sourceEnd {
		p.completeAt(p.stream.fetcher.seen)
	}
}

func (l *lag) completeAt(t time.Time) {
	if t.After(l.complete) {
		l.complete = t
	}
}

// complete returns the last time of which the copy has all records.
func (t *topic) complete() time.Time {
	if len(t.partitions) == 0 {
		return time.UnixMilli(cmp.Or(t.stored.Complete, t.Mirror.Created))
	}
	return slices.MinFunc(t.partitions, func(a, b *partition) int { return a.complete.Compare(b.complete) }).complete
}

// progress describes a topic for the heartbeat.
func (t *topic) progress(run string) mirror.Progress {
	r := mirror.Progress{Run: run, Transactions: t.stored.Transactions}
	var behind int64
	known, begun := len(t.partitions) > 0, true
	for _, p := range t.partitions {
		p.updateLag()
		r.Ends += p.end
		behind += max(p.sourceEnd-max(p.end, p.sourceStart), 0)
		waiting := p.waiting()
		known = known && p.known && waiting == "" && !p.stopped()
		begun = begun && p.known && p.end >= p.sourceStart
		r.Waiting = cmp.Or(r.Waiting, waiting)
	}
	if known {
		r.Lag = &behind
	}
	if begun {
		t.stored.Begun = len(t.partitions)
	}
	r.Begun = t.stored.Begun
	if complete := t.complete(); behind > 0 || !known || time.Since(complete) > mirror.HeartbeatInterval {
		r.Complete = complete.UnixMilli()
	}
	return r
}

// waiting says why a partition is not being copied, once that has lasted longer than an election.
func (p *partition) waiting() string {
	switch {
	case p.stopped():
	case p.failure != nil && time.Since(p.failedSince) > reportAfter:
		return p.failure.Error()
	case p.live() && !p.stream.fetcher.asking.IsZero() && time.Since(p.stream.fetcher.asking) > mirror.QuickTimeout:
		return "the source: " + p.stream.from.Leader + " is slow to answer"
	}
	return ""
}
