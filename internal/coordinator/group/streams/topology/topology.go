package topology

import (
	"bytes"
	"cmp"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// A Topology is an application's subtopologies and their topics, as its record has them.
type Topology = kmeta.StreamsGroupTopologyValue

// TopologyOf converts the topology of a heartbeat. The result shares the request's strings.
func TopologyOf(in *kmsg.StreamsGroupHeartbeatRequestTopology) *Topology {
	topic := func(t kmsg.TopicInfo) kmeta.StreamsTopic {
		return kmeta.StreamsTopic{
			Name: t.Topic, Partitions: t.NumPartitions, ReplicationFactor: t.ReplicationFactor,
			TopicConfigs: convert(t.Configs, func(c kmsg.TopicInfoConfig) kmeta.StreamsConfig {
				return kmeta.StreamsConfig{Key: c.Key, Value: c.Value}
			}),
		}
	}
	t := &Topology{Epoch: in.Epoch}
	for _, s := range in.Subtopologies {
		out := kmeta.Subtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: s.SourceTopics, RepartitionSinkTopics: s.RepartitionSinkTopics,
			StateChangelogTopics:    convert(s.StateChangelogTopics, topic),
			RepartitionSourceTopics: convert(s.RepartitionSourceTopics, topic),
		}
		for _, g := range s.CopartitionGroups {
			out.CopartitionGroups = append(out.CopartitionGroups,
				kmeta.CopartitionGroup{SourceTopics: g.SourceTopics, RepartitionSourceTopics: g.RepartitionSourceTopics})
		}
		t.Subtopologies = append(t.Subtopologies, out)
	}
	return t
}

func sorted(t *Topology) []kmeta.Subtopology {
	return slices.SortedFunc(slices.Values(t.Subtopologies), func(a, b kmeta.Subtopology) int {
		return cmp.Compare(a.SubtopologyID, b.SubtopologyID)
	})
}

// Equal compares topologies, whatever the order of their subtopologies, their copartition groups, and the topics of those groups.
func Equal(a, b *Topology) bool {
	encode := func(t *Topology) []byte {
		subtopologies := sorted(t)
		for i, s := range subtopologies {
			subtopologies[i].CopartitionGroups = sortedGroups(s.CopartitionGroups)
		}
		return kmeta.AppendVersioned(nil, &Topology{Epoch: t.Epoch, Subtopologies: subtopologies}, 0)
	}
	return bytes.Equal(encode(a), encode(b))
}

// sortedGroups returns a sorted copy.
func sortedGroups(in []kmeta.CopartitionGroup) []kmeta.CopartitionGroup {
	groups := convert(in, func(g kmeta.CopartitionGroup) kmeta.CopartitionGroup {
		g.SourceTopics = slices.Sorted(slices.Values(g.SourceTopics))
		g.RepartitionSourceTopics = slices.Sorted(slices.Values(g.RepartitionSourceTopics))
		return g
	})
	slices.SortFunc(groups, func(a, b kmeta.CopartitionGroup) int {
		return cmp.Or(slices.Compare(a.SourceTopics, b.SourceTopics), slices.Compare(a.RepartitionSourceTopics, b.RepartitionSourceTopics))
	})
	return groups
}

func names(topics []kmeta.StreamsTopic) []string {
	return convert(topics, func(t kmeta.StreamsTopic) string { return t.Name })
}

// Inputs are the topics that a subtopology consumes.
func Inputs(s kmeta.Subtopology) []string {
	return slices.Concat(s.SourceTopics, names(s.RepartitionSourceTopics))
}

// Topics are all topics that a topology names, sorted.
func Topics(t *Topology) (all []string) {
	for _, s := range t.Subtopologies {
		all = append(all, slices.Concat(Inputs(s), s.RepartitionSinkTopics, names(s.StateChangelogTopics))...)
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// Consumer returns the id of the subtopology that consumes a topic. t may be nil.
func Consumer(t *Topology, topic string) (id string, found bool) {
	if t != nil {
		for _, s := range t.Subtopologies {
			if slices.Contains(Inputs(s), topic) {
				return s.SubtopologyID, true
			}
		}
	}
	return "", false
}

// Describe returns a topology for StreamsGroupDescribe, with the partition counts of l if that is ready. l may be nil.
func Describe(t *Topology, l *Layout) *kmsg.StreamsGroupDescribeResponseGroupTopology {
	topics := func(in []kmeta.StreamsTopic) []kmsg.TopicInfo {
		out := convert(in, func(t kmeta.StreamsTopic) kmsg.TopicInfo {
			if l != nil && l.Ready() {
				t.Partitions = l.decided[t.Name]
			}
			return kmsg.TopicInfo{
				Topic: t.Name, NumPartitions: t.Partitions, ReplicationFactor: t.ReplicationFactor,
				Configs: convert(t.TopicConfigs, func(c kmeta.StreamsConfig) kmsg.TopicInfoConfig {
					return kmsg.TopicInfoConfig{Key: c.Key, Value: c.Value}
				}),
			}
		})
		slices.SortFunc(out, func(a, b kmsg.TopicInfo) int { return cmp.Compare(a.Topic, b.Topic) })
		return out
	}
	d := &kmsg.StreamsGroupDescribeResponseGroupTopology{
		Epoch: t.Epoch, Subtopologies: []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{},
	}
	for _, s := range sorted(t) {
		d.Subtopologies = append(d.Subtopologies, kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology{
			SubtopologyID: s.SubtopologyID, SourceTopics: slices.Sorted(slices.Values(s.SourceTopics)),
			RepartitionSinkTopics: slices.Sorted(slices.Values(s.RepartitionSinkTopics)),
			StateChangelogTopics:  topics(s.StateChangelogTopics), RepartitionSourceTopics: topics(s.RepartitionSourceTopics),
		})
	}
	return d
}
