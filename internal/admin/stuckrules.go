package admin

import (
	"math"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/wire/readings"
)

// A committed offset that stays does not show that a group is stuck: it may commit seldom, or never. The fetches of its member do.
// A healthy consumer keeps fetching, also at the end of the log, behind an open transaction and under a quota.
// One that is stuck keeps going back to one offset, or stops fetching the partition.

const (
	// stuckAfter is longer than the default commit interval of the common consumers and of Kafka Streams. It is also longer than
	// a fetch session leaves an idle partition unnoted.
	stuckAfter = time.Minute
	// rhythmMax bounds the patience that a group gets for committing seldom, since a pause between commits may have been a lull.
	rhythmMax = time.Hour
	// repeatsMin is how often a consumer must have gone back. Once may be a rebalance.
	repeatsMin = 2
	// firstGenerationMax is the highest generation or epoch of a group whose first member has not been replaced.
	firstGenerationMax = 2
)

// A verdict says that a holding is stuck, if the record at offset has waited for patience.
type verdict struct {
	*holding
	cause            findings.StallCause
	offset           int64
	lasted, patience time.Duration
	client           readings.Client
	// servedBefore bounds the offsets that a member has got, if it has stopped fetching.
	servedBefore int64
}

func judgeAll(suspects []*holding, x readerIndex) (all []verdict) {
	looked := map[*owner]bool{}
	for _, h := range suspects {
		if _, known := x.partitions[h.place]; !known {
			continue
		}
		if h.owner != nil && !looked[h.owner] {
			looked[h.owner] = true
			h.owner.findBacklog(x)
		}
		if v, stuck := h.judge(x); stuck {
			all = append(all, v)
		}
	}
	return all
}

// findBacklog sets worksOffAgo. A consumer takes its buffered partitions in turn, so in a backlog the others wait without a fetch.
func (o *owner) findBacklog(x readerIndex) {
	for _, h := range o.holdings {
		if h.committed < 0 {
			continue
		}
		own := x.of(h.place, o.Client)
		servedLately := slices.ContainsFunc(own, func(r brokerReading) bool { return r.ServedAgo-h.stayed < stuckAfter/2 })
		wasBuffered := len(own) > 0 && !servedLately
		if wasBuffered || (h.lag != nil && h.lag.keepsWaiting(stuckAfter)) {
			o.worksOffAgo = min(o.worksOffAgo, h.stayed)
		}
	}
}

func (h *holding) judge(x readerIndex) (verdict, bool) {
	if h.owner == nil {
		for _, m := range h.group.Members {
			if v, stuck := h.retries(x.of(h.place, m.Client)); stuck {
				return v, true
			}
		}
		return verdict{}, false
	}
	own := x.of(h.place, h.owner.Client)
	if v, stuck := h.retries(own); stuck {
		return v, true
	}
	return h.fetchesNoMore(own, x.partitions[h.place].LedFor)
}

// retries looks for a reading that has kept going back to one offset, and still does.
func (h *holding) retries(own []brokerReading) (verdict, bool) {
	loops := func(r brokerReading) bool {
		span := r.FirstFromAgo - r.LastFromAgo
		return r.Repeats >= repeatsMin && span >= stuckAfter && r.LastFromAgo < max(stuckAfter, 2*span/time.Duration(r.Repeats))
	}
	// Consumers of other groups may have the same client id and host.
	another := slices.ContainsFunc(own, func(r brokerReading) bool { return !r.Closed && r.FetchedAgo < stuckAfter && !loops(r) })
	for _, r := range own {
		switch {
		case !loops(r) || r.From < h.committed:
		case r.Restarted && (h.beganOnlyOnce(r) || waitsAtTheEnd(r)):
		case another && r.From != h.committed && !h.missesItsRhythm():
		default:
			v := verdict{holding: h, cause: findings.Retries, offset: r.From, patience: stuckAfter, client: r.Client}
			v.lasted = min(r.FirstFromAgo, h.stayed)
			return v, true
		}
	}
	return verdict{}, false
}

