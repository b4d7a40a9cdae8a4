package core

import (
	"io"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// A Group is the members of one group id under one protocol.
type Group interface {
	// Listing returns the group's type, protocol type and state, as ListGroups shows them.
	Listing() (groupType, protocolType, state string)
	// Size is the number of members, including those that have an id and have not joined yet.
	Size() int
	// Empty reports whether the group has no member and expects none.
	Empty() bool
	// Subscribed reports whether a member may consume a topic, whose offsets must then be kept.
	Subscribed(topic string) bool
	// Roster lists the members that consume and commit offsets.
	Roster() Roster
	// MayCommit checks the sender of an OffsetCommit or TxnOffsetCommit.
	MayCommit(now time.Time, c Committer) Permission
	// MayFetch returns the error code for the sender of an OffsetFetch.
	MayFetch(memberID string, epoch int32) int16
	// Tombstones appends the records that delete the group, which is empty.
	Tombstones(recs []Record) []Record

	// Loaded starts the timers of a group that was replayed.
	Loaded(now time.Time)

	// CheckInvariants panics if the group breaks an invariant of its package.
	CheckInvariants()
	// Dump writes the state that only replay may change, in a fixed order.
	Dump(w io.Writer)
}

// Epochs with a meaning.
const (
	LeaveEpoch       = -1
	StaticLeaveEpoch = -2
	// NewGroupEpoch is before the first record: Kafka's first group epoch is 2.
	NewGroupEpoch = 1
)

// A Committer is the sender of a commit.
type Committer struct {
	MemberID      string
	InstanceID    *string
	Epoch         int32 // or generation
	Version       int16 // of OffsetCommit; math.MaxInt16 for TxnOffsetCommit
	Transactional bool
	OldCodes      bool // the sender expects ILLEGAL_GENERATION instead of GROUP_ID_NOT_FOUND and STALE_MEMBER_EPOCH
}

// A Permission says which partitions a Committer may commit. The zero value allows all.
type Permission struct {
	// Code refuses every partition that Owns does not accept.
	Code int16
	// Owns is set for a member with an older epoch, which may commit the partitions that it already had then.
	Owns func(t *metadata.Topic, partition int32) bool
}

// CodeFor returns the error code for a partition.
func (p Permission) CodeFor(t *metadata.Topic, partition int32) int16 {
	if p.Owns != nil && p.Owns(t, partition) {
		return 0
	}
	return p.Code
}
