package admin

import (
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// eventOutOfRange means that a client asked for an offset that a partition does not have.
// The consumer then continues where its auto.offset.reset says.
const eventOutOfRange group.EventKind = "out of range"

// The reasons why an offset is out of range.
const (
	goneByRetention = "retention"     // a retention config of the topic deleted it
	goneByRequest   = "DeleteRecords" // a request deleted it
	goneByTruncate  = "truncation"    // the log was truncated below it
	goneWithTopic   = "recreated"     // the topic was deleted and recreated
	neverExisted    = "never existed" // the log has not reached it
	goneLongAgo     = "unknown"       // no retained event of this broker explains its deletion
)

// repeatWindow is the number of recent events that countRepeat searches.
const repeatWindow = 64

// OffsetOutOfRange records that a client asked for an offset that a partition does not have.
func (ob *Observer) OffsetOutOfRange(c group.Client, p *replica.Partition, offset int64) {
	log := p.Log()
	if log == nil {
		return
	}
	tp := p.TopicPartition()
	e := GroupEvent{
		Time: time.Now(), Kind: eventOutOfRange, Count: 1,
		Client: strings.Clone(c.ID), Host: c.Host, Topic: tp.Topic, Partition: &tp.Partition, Position: &offset,
	}
	if ob.groupEvents.countRepeat(&e) {
		return
	}
	start := int64(log.StartOffset())
	skipped := max(0, start-offset)
	e.Skipped = &skipped
	e.Reason, e.Cause = ob.whyMissing(tp, offset, start, int64(p.HighWatermark()))
	ob.groupEvents.put(e)
}

// whyMissing searches the storage events for the reason why an offset lies outside [start, end].
func (ob *Observer) whyMissing(tp storage.TopicPartition, offset, start, end int64) (reason, cause string) {
	last := func(want func(e *storage.Event) bool) []storage.TimedEvent {
		return ob.storageEvents.Last(outOfRangeEvents, func(e *storage.Event) bool { return e.Partition == tp && want(e) })
	}
	if offset < start {
		moved := last(func(e *storage.Event) bool { return e.Kind == storage.EventLogStart && int64(e.Offset) > offset })
		if len(moved) == 0 {
			return goneLongAgo, fmt.Sprintf("the log begins at %d; the deletion is older than the retained events", start)
		}
		first := moved[len(moved)-1] // the oldest of these events is the one that deleted the offset
		switch first.MovedBy {
		case storage.MovedByRetention:
			reason = goneByRetention
		case storage.MovedByRequest:
			reason = goneByRequest
		case storage.MovedByLeader: // only the leader of that time knew why
			reason = goneLongAgo
		}
		return reason, fmt.Sprintf("the log begins at %d; at %s its start moved to %d: %s",
			start, first.At.UTC().Format(time.RFC3339), first.Offset, first.Cause)
	}
	cut := last(func(e *storage.Event) bool {
		shortened := e.Kind == storage.EventTruncate || e.Kind == storage.EventRecover
		return e.Kind == storage.EventDeleteLog || (shortened && e.Offset >= 0 && int64(e.Offset) <= offset)
	})
	if len(cut) == 0 {
		return neverExisted, fmt.Sprintf("the log ends at %d", end)
	}
	reason = goneByTruncate
	if cut[0].Kind == storage.EventDeleteLog {
		reason = goneWithTopic
	}
	return reason, fmt.Sprintf("the log ends at %d; at %s: %s", end, cut[0].At.UTC().Format(time.RFC3339), cut[0].Cause)
}

// outOfRangeEvents bounds the storage events of a partition that whyMissing searches.
const outOfRangeEvents = 1000

// countRepeat reports whether the same client has recently asked for the same offset, and if so increments that event's count.
// So a client that retries does not fill the ring.
func (e *GroupEvents) countRepeat(x *GroupEvent) bool {
	e.mu.Lock()
	defer e.mu.Unlock()
	for i := range min(len(e.ring), repeatWindow) {
		y := &e.ring[(e.next+len(e.ring)-1-i)%len(e.ring)]
		sameClient := y.Client == x.Client && y.Host == x.Host
		if y.Kind == x.Kind && sameClient && y.Topic == x.Topic && *y.Partition == *x.Partition && *y.Position == *x.Position {
			y.Count++
			y.Time = x.Time
			return true
		}
	}
	return false
}

// attributeToGroup returns the events of the named group. It counts an event without a group for it
// if the event's client is a member of the group, and is assigned the partition.
func (a *Server) attributeToGroup(name string, events []GroupEvent) []GroupEvent {
	kept := events[:0]
	for _, e := range events {
		if e.Group == "" && a.node.Groups.IsAssigned(name, group.Client{ID: e.Client, Host: e.Host}, e.Topic, *e.Partition) {
			e.Group = name
		}
		if e.Group == name {
			kept = append(kept, e)
		}
	}
	return kept
}
