package admin

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

// A TimelineEvent is one event in the cluster. The same event on several brokers or partitions is listed once.
type TimelineEvent struct {
	At         int64   `json:"at"` // ms
	Kind       string  `json:"kind"`
	Partition  string  `json:"partition"` // the first affected partition; Partitions is their number
	Partitions int     `json:"partitions"`
	Brokers    []int32 `json:"brokers"`
	Cause      string  `json:"cause"`
}

// Timeline returns the latest changes of brokers and leaders, and the storage events that matter to an operator, newest first.
func (a *Server) Timeline(ctx context.Context, limit int) []TimelineEvent {
	all := summarize(a.StorageEvents(ctx, nil))
	for _, c := range slices.Backward(a.node.History.Changes()) {
		e := TimelineEvent{c.At, c.Kind, c.Partition, c.Partitions, []int32{}, c.Cause}
		if c.Broker >= 0 {
			e.Brokers = []int32{c.Broker}
		}
		all = append(all, e)
	}
	slices.SortStableFunc(all, func(x, y TimelineEvent) int { return cmp.Compare(y.At, x.At) })
	if a.node.Quorum.Status().Load().Leader < 0 {
		all = append(outageEvents(a.views.view(ctx), time.Now().UnixMilli()), all...)
	}
	return all[:min(len(all), limit)]
}

// outageEvents describes the present state of a cluster without an active controller. The metadata log cannot record that state.
func outageEvents(view *health.View, now int64) []TimelineEvent {
	if view.Outdated == nil || view.Behind {
		return nil
	}
	all := []TimelineEvent{{At: now, Kind: "no-controller", Brokers: []int32{}, Cause: view.Outdated.Error()}}
	for b := range view.Image.Brokers() {
		if !b.Fenced && view.Silent(b.ID) { // the history has the event of a fenced broker
			cause := fmt.Sprintf("it does not answer node %d: %s", view.Node, peer.Explain(view.Answers[b.ID]))
			all = append(all, TimelineEvent{At: now, Kind: "broker-silent", Brokers: []int32{b.ID}, Cause: cause})
		}
	}
	return all
}

// summarize merges the events of the same kind and topic. It merges events of whole directories if they have the same cause.
// events are ordered newest first, and the newest of a merged set gives its time and cause.
func summarize(events []StorageEvent) []TimelineEvent {
	type subject struct {
		kind storage.EventKind
		name string
	}
	all := []TimelineEvent{}
	index := map[subject]int{} // into all
	counted := map[subject]bool{}
	for _, e := range events {
		s := subject{e.Kind, partitionSuffix().ReplaceAllString(e.Partition, "")}
		switch e.Kind {
		case storage.EventRoll, storage.EventScan, storage.EventLogStart, eventUnreachable:
			// These are routine, part of another event, or already a finding.
			continue
		}
		if e.Partition == "" {
			s.name = e.Cause
		}
		i, ok := index[s]
		if !ok {
			i = len(all)
			index[s] = i
			all = append(all, TimelineEvent{e.At, string(e.Kind), e.Partition, 0, []int32{}, e.Cause})
		}
		if p := (subject{e.Kind, e.Partition}); e.Partition != "" && !counted[p] {
			counted[p] = true
			all[i].Partitions++
		}
		if e.Node != nil {
			if at, found := slices.BinarySearch(all[i].Brokers, *e.Node); !found {
				all[i].Brokers = slices.Insert(all[i].Brokers, at, *e.Node)
			}
		}
	}
	return all
}
