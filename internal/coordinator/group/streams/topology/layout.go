package topology

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/kmeta"
)

// Status codes of a heartbeat response.
const (
	StaleTopology int8 = iota
	MissingSourceTopics
	IncorrectlyPartitionedTopics
	MissingInternalTopics
	ShutdownApplication
	AssignmentDelayed
	MissingClientTags
)

// A Status tells a member why it has no tasks, or what it must do.
type Status = kmsg.StreamsGroupHeartbeatResponseStatus

// NewStatus formats a Status.
func NewStatus(code int8, format string, args ...any) Status {
	return Status{StatusCode: code, StatusDetail: fmt.Sprintf(format, args...)}
}

// Bounds on the work that one heartbeat can cause.
const (
	subtopologiesMax = 10_000
	tasksMax         = 1 << 20
)

// A Layout is a topology applied to the topics that exist.
type Layout struct {
	Problem *Status                         // why no task can be assigned, or nil
	Missing []kmsg.CreateTopicsRequestTopic // the internal topics to create
	Tasks   map[string]int32                // the number of tasks by subtopology

	subtopologies []kmeta.Subtopology
	existing      map[string]int32 // partition counts
	decided       map[string]int32 // the same, for internal topics
}

// Ready reports whether tasks can be assigned.
func (l *Layout) Ready() bool { return l.Problem == nil }

// NewLayout decides the partition counts of internal topics. existing has the counts of the topics that exist.
// invalid is the message of STREAMS_INVALID_TOPOLOGY, or "".
func NewLayout(t *Topology, existing map[string]int32) (l *Layout, invalid string) {
	if invalid = checkForm(t); invalid != "" {
		return nil, invalid
	}
	l = &Layout{Tasks: map[string]int32{}, subtopologies: sorted(t), existing: existing, decided: map[string]int32{}}
	var missing []string
	for _, s := range l.subtopologies {
		missing = append(missing, slices.DeleteFunc(slices.Clone(s.SourceTopics), func(topic string) bool {
			return existing[topic] > 0
		})...)
	}
	if len(missing) > 0 {
		l.fail(MissingSourceTopics, "Source topics %s are missing.", Summarize(missing))
		return l, ""
	}
	if invalid = l.sizeRepartitionTopics(); invalid != "" {
		return nil, invalid
	}
	for _, s := range l.subtopologies {
		for _, g := range s.CopartitionGroups {
			l.copartition(s, g)
		}
	}
	if invalid = l.countTasks(); invalid != "" {
		return nil, invalid
	}
	l.findMissing()
	return l, ""
}

func checkForm(t *Topology) string {
	if t.Epoch < 0 || len(t.Subtopologies) > subtopologiesMax {
		return fmt.Sprintf("A topology must have a non-negative epoch and at most %d subtopologies.", subtopologiesMax)
	}
	seen := map[string]bool{}
	for _, s := range t.Subtopologies {
		if seen[s.SubtopologyID] {
			return "Subtopology " + s.SubtopologyID + " appears twice."
		}
		seen[s.SubtopologyID] = true
		for _, topic := range s.StateChangelogTopics {
			if topic.Partitions != 0 {
				return fmt.Sprintf("Changelog topic %s must have an undefined partition count, but it is set to %d.",
					topic.Name, topic.Partitions)
			}
		}
		outside := func(indexes []int16, n int) bool {
			return slices.ContainsFunc(indexes, func(i int16) bool { return i < 0 || int(i) >= n })
		}
		for _, g := range s.CopartitionGroups {
			if outside(g.SourceTopics, len(s.SourceTopics)) || outside(g.RepartitionSourceTopics, len(s.RepartitionSourceTopics)) {
				return "A copartition group of subtopology " + s.SubtopologyID + " names a topic that the subtopology does not have."
			}
		}
	}
	return ""
}

// fail records a problem, unless there is an earlier one.
func (l *Layout) fail(code int8, format string, args ...any) {
	if l.Problem == nil {
		l.Problem = new(NewStatus(code, format, args...))
	}
}

func (l *Layout) partitions(topic string) int32 { return cmp.Or(l.existing[topic], l.decided[topic]) }

// sizeRepartitionTopics gives each repartition topic without a fixed count the largest count among the inputs of its writer.
func (l *Layout) sizeRepartitionTopics() (invalid string) {
	for _, s := range l.subtopologies {
		for _, t := range s.RepartitionSourceTopics {
			l.decided[t.Name] = cmp.Or(t.Partitions, l.decided[t.Name])
		}
	}
	for pending := slices.Clone(l.subtopologies); len(pending) > 0; {
		before := len(pending)
		if pending = slices.DeleteFunc(pending, l.sizeSinks); len(pending) == before {
			return "Failed to compute number of partitions for all repartition topics. " +
				"There may be loops in the topology that cannot be resolved."
		}
	}
	for _, count := range l.decided {
		if count <= 0 {
			return "Failed to compute number of partitions for all repartition topics, " +
				"because a repartition source topic is never used as a sink topic."
		}
	}
	return ""
}

func (l *Layout) sizeSinks(s kmeta.Subtopology) (done bool) {
	var count int32
	for _, t := range s.SourceTopics {
		count = max(count, l.existing[t])
	}
	for _, t := range s.RepartitionSourceTopics {
		count = max(count, l.decided[t.Name])
	}
	for _, sink := range s.RepartitionSinkTopics {
		if l.decided[sink] = cmp.Or(l.decided[sink], count); l.decided[sink] == 0 {
			return false
		}
	}
	return true
}

