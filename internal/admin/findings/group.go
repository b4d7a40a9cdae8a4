package findings

import (
	"fmt"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/storage"
)

// nearRetention is the fraction of a retention limit above which a group's lag is reported.
const nearRetention = 0.8

// A Position is a group's committed offset in a partition whose cleanup.policy includes delete, with the partition's limits.
type Position struct {
	Group                       string
	Partition                   storage.TopicPartition
	Committed, LogStart, LogEnd int64
	LagMs                       int64
	LogBytes                    int64 // -1: unknown
	RetentionMs, RetentionBytes int64
}

// Check reports a group whose unread records are about to be deleted, or have been.
func (p Position) Check() []Finding {
	if p.Committed < 0 || max(p.Committed, p.LogStart) >= p.LogEnd {
		return nil
	}
	if p.LogBytes < 0 && p.LogStart > 0 { // a log of unknown size that has already deleted segments is assumed to be at its limit
		p.LogBytes = p.RetentionBytes
	}
	unreadBytes := float64(p.LogBytes) * float64(p.LogEnd-p.Committed) / float64(p.LogEnd-p.LogStart)
	var cause string
	switch {
	case p.Committed < p.LogStart:
		cause = fmt.Sprintf("%d offsets were deleted before it read them", p.LogStart-p.Committed)
	case p.RetentionMs >= 0 && float64(p.LagMs) > nearRetention*float64(p.RetentionMs):
		cause = fmt.Sprintf("its next record is %s old by its timestamp, and retention.ms is %s",
			units.FormatAge(p.LagMs), units.FormatAge(p.RetentionMs))
	case p.RetentionBytes >= 0 && unreadBytes > nearRetention*float64(p.RetentionBytes):
		cause = fmt.Sprintf("about %.0f bytes are unread, and retention.bytes is %d", unreadBytes, p.RetentionBytes)
	default:
		return nil
	}
	return []Finding{{
		Kind: GroupNearRetention, Subject: "group", Group: p.Group, Topic: p.Partition.Topic, Partition: new(p.Partition.Partition),
		Text: fmt.Sprintf("group %q on %s: %s", p.Group, p.Partition, cause),
		Fix:  "start or add consumers, or raise the topic's retention; delete the group if it is unused",
	}}
}

// BeyondEnd reports a group whose committed offset the partition has not reached.
func BeyondEnd(group string, tp storage.TopicPartition, committed, end int64) Finding {
	return Finding{
		Kind: GroupBeyondEnd, Subject: "group", Group: group, Topic: tp.Topic, Partition: &tp.Partition,
		Text: fmt.Sprintf("group %q has committed offset %d of %s, which ends at %d, so it may skip new records",
			group, committed, tp, end),
		Fix: "stop its consumers, and move it back with quire group reset",
	}
}
