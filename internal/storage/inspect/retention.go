package inspect

import (
	"fmt"
	"math"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/storage"
)

// A RetentionReason says which setting keeps or deletes a segment.
type RetentionReason struct {
	Setting string `json:"setting,omitempty"`
	Value   string `json:"value,omitempty"`
	Says    string `json:"says"`
}

// A SegmentReport says what keeps a segment, and until when.
type SegmentReport struct {
	BaseOffset Offset `json:"baseOffset"`
	EndOffset  Offset `json:"endOffset"` // the next one's base
	Bytes      int64  `json:"bytes"`
	Active     bool   `json:"active"`
	// LargestTimestamp is what retention.ms counts from. It is the file's modification time if no record has a
	// timestamp.
	LargestTimestamp int64 `json:"largestTimestamp"`
	// Future means that LargestTimestamp is ahead of the clock, which keeps all later segments too.
	Future    bool              `json:"future"`
	KeptBy    []RetentionReason `json:"keptBy"` // empty if the next check deletes it
	DeletedBy *RetentionReason  `json:"goesBy,omitempty"`
	// Earliest is when retention.ms deletes the segment at the earliest, in ms, or -1 for never.
	Earliest int64 `json:"earliest"`

	// For a tiered log: where the segment is, and what decides about its local copy.
	Location  string            `json:"location,omitempty"`
	LocalCopy []RetentionReason `json:"localCopy,omitempty"`
}

// A RetentionReport says why a partition's data is still there.
type RetentionReport struct {
	Partition     string          `json:"partition"`
	Now           int64           `json:"now"`
	CleanupPolicy string          `json:"cleanupPolicy"`
	LogStart      Offset          `json:"logStartOffset"`
	LogEnd        Offset          `json:"logEndOffset"`
	HighWatermark Offset          `json:"highWatermark"`
	Bytes         int64           `json:"bytes"`
	Clock         string          `json:"clock"` // whose timestamps count
	Segments      []SegmentReport `json:"segments"`
	Age           AgeBounds       `json:"age"`
	Remote        *RemoteStatus   `json:"remote,omitempty"`
	Exact         *ExactReport    `json:"exact,omitempty"`
	Floor         *FloorReport    `json:"hold,omitempty"` // set by FloorRule.Explain
}

// A FloorReport says what a log's retention floor keeps. The FloorRule fills it in; this package does not read it.
type FloorReport struct {
	Groups    []FloorGroup `json:"groups"`
	HeldBytes int64        `json:"heldBytes"` // of the segments that retention would delete without the floor
	// CapAt is when the floor's limit of age releases the oldest unread segment, in ms. CapInBytes is how much the log can grow
	// until its limit of size does. Each is -1 without that limit, or if nothing is unread.
	CapAt       int64  `json:"capAt"`
	CapInBytes  int64  `json:"capInBytes"`
	DiskFilling bool   `json:"diskFilling,omitempty"`
	Says        string `json:"says"`
}

// A FloorGroup is one of the readers that a floor waits for. The bytes of several overlap.
type FloorGroup struct {
	Group     string `json:"group"`
	Committed Offset `json:"committed"`         // -1 if it has no offset, or that is not known
	Unknown   string `json:"unknown,omitempty"` // why it is not known
	HeldBytes int64  `json:"heldBytes"`
	Says      string `json:"says"`
}

// A FloorRule is a storage.FloorRule that can explain itself.
type FloorRule interface {
	// Explain takes back the deletions of r that the log's floor prevents, and sets r.Floor.
	Explain(r *RetentionReport, l *storage.Log, diskFilling bool)
	// Extend adds what the floor can keep to the bounds of retention.ms.
	Extend(b *AgeBounds, retentionMs int64)
}

// An ExactReport says what retention.exact does at the next check.
type ExactReport struct {
	NextStart Offset `json:"nextStartOffset"` // as far as the local segments show
	Says      string `json:"says"`
}

// AgeBounds are the ages that a record can reach under a topic's settings, in ms. -1 means no bound.
type AgeBounds struct {
	Least int64  `json:"least"` // it is kept this long, unless a size limit deletes it first
	Most  int64  `json:"most"`  // it is deleted by then, if appends continue or its whole segment expires
	Says  string `json:"says"`
}

