package inspect

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/storage"
)

// A HoldReport says what retention.hold.groups keeps in a partition.
type HoldReport struct {
	Groups    []GroupHold `json:"groups"`
	HeldBytes int64       `json:"heldBytes"` // of the segments that retention would delete without the hold
	// CapAt is when retention.hold.max.ms releases the oldest unread segment, in ms. CapInBytes is how much the log can grow
	// until retention.hold.max.bytes does. Each is -1 without that cap, or if nothing is unread.
	CapAt       int64  `json:"capAt"`
	CapInBytes  int64  `json:"capInBytes"`
	DiskFilling bool   `json:"diskFilling,omitempty"`
	Says        string `json:"says"`
}

// A GroupHold is one group's part in a hold. The bytes of several groups overlap.
type GroupHold struct {
	storage.GroupOffset
	HeldBytes int64  `json:"heldBytes"`
	Says      string `json:"says"`
}

// explainHold takes back the deletions of r that the hold prevents, and reports on it.
func explainHold(r *RetentionReport, h storage.Hold) {
	hold := &HoldReport{CapAt: -1, CapInBytes: -1, DiskFilling: h.DiskFilling}
	for _, g := range h.Groups {
		hold.Groups = append(hold.Groups, GroupHold{GroupOffset: g})
	}
	after, blocked := r.Bytes, false
	for i := range r.Segments {
		s := &r.Segments[i]
		after -= s.Bytes
		keeps, override := h.Keeps(s.EndOffset, r.Now-s.LargestTimestamp, after)
		if keeps && !blocked && s.Bytes > 0 {
			if h.MaxMs >= 0 {
				hold.CapAt = saturatingAdd(s.LargestTimestamp, h.MaxMs)
			}
			if h.MaxBytes >= 0 {
				hold.CapInBytes = max(h.MaxBytes-after, 0)
			}
		}
		switch blocked = blocked || keeps; {
		case s.DeletedBy == nil:
		case blocked:
			s.DeletedBy, s.Earliest = nil, -1
			s.KeptBy = []RetentionReason{{Says: "retention would delete it, but it is held for " + h.Unread(s.EndOffset) + " (" + storage.HoldGroupsKey + ")"}}
			hold.HeldBytes += s.Bytes
			for j := range hold.Groups {
				if g := &hold.Groups[j]; g.Committed < s.EndOffset {
					g.HeldBytes += s.Bytes
				}
			}
		case override != "":
			s.DeletedBy.Says += "; it is held for " + h.Unread(s.EndOffset) + ", but " + override
		}
	}
	for i := range hold.Groups {
		g := &hold.Groups[i]
		position := fmt.Sprintf("has committed offset %d", g.Committed)
		if g.Unknown != "" {
			position = "is taken to have read nothing (" + g.Unknown + ")"
		} else if g.Committed < 0 {
			position = "has no committed offset"
		}
		g.Says = fmt.Sprintf("group %q holds %d bytes: it %s", g.Group, g.HeldBytes, position)
	}
	slices.SortStableFunc(hold.Groups, func(a, b GroupHold) int { return cmp.Compare(b.HeldBytes, a.HeldBytes) })
	hold.Says = fmt.Sprintf("%d bytes are held beyond retention", hold.HeldBytes)
	switch {
	case h.DiskFilling:
		hold.Says += ", because the disk is almost full and overrides the hold"
	case !h.Leads:
		hold.Says += "; this replica keeps them until the leader deletes them"
	default:
		if hold.CapAt >= 0 {
			hold.Says += fmt.Sprintf("; %s=%d is reached in %s", storage.HoldMaxMsKey, h.MaxMs, units.FormatAge(hold.CapAt-r.Now))
		}
		if hold.CapInBytes >= 0 {
			hold.Says += fmt.Sprintf("; %s=%d is reached after %d more bytes", storage.HoldMaxBytesKey, h.MaxBytes, hold.CapInBytes)
		}
	}
	r.Hold = hold
}
