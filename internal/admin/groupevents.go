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

// GroupEvents remembers what happened to groups, the last events of them, so that an operator can see why a group rebalanced.
type GroupEvents struct {
	// mu guards the ring. Nothing is taken under it.
	mu   lock.Mutex
	ring []GroupEvent
	next int // where the next event goes, once the ring is full; before, 0
}

// A GroupEvent is an event as the admin listener shows it.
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

	// Of an offset out of range, and of Count records from Position on that reached the delivery limit:
	Client    string `json:"client,omitempty"`
	Host      string `json:"host,omitempty"`
	Topic     string `json:"topic,omitempty"`
	Partition *int32 `json:"partition,omitempty"`
	Position  *int64 `json:"position,omitempty"` // the offset that the client asked for
	Skipped   *int64 `json:"skipped,omitempty"`  // offsets from there to the log's start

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

// list are the events that want picks, the oldest first.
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

// showGroupEvents answers GET /groups/events[?group=G][&topic=T][&kind=K] on the admin listener. An offset out of range is a group's if
// the client that asked for it is one of its members now, and has the partition.
func (a *Server) showGroupEvents(w http.ResponseWriter, r *http.Request) {
	writeJSON(w, a.groupEvents(r))
}

func (a *Server) groupEvents(r *http.Request) []GroupEvent {
	name, topic, kind := r.FormValue("group"), r.FormValue("topic"), group.EventKind(r.FormValue("kind"))
	list := a.node.GroupEvents.list(func(e *GroupEvent) bool {
		return (name == "" || e.Group == name || e.Kind == eventOutOfRange) && (topic == "" || e.Topic == topic) && (kind == "" || e.Kind == kind)
	})
	if remote := gather(a.peers, r, func(err error) GroupEvent {
		return GroupEvent{Time: time.Now(), Group: name, Kind: eventUnreachable, Cause: err.Error()}
	}); len(remote) > 0 {
		list = append(list, remote...)
		slices.SortStableFunc(list, func(x, y GroupEvent) int { return x.Time.Compare(y.Time) })
	}
	if !isLocal(r) && a.lacksCoordinator() {
		list = append(list, GroupEvent{Time: time.Now(), Group: name, Kind: eventUnreachable, Cause: noCoordinator})
	}
	if name != "" {
		list = a.groupOfClients(name, list)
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
