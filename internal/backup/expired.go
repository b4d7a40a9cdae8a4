package backup

import (
	"slices"
	"strconv"
	"strings"
	"time"
)

// ExpiredRecords says what a restore does if a topic's retention would delete restored records as soon as it is open.
type ExpiredRecords int

const (
	RefuseExpired ExpiredRecords = iota // the plan fails
	KeepExpired                         // the topic loses the limit that its records exceed
	DropExpired                         // retention deletes them
)

// expiresSoonWithin is the time in which a restore and a look at its records may still be under way.
const expiresSoonWithin = time.Hour

// losesToRetention applies RestoreOptions.Expired to a topic, and reports whether that refuses it. values are its effective configs.
// keeps I14
func (p *Plan) losesToRetention(t *Target, values map[string]string) (refused bool) {
	if !strings.Contains(values["cleanup.policy"], "delete") {
		return false
	}
	exceeded := map[string]bool{"retention.ms": hasExpired(t.From, values, time.Now()), "retention.bytes": isTooLarge(t.From, values)}
	expiresSoon := hasExpired(t.From, values, time.Now().Add(expiresSoonWithin))
	if p.options.Expired == KeepExpired {
		exceeded["retention.ms"] = expiresSoon
	} else if expiresSoon && !exceeded["retention.ms"] {
		p.warn("Topic %s has records that expire within an hour. --keep-expired keeps them.", t.Name)
	}
	for _, key := range []string{"retention.ms", "retention.bytes"} {
		switch {
		case !exceeded[key]:
		case p.options.Expired == KeepExpired:
			t.configs[key] = "-1"
			p.warn("Topic %s gets %s=-1 in place of %s. Set a limit again with quire topic config.", t.Name, key, values[key])
		case p.options.Expired == DropExpired || p.options.KeepClosed: // the restore that opens the topic decides
			p.warn("Topic %s has records beyond its %s=%s. Retention deletes them once the topic is open.", t.Name, key, values[key])
		default:
			refused = true
		}
	}
	return refused
}

func hasExpired(t *Topic, values map[string]string, at time.Time) bool {
	limit, err := strconv.ParseInt(values["retention.ms"], 10, 64)
	isOld := func(e Extent) bool { return e.MinTime >= 0 && at.UnixMilli()-e.MinTime > limit }
	hasOld := func(p *Partition) bool { return slices.ContainsFunc(p.Extents, isOld) }
	return err == nil && limit >= 0 && slices.ContainsFunc(t.Partitions, hasOld)
}

func isTooLarge(t *Topic, values map[string]string) bool {
	limit, err := strconv.ParseInt(values["retention.bytes"], 10, 64)
	return err == nil && limit >= 0 && slices.ContainsFunc(t.Partitions, func(p *Partition) bool { return p.bytes() > limit })
}
