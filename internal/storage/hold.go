package storage

import (
	"fmt"
	"math"
	"strings"
)

// The topic configs of a retention hold.
const (
	HoldGroupsKey   = "retention.hold.groups"
	HoldMaxMsKey    = "retention.hold.max.ms"
	HoldMaxBytesKey = "retention.hold.max.bytes"
)

// EventHoldOverridden is the kind of the event for a deletion of records that a group of retention.hold.groups may not
// have read.
const EventHoldOverridden EventKind = "hold-overridden"

// Holds reports whether retention.hold.groups is set and has something to prevent.
func (c *Config) Holds() bool { return c.HoldGroups != "" && c.Delete }

// HoldingGroups lists retention.hold.groups.
func (c *Config) HoldingGroups() []string { return strings.Split(c.HoldGroups, ",") }

// A GroupOffset is how far a group of retention.hold.groups has read.
type GroupOffset struct {
	Group     string `json:"group"`
	Committed Offset `json:"committed"`         // -1 if it has no offset, or that is not known; it then holds everything
	Unknown   string `json:"unknown,omitempty"` // why its coordinator did not say
}

// SetGroupOffsets gives a leader's log the offsets of the groups, and a follower's nil. They are not stored.
func (l *Log) SetGroupOffsets(offsets []GroupOffset) { l.groupOffsets.Store(&offsets) }

// SetDiskFilling says whether the log's disk needs the space of held segments.
func (l *Log) SetDiskFilling(filling bool) { l.diskFilling.Store(filling) }

// A Hold is what keeps a log's segments from retention.ms and retention.bytes at one moment (I23).
type Hold struct {
	Groups []GroupOffset // empty if the topic has no hold
	// Leads means that this replica applies the caps. A follower's segments end at other offsets, so it keeps all that
	// is above the log start offset, which it gets from the leader.
	Leads           bool
	DiskFilling     bool
	MaxMs, MaxBytes int64
	Start           Offset
}

// Hold returns the log's hold under its current config.
func (l *Log) Hold() Hold { return l.HoldUnder(l.config.Load()) }

// HoldUnder is Hold under a config that need not be the log's own.
func (l *Log) HoldUnder(cfg *Config) Hold {
	if !cfg.Holds() {
		return Hold{}
	}
	var known []GroupOffset
	if p := l.groupOffsets.Load(); p != nil {
		known = *p
	}
	h := Hold{Leads: known != nil, DiskFilling: l.diskFilling.Load(), MaxMs: cfg.HoldMaxMs, MaxBytes: cfg.HoldMaxBytes, Start: l.StartOffset()}
	for _, name := range cfg.HoldingGroups() {
		g := GroupOffset{name, -1, "this replica does not lead, or has not asked yet"}
		for _, k := range known {
			if k.Group == name {
				g = k
			}
		}
		h.Groups = append(h.Groups, g)
	}
	return h
}

// From is the first offset that is held.
func (h Hold) From() Offset {
	from := Offset(math.MaxInt64)
	for _, g := range h.Groups {
		from = min(from, g.Committed)
	}
	return max(from, h.Start)
}

// Unread names the groups that may not have read everything below end.
func (h Hold) Unread(end Offset) string {
	var names []string
	for _, g := range h.Groups {
		if g.Committed < end {
			names = append(names, fmt.Sprintf("%q", g.Group))
		}
	}
	return strings.Join(names, ", ")
}

// Keeps reports whether the hold keeps a segment that ends at end, whose newest record has this age, and after which the
// log has so many bytes. If only a limit of the hold lets unread records go, override names it.
func (h Hold) Keeps(end Offset, ageMs, bytesAfter int64) (keeps bool, override string) {
	switch {
	case end <= h.From():
		return false, ""
	case h.Leads && h.MaxMs >= 0 && ageMs > h.MaxMs:
		return false, fmt.Sprintf("%s %d is reached", HoldMaxMsKey, h.MaxMs)
	case h.Leads && h.MaxBytes >= 0 && bytesAfter >= h.MaxBytes:
		return false, fmt.Sprintf("%s %d is reached", HoldMaxBytesKey, h.MaxBytes)
	case h.DiskFilling:
		return false, "the disk is almost full"
	}
	return true, ""
}

// ReportOverride passes an EventHoldOverridden to LogOptions.Events, if a deletion below end takes held records.
func (h Locked) ReportOverride(hold Hold, end Offset, override string) {
	h.log.reportOverride(hold, end, override)
}

func (l *Log) reportOverride(h Hold, end Offset, override string) {
	if from := h.From(); from < end {
		l.event(EventHoldOverridden, end, "%s: offsets %d to %d are deleted, although they are held for %s", override, from, end-1, h.Unread(end))
	}
}

// unheld returns how many of the n oldest segments the hold lets go, and the last limit that overrode it.
func (v *retentionView) unheld(h Hold, n int) (_ int, override string, _ error) {
	after := v.l.Size()
	for i, s := range v.segments[:n] {
		newest, err := s.LargestTimestamp()
		if err != nil {
			return 0, "", err
		}
		after -= s.size.Load()
		keeps, why := h.Keeps(v.end(i), v.now-newest, after)
		if keeps {
			return i, override, nil
		}
		override = why
	}
	return n, override, nil
}
