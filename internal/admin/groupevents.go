package admin

import (
	"net/http"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/coordinator/group"
)

// groupEventsMax is how many events are remembered.
const groupEventsMax = 4096

// GroupEvents keeps the latest events of this broker's groups, so that an operator can see why a group rebalanced.
type GroupEvents struct {
	// mu guards the ring. No other lock is taken under it.
	mu   lock.Mutex
	ring []GroupEvent
	next int // the index of the oldest event, which the next one overwrites once the ring is full
}

// A GroupEvent is one entry of /groups/events.
type GroupEvent struct {
	Time       time.Time       `json:"time"`
	Group      string          `json:"group,omitempty"`
	Kind       group.EventKind `json:"kind"`
	Member     string          `json:"member,omitempty"`
	Instance   string          `json:"instance,omitempty"`
	Generation int32           `json:"generation"`
	Reason     string          `json:"reason,omitempty"`
	Cause      string          `json:"cause,omitempty"`
	Count      int             `json:"count,omitempty"`

	// The fields below are set for an offset that is out of range, and for records that have reached a share group's delivery limit.
	// For the latter, Position is the first of Count records.
	Client    string `json:"client,omitempty"`
	Host      string `json:"host,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Position  *int64 `json:"position,omitempty"` // the offset that the client asked for
	Skipped   *int64 `json:"skipped,omitempty"`  // the number of offsets from Position to the log start offset

	// CauseTopic is the topic that Cause is about, for the ACL check. Only the answer to a local query has it.
	CauseTopic string `json:"causeTopic,omitempty"`
}

// Add records an event.
func (e *GroupEvents) Add(x group.Event) {
	e.put(GroupEvent{
		Time: time.Now(), Group: x.Group, Kind: x.Kind, Member: x.Member, Instance: x.Instance, Generation: x.Generation,
		Cause: x.Cause, CauseTopic: x.Topic, Count: x.Count,
	})
}

func (e *GroupEvents) put(ev GroupEvent) {
	e.mu.Lock()
	defer e.mu.Unlock()
	if len(e.ring) < groupEventsMax {
		e.ring = append(e.ring, ev)
		return
	}
	e.ring[e.next] = ev
	e.next = (e.next + 1) % groupEventsMax
}

// list returns the events that want accepts, the oldest first.
func (e *GroupEvents) list(want func(*GroupEvent) bool) []GroupEvent {
	e.mu.Lock()
	defer e.mu.Unlock()
	list := []GroupEvent{}
	for i := range e.ring {
		if ev := e.ring[(e.next+i)%len(e.ring)]; want(&ev) {
			list = append(list, ev)
		}
	}
	return list
}

// showGroupEvents answers GET /groups/events[?group=G][&topic=T][&kind=K]. A fetch does not name its group. So an offset that is
// out of range counts for a group if the client is now a member of that group, and is assigned the partition.
func (a *Server) showGroupEvents(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, a.groupEvents(r))
}

func (a *Server) groupEvents(r *http.Request) []GroupEvent {
	name := r.FormValue("group")
	topic := r.FormValue("topic")
	kind := group.EventKind(r.FormValue("kind"))
	list := a.node.GroupEvents.list(func(e *GroupEvent) bool {
		mayBeOfGroup := name == "" || e.Group == name || e.Kind == eventOutOfRange
		return mayBeOfGroup && (topic == "" || e.Topic == topic) && (kind == "" || e.Kind == kind)
	})
	remote := gather(a.peers, r, func(err error) GroupEvent {
		return GroupEvent{Time: time.Now(), Group: name, Kind: eventUnreachable, Cause: err.Error()}
	})
	if len(remote) > 0 {
		list = append(list, remote...)
		slices.SortStableFunc(list, func(x, y GroupEvent) int { return x.Time.Compare(y.Time) })
	}
	if !isLocal(r) && a.lacksCoordinator() {
		list = append(list, GroupEvent{Time: time.Now(), Group: name, Kind: eventUnreachable, Cause: noCoordinator})
	}
	if name != "" {
		list = a.attributeToGroup(name, list)
	}
	list = slices.DeleteFunc(list, func(e GroupEvent) bool { return hiddenEvent(r, e) })
	img := a.node.Image()
	for i := range list {
		list[i].Cause = withoutHiddenTopics(r, img, list[i].Cause)
		if !isLocal(r) {
			list[i].CauseTopic = ""
		}
	}
	return list[max(len(list)-groupEventsMax, 0):]
}