// A retentionState is what explaining retention needs to know.
type retentionState struct {
	partition   storage.TopicPartition
	now         int64
	cfg         storage.Config
	start       Offset
	end         Offset
	hw          Offset
	checkMs     int64 // log.retention.check.interval.ms
	segments    []storage.SegmentInfo
	expired     Offset // see storage.Log.FirstUnexpired
	searchErr   error  // of that search
	log         *storage.Log
	diskFilling bool
	diskFull    bool
}

// explainRetention says which rules keep each segment. It mirrors the retention policies of package storage. keeps I2
func explainRetention(s retentionState) RetentionReport {
	r := RetentionReport{
		Partition: s.partition.String(), Now: s.now, CleanupPolicy: policyName(&s.cfg), LogStart: s.start,
		LogEnd: s.end, HighWatermark: s.hw,
		Clock: "the producers' (message.timestamp.type=CreateTime)", Age: ageBounds(&s.cfg, s.checkMs),
	}
	if s.cfg.LogAppendTime {
		r.Clock = "the broker's (message.timestamp.type=LogAppendTime)"
	}
	for _, g := range s.segments {
		r.Bytes += g.Bytes
	}
	over := r.Bytes - s.cfg.RetentionBytes
	olderKept := false
	floor := int64(0) // no segment is deleted before an older one
	for i, g := range s.segments {
		next := s.end
		if i+1 < len(s.segments) {
			next = s.segments[i+1].BaseOffset
		}
		v := SegmentReport{
			BaseOffset: g.BaseOffset, EndOffset: next, Bytes: g.Bytes, Active: g.Active,
			LargestTimestamp: g.LargestTimestamp, Future: g.LargestTimestamp > s.now, Earliest: -1,
		}
		keep := func(setting, value, says string, args ...any) {
			v.KeptBy = append(v.KeptBy, RetentionReason{setting, value, fmt.Sprintf(says, args...)})
		}
		deleteBy := func(setting, value, says string, args ...any) {
			if v.DeletedBy == nil {
				v.DeletedBy = &RetentionReason{setting, value, fmt.Sprintf(says, args...)}
			}
		}
		if next <= s.start && (!g.Active || (s.diskFull && g.Bytes > 0)) {
			deleteBy("", "", "it is below the log start offset %d", s.start)
		}
		if s.cfg.Exact() && next <= s.expired {
			deleteBy(storage.ExactKey, "true", "all records below offset %d have expired", s.expired)
		}
		switch {
		case !s.cfg.Delete:
			keep("cleanup.policy", r.CleanupPolicy, "without delete, no segment is deleted by age or size")
		default:
			if s.cfg.RetentionBytes >= 0 {
				value := fmt.Sprint(s.cfg.RetentionBytes)
				if over-g.Bytes >= 0 {
					over -= g.Bytes
					deleteBy("retention.bytes", value, "the log would still have that much without it")
				} else {
					keep("retention.bytes", value, "it is deleted once the log has %s more", units.FormatSize(g.Bytes-over))
				}
			}
			if s.cfg.RetentionMs >= 0 {
				value := fmt.Sprint(s.cfg.RetentionMs)
				due := SaturatingAdd(g.LargestTimestamp, s.cfg.RetentionMs)
				switch {
				case due < s.now:
					deleteBy("retention.ms", value, "its newest record is %s old",
						units.FormatAge(s.now-g.LargestTimestamp))
				case v.Future:
					keep("retention.ms", value, "its newest record is dated %s ahead of now: it expires %s from now, "+
						"and no later segment expires before then",
						units.FormatAge(g.LargestTimestamp-s.now), units.FormatAge(due-s.now))
				default:
					keep("retention.ms", value, "its newest record is %s old: it expires in %s",
						units.FormatAge(s.now-g.LargestTimestamp), units.FormatAge(due-s.now))
				}
				v.Earliest = max(floor, due+1)
				floor = v.Earliest
			}
			if s.cfg.RetentionBytes < 0 && s.cfg.RetentionMs < 0 {
				keep("retention.ms", "-1", "there is no limit on age, and retention.bytes=-1 sets no limit on size")
			}
		}
		if v.DeletedBy != nil {
			v.KeptBy = nil
		}
		if s.hw < next {
			keep("", "", "the high watermark %d is below its end %d: not all replicas are known to have it", s.hw, next)
			v.DeletedBy = nil
		}
		if g.Active && g.Bytes == 0 {
			v.KeptBy, v.DeletedBy, v.Earliest = nil, nil, -1
			keep("", "", "it is active and empty: the next record goes here")
		}
		if olderKept && v.DeletedBy != nil {
			keep("", "", "segments are deleted oldest first: an earlier segment is still retained")
			v.DeletedBy = nil
		}
		if v.DeletedBy != nil && g.Active {
			v.DeletedBy.Says += "; an empty segment takes its place first"
		}
		olderKept = olderKept || v.DeletedBy == nil
		if v.DeletedBy != nil {
			v.Earliest = s.now
		}
		r.Segments = append(r.Segments, v)
	}
	if s.cfg.Exact() {
		r.Exact = &ExactReport{s.expired, "the log starts at its first record that has not expired"}
		switch {
		case s.searchErr != nil:
			r.Exact.Says = fmt.Sprintf("records from offset %d on cannot be checked: %v", s.expired, s.searchErr)
		case s.expired > s.start:
			r.Exact.Says = fmt.Sprintf("offsets %d to %d have expired, and cannot be read after the next check", s.start, s.expired-1)
		}
	}
	if rule, ok := s.cfg.Floor.(FloorRule); ok {
		rule.Explain(&r, s.log, s.diskFilling)
	}
	return r
}

