package admin

import (
	"cmp"
	"context"
	"slices"

	"github.com/quire-log/quire/internal/storage"
)

// A TimelineEvent is something that happened in the cluster, once for all the brokers and partitions that it happened to.
type TimelineEvent struct {
	At         int64   `json:"at"` // ms
	Kind       string  `json:"kind"`
	Partition  string  `json:"partition"` // the first of Partitions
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
	return all[:min(len(all), limit)]
}

// summarize joins the events of a kind in one topic, or in one broker's directories. The newest, which comes first, gives the cause.
func summarize(events []StorageEvent) []TimelineEvent {
	type subject struct {
		kind storage.EventKind
		name string
	}
	all, index, counted := []TimelineEvent{}, map[subject]int{}, map[subject]bool{}
	for _, e := range events {
		s := subject{e.Kind, partitionSuffix.ReplaceAllString(e.Partition, "")}
		switch e.Kind {
		case storage.EventRoll, storage.EventScan, storage.EventLogStart, eventUnreachable: // routine, part of another event, or a finding
			continue
		}
		if e.Partition == "" {
			s.name = e.Cause
		}
		i, ok := index[s]
		if !ok {
			i, index[s] = len(all), len(all)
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
