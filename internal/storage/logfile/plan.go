package logfile

import (
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// Expected is what the metadata says of a log.
type Expected struct {
	private.LogLimits
	TopicID   kmeta.UUID
	Partition int32
	// Tiered means that the first records may be in remote storage only.
	Tiered bool
	// LeftRemote means that the topic may have been tiered until recently. It stands in for List.Tiered in a list of 0.6.0.
	LeftRemote bool
	// Replicated means that another replica can replace this one. A single replica is not doubted without proof of damage.
	Replicated bool
}

// A SegmentPlan says how a log is to open one of its segments.
type SegmentPlan struct {
	ListedSegment
	Listed bool  // the entry belongs in the list; otherwise only its Base and Health are set
	Fill   bool  // the file must be created, or filled with zeros up to Size
	Fault  error // nil if the segment is sound
}

// batchOffsetsMax is more than the offsets of any usual batch.
const batchOffsetsMax = 1 << 20

// Plan decides how the log is opened. It does no I/O. want is nil if the metadata has no limits; the rows marked * are then left out.
// Those marked ** also need want.Replicated. The first row that matches decides.
//
//	the segment                                              verdict
//	--------------------------------------------------------------------------------------
//	(*)  ends at or below the start                          sound, or forgotten if missing
//	(*)  has the list of another topic or partition          unproven
//	(*)  begins with another valid batch than it did         unproven
//	     is listed, and missing or short                     damaged, filled with zeros
//	(**) is listed with another size, below PurgedTo         unproven
//	     is listed with another size, or as damaged          damaged
//	(**) cannot be opened                                    damaged
//	(**) lacks its listed successor, below CompactedTo       unproven
//	     lacks its listed successor                          damaged
//	     is listed, or was being replaced                    sound
//	(**) is a tiered log's first, after the start; no list   unproven
//	     is active, or not fsynced yet                       left to recovery
//	(**) ends at or below PurgedTo                           unproven
//	(*)  ends before the next begins, above CompactedTo      damaged
//	(**) ends before the next begins                         unproven
//	     otherwise                                           sound
//
// If a log that is not tiered begins after the start, a damaged segment stands in for the missing ones (*).
// A log that has left remote storage may begin where its list does.
func (inv *Inventory) Plan(want *Expected) (plan []SegmentPlan) {
	for i, s := range inv.Segments {
		if v := inv.judge(i, want); !s.Missing || v.Fill {
			plan = append(plan, v)
		}
	}
	if base, missing := inv.MissingActive(); missing {
		plan = append(plan, SegmentPlan{ListedSegment: ListedSegment{Base: base}, Fill: true})
	}
	if want == nil || want.Tiered || inv.WasTiered(want) || len(plan) == 0 || plan[0].Base <= want.Start {
		return plan
	}
	return append([]SegmentPlan{MissingBeginning(want.Start, plan[0].Base)}, plan...)
}

// WasTiered reports whether local retention explains why the log begins after its start.
func (inv *Inventory) WasTiered(want *Expected) bool {
	return want != nil && inv.HasList && (inv.List.Tiered || (inv.List.Topic == 0 && want.LeftRemote))
}

// MissingBeginning returns the damaged segment that stands in for the offsets from start up to a log's first segment.
func MissingBeginning(start, firstBase Offset) SegmentPlan {
	// The start may lie inside a batch, which the segment needs room for. One zero makes every read of it fail.
	lost := ListedSegment{Base: max(start-batchOffsetsMax, 0), End: firstBase, Size: 1, Health: Skipped}
	fault := fmt.Errorf("no file has the offsets %d to %d", start, firstBase-1)
	return SegmentPlan{ListedSegment: lost, Listed: true, Fill: true, Fault: fault}
}

// judge applies the table of Plan to segment i.
func (inv *Inventory) judge(i int, want *Expected) SegmentPlan {
	s, closed := inv.Segments[i], i+1 < len(inv.Segments)
	v := SegmentPlan{ListedSegment: ListedSegment{Base: s.Base, Size: s.Size, FirstCRC: s.FirstCRC}, Listed: closed && s.Replacing}
	if s.Listed != nil {
		v.ListedSegment, v.Listed = *s.Listed, true
		v.Fill = s.Missing || s.Size < s.Listed.Size
	}
	lacksSuccessor := inv.lacksSuccessor(i)
	if lacksSuccessor || (closed && s.Listed == nil) {
		v.End = inv.Segments[i+1].Base
	}
	faulty := func(health Health, fault error) SegmentPlan {
		v.Health, v.Fault, v.Listed = max(v.Health, health), fault, v.Listed || (closed && !s.Unsynced)
		return v
	}
	strict := want != nil && want.Replicated
	switch {
	case want != nil && 0 < v.End && v.End <= want.Start:
		v.Health, v.Fill = Sound, false
	case want != nil && inv.List.OfAnotherTopic(want.TopicID):
		return faulty(Unproven, errors.New("the list of segments is that of another topic"))
	case want != nil && inv.HasList && inv.List.Partition >= 0 && inv.List.Partition != want.Partition:
		return faulty(Unproven, fmt.Errorf("the list of segments is that of partition %d", inv.List.Partition))
	case want != nil && s.KnownCRC != 0 && s.FirstCRC != 0 && s.FirstCRC != s.KnownCRC:
		return faulty(Unproven, errors.New("the file was replaced by an older copy, or by one of another partition"))
	case v.Fill:
		return faulty(Damaged, s.Fault())
	case strict && s.Size != v.Size && s.Base < want.PurgedTo:
		return faulty(Unproven, s.Fault())
	case s.Fault() != nil:
		return faulty(Damaged, s.Fault())
	case strict && s.Unreadable != nil:
		return faulty(Damaged, s.Unreadable)
	case lacksSuccessor && strict && s.Listed.End < want.CompactedTo:
		return faulty(Unproven, errors.New("the next segment is missing, or this file and the list of segments are older copies"))
	case lacksSuccessor:
		return faulty(Skipped, fmt.Errorf("the offsets %d to %d are missing after it", s.Listed.End, v.End-1))
	case v.Listed, want == nil:
	case strict && want.Tiered && i == 0 && s.Base > want.Start && !inv.HasList:
		return faulty(Unproven, errors.New("the list of segments is missing, so earlier segments may be missing too"))
	case !closed, s.Unsynced, s.Unreadable != nil:
	case strict && v.End <= want.PurgedTo:
		return faulty(Unproven, errors.New("the file is not in the list of segments, so it may be from before a compaction"))
	case s.End < v.End && v.End > want.CompactedTo:
		return faulty(Skipped, fmt.Errorf("the offsets %d to %d are missing after it", s.End, v.End-1))
	case strict && s.End < v.End:
		return faulty(Unproven, fmt.Errorf("no list of segments says that compaction removed the offsets %d to %d", s.End, v.End-1))
	}
	return v
}
