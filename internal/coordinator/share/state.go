package share

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Key names a share partition: one group's view of one partition.
type Key struct {
	GroupID   string
	TopicID   kmeta.UUID
	Partition int32
}

// String is the coordinator key, whose hash chooses the partition of __share_group_state.
func (k Key) String() string {
	return k.GroupID + ":" + k.TopicID.String() + ":" + strconv.Itoa(int(k.Partition))
}

// ParseKey reads a coordinator key. The group id may contain colons.
func ParseKey(s string) (Key, bool) {
	last := strings.LastIndexByte(s, ':')
	first := strings.LastIndexByte(s[:max(last, 0)], ':')
	if first < 0 {
		return Key{}, false
	}
	id, idErr := kmeta.ParseUUID(s[first+1 : last])
	partition, err := strconv.ParseInt(s[last+1:], 10, 32)
	return Key{s[:first], id, int32(partition)}, idErr == nil && err == nil && strings.TrimSpace(s[:first]) != ""
}

// The delivery states of a record. Acquired is never stored.
const (
	Available    int8 = 0
	Acquired     int8 = 1
	Acknowledged int8 = 2
	Archiving    int8 = 3 // never delivered again, but not complete until its dead letter is written
	Archived     int8 = 4
)

// Unset is the value of an offset, epoch or count that is not known, or that a write leaves as it is.
const Unset = -1

// A Batch is a range of offsets, both ends included, with one delivery state and count.
type Batch = kmeta.ShareStateBatch

// State is the durable state of a share partition, or a change to it.
type State struct {
	StateEpoch, LeaderEpoch int32
	// StartOffset is an offset below which all deliveries are complete. It may trail: see Advanced.
	StartOffset int64
	// Complete counts the acknowledged and archived offsets from StartOffset on.
	Complete int32
	Batches  []Batch
}

// An Op is one of the share coordinator's RPCs.
type Op int8

const (
	Initialize Op = iota // takes StateEpoch and StartOffset
	Read                 // takes LeaderEpoch, and returns StateEpoch, StartOffset and Batches
	Write                // takes all of State
	Delete
	Summary // returns all of State but Batches
)

// A Request is the argument of an Op for one share partition.
type Request struct {
	Key
	State
}

// A Result answers a Request.
type Result struct {
	State
	Code    int16
	Message *string
}

// Failed returns the Result for an error.
func Failed(e *kerr.Error) Result { return Result{Code: e.Code, Message: &e.Description} }

// Reason is the text of a failure.
func (r Result) Reason() string {
	if r.Message != nil && *r.Message != "" {
		return *r.Message
	}
	return fmt.Sprint(kerr.ErrorForCode(r.Code))
}

// Merge returns the batches of all lists from start on, sorted and disjoint. Where they overlap, a state that ends
// delivery wins, then the higher delivery count, and then the higher state. keeps I2, I3
func Merge(start int64, lists ...[]Batch) []Batch {
	all := slices.DeleteFunc(slices.Concat(lists...), func(b Batch) bool {
		return b.LastOffset < max(start, b.FirstOffset) || b.LastOffset == math.MaxInt64
	})
	slices.SortFunc(all, func(a, b Batch) int { return cmp.Compare(a.FirstOffset, b.FirstOffset) })
	var out, open []Batch // open are the batches that cover the offset at
	for at := start; len(all)+len(open) > 0; {
		if len(open) == 0 {
			at = max(at, all[0].FirstOffset)
		}
		for len(all) > 0 && all[0].FirstOffset <= at {
			open, all = append(open, all[0]), all[1:]
		}
		b := slices.MaxFunc(open, compareProgress)
		b.FirstOffset = at
		if len(all) > 0 {
			b.LastOffset = min(b.LastOffset, all[0].FirstOffset-1)
		}
		if n := len(out) - 1; n >= 0 && out[n].LastOffset+1 == at && compareProgress(out[n], b) == 0 {
			out[n].LastOffset = b.LastOffset
		} else {
			out = append(out, b)
		}
		at = b.LastOffset + 1
		open = slices.DeleteFunc(open, func(b Batch) bool { return b.LastOffset < at })
	}
	return out
}

func compareProgress(a, b Batch) int {
	return cmp.Or(cmp.Compare(min(a.DeliveryState, Acknowledged), min(b.DeliveryState, Acknowledged)),
		cmp.Compare(a.DeliveryCount, b.DeliveryCount), cmp.Compare(a.DeliveryState, b.DeliveryState))
}

// updated returns s after a change. It does not modify the batches of s.
func (s State) updated(change State) State {
	if change.StartOffset != Unset {
		s.StartOffset = change.StartOffset
	}
	if change.LeaderEpoch != Unset {
		s.LeaderEpoch = change.LeaderEpoch
	}
	s.Complete, s.Batches = change.Complete, Merge(s.StartOffset, s.Batches, change.Batches)
	return s
}

// Advanced returns the result of a Read with the highest possible start offset, and with Complete counted from there.
func (s State) Advanced() State {
	complete := int64(0)
	for _, b := range s.Batches {
		switch {
		case b.DeliveryState < Acknowledged || b.DeliveryState == Archiving:
		case b.FirstOffset == s.StartOffset:
			s.StartOffset = b.LastOffset + 1
		default:
			complete += b.LastOffset - b.FirstOffset + 1
		}
	}
	s.Complete, s.Batches = int32(min(complete, math.MaxInt32)), Merge(s.StartOffset, s.Batches)
	return s
}
