package admin

import (
	"cmp"
	"net/http"
	"slices"
	"strconv"
	"time"

	"github.com/quire-log/quire/internal/storage"
)

// eventsShownMax bounds one response of /events.
const eventsShownMax = 1000

// A StorageEvent is one entry of /events: a storage.Event, such as a roll, a deletion or a truncation.
type StorageEvent struct {
	At        int64             `json:"at"`        // ms
	Partition string            `json:"partition"` // "" for an event of a whole log directory
	Kind      storage.EventKind `json:"kind"`
	Offset    storage.Offset    `json:"offset"` // -1 if the event has none
	Cause     string            `json:"cause"`
	Node      *int32            `json:"node,omitempty"` // omitted if the cluster has only one broker
}

// showEvents answers /events?[topic=T][&partition=P][&kind=K][&limit=N].
func (a *Server) showEvents(w http.ResponseWriter, r *http.Request) { writeJSON(w, a.storageEvents(r)) }

// storageEvents returns the events of all brokers that match the query, the newest first.
func (a *Server) storageEvents(r *http.Request) []StorageEvent {
	limit, err := strconv.Atoi(r.FormValue("limit"))
	if err != nil || limit <= 0 || limit > eventsShownMax {
		limit = eventsShownMax
	}
	topic := r.FormValue("topic")
	partition := r.FormValue("partition")
	kind := r.FormValue("kind")
	matches := func(e *storage.Event) bool {
		return (topic == "" || e.Partition.Topic == topic) &&
			(kind == "" || string(e.Kind) == kind) &&
			(partition == "" || partition == strconv.Itoa(int(e.Partition.Partition)))
	}
	all := []StorageEvent{}
	var node *int32
	if isLocal(r) || len(a.peers.of(r)) > 0 {
		node = &a.node.ID
	}
	for _, e := range a.node.StorageEvents.Last(limit, matches) {
		shown := StorageEvent{At: e.At.UnixMilli(), Kind: e.Kind, Offset: e.Offset, Cause: e.Cause, Node: node}
		if e.Partition.Topic != "" {
			shown.Partition = e.Partition.String()
		}
		all = append(all, shown)
	}
	all = append(all, gather(a.peers, r, func(err error) StorageEvent {
		return StorageEvent{At: time.Now().UnixMilli(), Kind: eventUnreachable, Offset: -1, Cause: err.Error()}
	})...)
	slices.SortStableFunc(all, func(x, y StorageEvent) int { return cmp.Compare(y.At, x.At) })
	return all[:min(len(all), limit)]
}
