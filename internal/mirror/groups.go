package mirror

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/transfer"
)

// GroupReviewInterval is how often the target's offsets are read although the source's have not changed. They can expire, and a
// group's members can leave.
const GroupReviewInterval = 15 * time.Second

func PartitionOf(o transfer.GroupOffset) client.TopicPartition {
	return client.TopicPartition{Topic: o.Topic, Partition: o.Partition}
}

// Groups returns the offsets of the chosen groups in some topics. It leaves out those of a coordinator that is moving.
func (s *Site) Groups(ctx context.Context, brokers, topics []string) ([]transfer.Group, error) {
	groups, err := s.Quick.GroupOffsets(ctx, brokers, logsNamed(topics), false)
	return groups, s.Blame(err)
}

// AllGroups is Groups for a caller that asks only once. It fails if it may have missed a group.
func (s *Site) AllGroups(ctx context.Context, v *client.View, topics []string) ([]transfer.Group, error) {
	groups, err := s.Quick.AllGroupOffsets(ctx, v, logsNamed(topics))
	return groups, s.Blame(err)
}

func logsNamed(topics []string) []transfer.Log {
	logs := make([]transfer.Log, len(topics))
	for i, topic := range topics {
		logs[i].Topic = topic
	}
	return logs
}

// Within returns the offsets in the partitions of ends, none of them beyond its end. keeps I5
func Within(groups []transfer.Group, ends transfer.Offsets) (all []transfer.Group) {
	for _, g := range groups {
		kept := transfer.Group{Name: g.Name, Share: g.Share}
		for _, o := range g.Offsets {
			if end, copied := ends[PartitionOf(o)]; copied {
				o.Offset = min(o.Offset, end)
				kept.Offsets = append(kept.Offsets, o)
			}
		}
		if len(kept.Offsets) > 0 {
			all = append(all, kept)
		}
	}
	return all
}

type GroupOffsets map[client.TopicPartition]transfer.GroupOffset

func (l *Link) TargetOffsets(ctx context.Context, wanted []transfer.Group) (map[string]GroupOffsets, error) {
	topics := map[string]bool{}
	for _, g := range wanted {
		for _, o := range g.Offsets {
			topics[o.Topic] = true
		}
	}
	brokers, err := l.Target.LiveView(ctx, metadata.MirrorTopic)
	if err != nil {
		return nil, err
	}
	groups, err := l.Target.Groups(ctx, brokers.Addresses(), slices.Collect(maps.Keys(topics)))
	present := map[string]GroupOffsets{}
	for _, g := range groups {
		present[g.Name] = GroupOffsets{}
		for _, o := range g.Offsets {
			present[g.Name][PartitionOf(o)] = o
		}
	}
	return present, err
}
