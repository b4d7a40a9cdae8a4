package metadata

import (
	"encoding/binary"
	"slices"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
)

// This file stores the private.LogLimits of partitions. Kafka deletes records without them, and drops them from its snapshots.
// So replay forgets all limits when a node without Quire's rules registers.

// storedLimits are the tagged field of a partition's records. They are immutable.
type storedLimits struct {
	private.LogLimits
	// The partition epochs after isrEpoch, up to partitionEpoch, have changed nothing but the limits.
	isrEpoch, partitionEpoch int32
}

// nothingRemoved is shared by all new partitions.
var nothingRemoved = &storedLimits{}

// Limits returns the partition's limits, if it has any.
func (p *Partition) Limits() (_ private.LogLimits, known bool) {
	if p.limits == nil {
		return private.LogLimits{}, false
	}
	return p.limits.LogLimits, true
}

// ISREpoch is the last partition epoch that changed more than the limits. An ISR change is outdated only if it names an earlier one,
// so that frequent deletions cannot starve it.
func (p *Partition) ISREpoch() int32 {
	if p.limits != nil && p.limits.partitionEpoch == p.PartitionEpoch {
		return p.limits.isrEpoch
	}
	return p.PartitionEpoch
}

// StateLimits makes l the limits after a change of the partition. r may begin a new leader epoch, and must change nothing else.
func (p *Partition) StateLimits(r *kmeta.PartitionChangeRecord, l private.LogLimits) {
	stored := storedLimits{LogLimits: l, isrEpoch: p.ISREpoch(), partitionEpoch: p.PartitionEpoch + 1}
	if r.Leader != leaderUnchanged {
		stored.isrEpoch = stored.partitionEpoch
	}
	r.UnknownTags = append(r.UnknownTags, stored.tag())
}

// StateNothingRemoved gives a new partition its limits.
func StateNothingRemoved(r *kmeta.PartitionRecord) {
	r.UnknownTags = append(r.UnknownTags, nothingRemoved.tag())
}

// RemoveLimits takes the limits out of a record.
func RemoveLimits(r *kmeta.PartitionRecord) {
	r.UnknownTags = slices.DeleteFunc(r.UnknownTags, isLimitsTag)
}

// forgetLimitsUnless forgets all limits, unless a node that registers with these features keeps to them.
func (d *draft) forgetLimitsUnless(features []kmeta.Feature) error {
	if hasQuiresRules(featuresFromRecord(features)) {
		return nil
	}
	for _, t := range slices.Collect(values(d.img.topicsByName)) {
		for n, p := range t.Partitions {
			if p == nil || p.limits == nil {
				continue
			}
			own, err := d.topic(t.ID)
			if err != nil {
				return err
			}
			without := *p
			without.limits = nil
			own.Partitions[n] = &without
		}
	}
	return nil
}

// The tagged field is a big-endian limitsHead, and then the cause. Later bytes are ignored. It is empty if all values are zero.
type limitsHead struct {
	Start, CompactedTo, PurgedTo Offset
	ISREpoch, PartitionEpoch     int32
	CauseBytes                   uint8
}

func isLimitsTag(t kmeta.Tag) bool { return t.Num == private.LimitsTag }

func (l *storedLimits) tag() kmeta.Tag {
	if *l == *nothingRemoved {
		return kmeta.Tag{Num: private.LimitsTag, Data: []byte{}}
	}
	cause := l.Cause[:min(len(l.Cause), private.CauseBytesMax)]
	head := limitsHead{l.Start, l.CompactedTo, l.PurgedTo, l.isrEpoch, l.partitionEpoch, uint8(len(cause))}
	data, err := binary.Append(nil, binary.BigEndian, head)
	if err != nil {
		panic(err) // the head has a fixed size
	}
	return kmeta.Tag{Num: private.LimitsTag, Data: append(data, cause...)}
}

// limitsAfter returns the limits that a record states, or else those before it. A malformed field leaves the partition without any.
func limitsAfter(before *storedLimits, tags []kmeta.Tag) *storedLimits {
	i := slices.IndexFunc(tags, isLimitsTag)
	if i < 0 {
		return before
	}
	data := tags[i].Data
	if len(data) == 0 {
		return nothingRemoved
	}
	var h limitsHead
	n, err := binary.Decode(data, binary.BigEndian, &h)
	if err != nil || int(h.CauseBytes) > min(len(data)-n, private.CauseBytesMax) || min(h.Start, h.CompactedTo, h.PurgedTo) < 0 {
		return nil
	}
	l := private.LogLimits{Start: h.Start, Cause: string(data[n:][:h.CauseBytes]), CompactedTo: h.CompactedTo, PurgedTo: h.PurgedTo}
	return &storedLimits{l, h.ISREpoch, h.PartitionEpoch}
}
