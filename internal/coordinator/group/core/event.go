package core

import "strings"

// EventKind says what happened to a group.
type EventKind string

const (
	EventJoined    EventKind = "joined"    // a member joined
	EventLeft      EventKind = "left"      // a member left by its own request
	EventTimedOut  EventKind = "timed out" // a member was removed: Cause says by which timeout
	EventReplaced  EventKind = "replaced"  // a static member rejoined under a new id
	EventRebalance EventKind = "rebalance" // a rebalance began, or a new target was made: Cause says why
	EventStable    EventKind = "stable"    // a generation has its assignment
	EventEmpty     EventKind = "empty"     // the last member is gone
	EventDeleted   EventKind = "deleted"   // the group is gone
	EventExpired   EventKind = "expired"   // offsets expired: Cause says why, Count how many
	EventMigrated  EventKind = "migrated"  // the group changed its protocol: Cause says which way

	// EventBeyondEnd reports committed offsets beyond the log end offset. The group would skip the records that get those offsets.
	EventBeyondEnd EventKind = "offset beyond log end"
)

// CauseForced is the cause of a rebalance that a test has asked for.
const CauseForced = "a test forced it"

// An Event tells an operator what happened to a group and why.
type Event struct {
	Group      string
	Kind       EventKind
	Member     string // its id; empty: the group as a whole
	Instance   string // of a static member
	Generation int32  // or group epoch
	Topic      string // of an EventBeyondEnd
	Cause      string // for people; no code decides by it
	Count      int
}

// maxCause bounds a cause, which may quote the reason that a member sent.
const maxCause = 256

// Emit reports an event. It copies the strings, which may be views of a request.
func (s *Env) Emit(e Event) {
	e.Group = strings.Clone(e.Group)
	e.Member = strings.Clone(e.Member)
	e.Instance = strings.Clone(e.Instance)
	if len(e.Cause) > maxCause {
		e.Cause = strings.ToValidUTF8(e.Cause[:maxCause], "")
	}
	e.Cause = strings.Clone(e.Cause)
	s.OnEvent(e)
}