// SaturatingAdd returns a+b, limited so that adding 1 cannot overflow.
func SaturatingAdd(a, b int64) int64 {
	if b > 0 && a > math.MaxInt64-b-1 {
		return math.MaxInt64 - 1
	}
	return a + b
}

func policyName(c *storage.Config) string {
	switch {
	case c.Compact && c.Delete:
		return "compact,delete"
	case c.Compact:
		return "compact"
	case c.Delete:
		return "delete"
	}
	return ""
}

// ageBounds says how old a record can become. Retention counts from the segment's newest record, which is up to
// segment.ms younger.
func ageBounds(c *storage.Config, checkMs int64) AgeBounds {
	if !c.Delete || c.RetentionMs < 0 {
		b := AgeBounds{Least: -1, Most: -1, Says: "no age limit"}
		if c.Delete && c.RetentionBytes >= 0 {
			b.Says = fmt.Sprintf("no age limit; the oldest segments are deleted when the log has more than "+
				"retention.bytes=%d", c.RetentionBytes)
		}
		return b
	}
	slack, slackMs := "segment.ms", c.SegmentMs
	if c.Exact() {
		slackMs = 2 * c.ExactStepMs()
		slack = units.FormatAge(slackMs) + " under " + storage.ExactKey
	}
	b := AgeBounds{Least: c.RetentionMs, Most: SaturatingAdd(SaturatingAdd(c.RetentionMs, slackMs), max(checkMs, 0))}
	b.Says = fmt.Sprintf("a record is kept for at least %s (retention.ms) and is deleted after at most %s",
		units.FormatAge(b.Least), units.FormatAge(b.Most))
	if checkMs >= 0 {
		b.Says += " (retention.ms + " + slack + " + log.retention.check.interval.ms)"
	} else {
		b.Says += " (retention.ms + " + slack + "), at the next retention check"
	}
	if rule, ok := c.Floor.(FloorRule); ok {
		rule.Extend(&b, c.RetentionMs)
	}
	if c.RetentionBytes >= 0 {
		b.Least = 0
		b.Says += fmt.Sprintf("; it is deleted earlier when the log has more than retention.bytes=%d", c.RetentionBytes)
	}
	return b
}

// AgeBoundsOf says how old a record can become. checkMs is log.retention.check.interval.ms, or -1 if it is unknown.
func AgeBoundsOf(c storage.Config, checkMs int64) AgeBounds { return ageBounds(&c, checkMs) }

// Retention explains what keeps each segment of a log under cfg, which need not be the log's own config.
// checkMs is log.retention.check.interval.ms. tiers is nil unless the log is tiered.
func Retention(l *storage.Log, tiers *Tiers, cfg storage.Config, hw Offset, checkMs int64) RetentionReport {
	s := retentionState{
		partition: l.Partition(), now: time.Now().UnixMilli(), cfg: cfg, start: l.StartOffset(), end: l.EndOffset(),
		hw: hw, checkMs: checkMs, segments: l.Segments(), log: l, diskFilling: l.DiskFilling(), diskFull: l.DiskFull(),
	}
	s.expired, s.searchErr = l.FirstUnexpired(&cfg, hw, s.now)
	if tiers == nil {
		return explainRetention(s)
	}
	return explainTiers(s, tiers, l.RemoteConfirmedEnd())
}