// waitsAtTheEnd reports whether a consumer has outlived its last start, and asks for records that do not exist yet.
func waitsAtTheEnd(r brokerReading) bool {
	return !r.Closed && !r.Served && r.Last > r.From && r.FetchedAgo < stuckAfter/2 && r.LastFromAgo > stuckAfter/2
}

// beganOnlyOnce reports whether the last repeat of a reading was the start of the group's first member. The earlier ones were then
// other programs that began at the same offset. A later repeat is the member's own: some clients reconnect when they seek.
func (h *holding) beganOnlyOnce(r brokerReading) bool {
	return h.group.Generation <= firstGenerationMax && h.assignedAgo()-r.LastFromAgo < stuckAfter
}

func (h *holding) assignedAgo() time.Duration { return time.Since(time.UnixMilli(h.group.AssignedMs)) }

// missesItsRhythm reports whether the group is known to commit, and should have advanced by now.
func (h *holding) missesItsRhythm() bool {
	shorter := h.group.Rhythms[h.place.Topic.Name].Shorter
	return shorter > 0 && h.committed >= 0 && h.stayed > 2*shorter
}

// patience is how long a healthy member may neither fetch nor commit, while it works on the records that it has.
// That is its poll interval, unless its commits show a faster pace or a slower one.
func (h *holding) patience() time.Duration {
	rhythm := h.group.Rhythms[h.place.Topic.Name]
	forBatch := h.owner.PollInterval
	if rhythm.Longer > 0 {
		forBatch = min(forBatch, 10*min(rhythm.Longer, rhythmMax))
	}
	return max(stuckAfter, forBatch, min(2*rhythm.Shorter, rhythmMax))
}

// fetchesNoMore judges a member that has left the partition alone for longer than its patience.
func (h *holding) fetchesNoMore(own []brokerReading, ledFor time.Duration) (verdict, bool) {
	patience, assignedAgo := h.patience(), h.assignedAgo()
	if h.stayed < patience || h.owner.worksOffAgo < patience {
		return verdict{}, false
	}
	var live, stopped []brokerReading
	for _, r := range own {
		if r.FetchedAgo < patience {
			live = append(live, r)
		} else if r.FetchedAgo < assignedAgo {
			stopped = append(stopped, r)
		}
	}
	if len(live) > 0 {
		// A consumer fetches from a broker over one connection. So two that are open are two consumers with one client id.
		stopped = slices.DeleteFunc(stopped, func(r brokerReading) bool {
			return r.Closed || slices.ContainsFunc(live, func(l brokerReading) bool { return l.Broker != r.Broker })
		})
		if len(stopped) == 0 || !h.missesItsRhythm() {
			return verdict{}, false
		}
	}
	v := verdict{holding: h, cause: findings.Paused, offset: max(h.committed, 0), lasted: h.stayed, patience: patience}
	v.client = readings.Client{ID: h.owner.ID, Host: h.owner.Host}
	if len(own) > 0 {
		v.client.User = own[0].User
	}
	if len(stopped) == 0 {
		neverRead := h.committed < 0 && len(own) == 0 // such a group may only share out partitions, as to elect a leader
		v.lasted = min(h.stayed, assignedAgo)
		return v, !neverRead && min(assignedAgo, ledFor) >= patience
	}
	if h.committed < 0 {
		v.offset = math.MaxInt64
	}
	for _, r := range stopped {
		if h.committed < 0 {
			v.offset, v.lasted = min(v.offset, r.From), min(v.lasted, r.FetchedAgo)
		}
		if v.servedBefore = max(v.servedBefore, r.Last); r.Served {
			v.servedBefore = math.MaxInt64
		}
	}
	// Without a commit, an earlier leader may have served records before these readings began. A skip would pass over those too.
	if h.committed >= 0 || ledFor >= assignedAgo {
		v.cause = findings.Stopped
	}
	return v, ledFor >= stuckAfter
}
