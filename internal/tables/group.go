package tables

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
)

// This file copies a table's offsets to a consumer group, for its lag and for holds. quire erase also finds the table there.

// GroupPrefix begins the name of the consumer group that shows the offsets of a store's tables.
const GroupPrefix = "quire-table-"

// announcedMax keeps an Announcement within the default of offset.metadata.max.bytes.
const announcedMax = 64

// GroupOf returns the name of that group.
func GroupOf(store objectstore.Atomic) string {
	sum := sha256.Sum256([]byte(store.Location()))
	return fmt.Sprintf("%s%x", GroupPrefix, sum[:4])
}

// An Announcement is the metadata of the offset of a topic's first partition.
type Announcement struct {
	Group    string   `json:"-"`
	Location string   `json:"location"`
	Erased   []string `json:"erased,omitempty"` // the ids of the last requests that the table has applied
}

// HasApplied reports whether the table has applied one of its topic's erase requests, whose ids are in the order of their times.
func (a Announcement) HasApplied(id string, all []string) bool {
	later := all[slices.Index(all, id)+1:]
	upToIt := all[:len(all)-len(later)]
	isOlder := len(a.Erased) == announcedMax && !slices.ContainsFunc(upToIt, a.lists) && slices.ContainsFunc(later, a.lists)
	return a.lists(id) || isOlder
}

func (a Announcement) lists(id string) bool { return slices.Contains(a.Erased, id) }

func (t *table) announce(ctx context.Context, found *topic) error {
	if !t.state.isOf(found) {
		return nil
	}
	erased := t.state.Erased
	metadata, err := json.Marshal(Announcement{Location: t.Store.Location(), Erased: erased[max(len(erased)-announcedMax, 0):]})
	if err != nil {
		return err
	}
	g := transfer.Group{Name: GroupOf(t.Store)}
	for i, p := range t.state.Partitions {
		g.Offsets = append(g.Offsets, transfer.GroupOffset{Topic: t.name, Partition: int32(i), Offset: p.Next})
	}
	g.Offsets[0].Metadata = string(metadata)
	text := fmt.Sprint(g)
	if text == t.announced {
		return nil
	}
	t.announced = text
	return client.Needs(t.Cluster.SetOffsets(ctx, g, ""), "Read on group "+g.Name)
}

// Find returns the tables of topics, as far as the groups that the caller may describe show them.
// It waits for a coordinator that is loading or moving, until ctx ends.
func Find(ctx context.Context, direct *client.Direct, topics []string) (map[string][]Announcement, error) {
	c := &transfer.Cluster{Direct: direct, ChoosesGroup: func(name string) bool { return strings.HasPrefix(name, GroupPrefix) }}
	var logs []transfer.Log
	for _, topic := range topics {
		logs = append(logs, transfer.Log{TopicPartition: client.TopicPartition{Topic: topic}})
	}
	var groups []transfer.Group
	err := client.Retry{}.Do(ctx, func() error {
		v, err := c.AnyBroker().View(ctx, topics...)
		if err != nil {
			return err
		}
		groups, err = c.AllGroupOffsets(ctx, v, logs)
		return err
	})
	found := map[string][]Announcement{}
	for _, g := range groups {
		for _, o := range g.Offsets {
			a := Announcement{Group: g.Name}
			if o.Partition == 0 && json.Unmarshal([]byte(o.Metadata), &a) == nil {
				found[o.Topic] = append(found[o.Topic], a)
			}
		}
	}
	return found, err
}