// copartition gives joined topics one partition count: that of the source topics, else a fixed one, else the largest.
func (l *Layout) copartition(s kmeta.Subtopology, g kmeta.CopartitionGroup) {
	sources := map[string]int32{}
	fixed := map[string]int32{}
	count := int32(0)
	for _, i := range g.SourceTopics {
		sources[s.SourceTopics[i]] = l.existing[s.SourceTopics[i]]
	}
	for _, i := range g.RepartitionSourceTopics {
		t := s.RepartitionSourceTopics[i]
		count = max(count, l.partitions(t.Name))
		if t.Partitions != 0 {
			fixed[t.Name] = t.Partitions
		}
	}
	if len(sources) == 0 {
		sources = fixed
	}
	switch counts := slices.Compact(slices.Sorted(maps.Values(sources))); {
	case len(counts) > 1:
		list := convert(slices.Sorted(maps.Keys(sources)), func(t string) string { return fmt.Sprintf("%s=%d", t, sources[t]) })
		l.fail(IncorrectlyPartitionedTopics, "Following topics do not have the same number of partitions: [{%s}]", strings.Join(list, ", "))
	case len(counts) == 1:
		count = counts[0]
	}
	for _, i := range g.RepartitionSourceTopics {
		t := s.RepartitionSourceTopics[i]
		l.decided[t.Name] = count
		if t.Partitions != 0 && t.Partitions != count {
			l.fail(IncorrectlyPartitionedTopics,
				"Number of partitions [%d] of repartition topic [%s] doesn't match number of partitions [%d] of the source topic.",
				t.Partitions, t.Name, count)
		}
	}
}

// countTasks also sizes the changelog topics, which have a partition for each task.
func (l *Layout) countTasks() (invalid string) {
	total := 0
	for _, s := range l.subtopologies {
		counts := convert(Inputs(s), l.partitions)
		if len(counts) == 0 {
			return "No source topics found for subtopology " + s.SubtopologyID
		}
		tasks := slices.Max(counts)
		if total += int(tasks); total > tasksMax {
			return fmt.Sprintf("The topology has more than %d tasks.", tasksMax)
		}
		l.Tasks[s.SubtopologyID] = tasks
		for _, t := range s.StateChangelogTopics {
			l.decided[t.Name] = tasks
		}
	}
	return ""
}

func (l *Layout) findMissing() {
	missing := map[string]kmsg.CreateTopicsRequestTopic{}
	for _, s := range l.subtopologies {
		for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
			switch have, want := l.existing[t.Name], l.decided[t.Name]; {
			case have == 0:
				missing[t.Name] = kmsg.CreateTopicsRequestTopic{
					Topic: t.Name, NumPartitions: want, ReplicationFactor: cmp.Or(t.ReplicationFactor, -1),
					Configs: convert(t.TopicConfigs, func(c kmeta.StreamsConfig) kmsg.CreateTopicsRequestTopicConfig {
						return kmsg.CreateTopicsRequestTopicConfig{Name: c.Key, Value: &c.Value}
					}),
				}
			case have != want:
				l.fail(IncorrectlyPartitionedTopics,
					"Existing topic %s has different number of partitions: expected %d, found %d", t.Name, want, have)
			}
		}
	}
	if topics := slices.Sorted(maps.Keys(missing)); l.Ready() && len(topics) > 0 {
		l.Missing = convert(topics, func(name string) kmsg.CreateTopicsRequestTopic { return missing[name] })
		l.fail(MissingInternalTopics, "Internal topics are missing: %s", Summarize(topics))
	}
}

// Summarize names the first few of some topics.
func Summarize(topics []string) string {
	const shown = 3
	if topics = slices.Compact(slices.Sorted(slices.Values(topics))); len(topics) > shown {
		return fmt.Sprintf("%s and %d additional topics", strings.Join(topics[:shown], ", "), len(topics)-shown)
	}
	return strings.Join(topics, ", ")
}

// Endpoint lists the input partitions of a member's tasks, for interactive queries.
func (l *Layout) Endpoint(e *kmeta.StreamsEndpoint, tasks Tasks) kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint {
	type (
		active  = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointActivePartition
		standby = kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpointStandbyPartition
	)
	inputs := func(lists []kmsg.TaskIDs) (all []active) {
		for _, list := range lists {
			i := slices.IndexFunc(l.subtopologies, func(s kmeta.Subtopology) bool { return s.SubtopologyID == list.SubtopologyID })
			if i < 0 {
				continue
			}
			for _, topic := range Inputs(l.subtopologies[i]) {
				n, _ := slices.BinarySearch(list.Partitions, l.existing[topic])
				all = append(all, active{Topic: topic, Partitions: list.Partitions[:n]})
			}
		}
		return all
	}
	return kmsg.StreamsGroupHeartbeatResponsePartitionsByUserEndpoint{
		UserEndpoint: kmsg.Endpoint{Host: e.Host, Port: e.Port}, ActivePartitions: inputs(tasks.IDs(false)),
		StandbyPartitions: convert(inputs(tasks.IDs(true)), func(a active) standby { return standby(a) }),
	}
}
