package client

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
)

// A TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (p TopicPartition) String() string { return fmt.Sprintf("%s-%d", p.Topic, p.Partition) }

func ComparePartitions(a, b TopicPartition) int {
	return cmp.Or(cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
}

// SortedPartitions are the keys of a map, in order.
func SortedPartitions[V any](of map[TopicPartition]V) []TopicPartition {
	all := make([]TopicPartition, 0, len(of))
	for p := range of {
		all = append(all, p)
	}
	slices.SortFunc(all, ComparePartitions)
	return all
}

func PartitionNames(partitions []TopicPartition, separator string) string {
	names := make([]string, len(partitions))
	for i, p := range partitions {
		names[i] = p.String()
	}
	return strings.Join(names, separator)
}

// A PartitionOffset is an offset in a partition.
type PartitionOffset struct {
	TopicPartition
	Offset int64
}

func ComparePartitionOffsets(a, b PartitionOffset) int {
	return ComparePartitions(a.TopicPartition, b.TopicPartition)
}

// TopicsOf are the topics of partitions, each once.
func TopicsOf(partitions []TopicPartition) []string {
	var topics []string
	for topic := range ByTopic(partitions) {
		topics = append(topics, topic)
	}
	return topics
}

// AssignmentText lists sorted partitions for a table, as in orders:0,1;payments:0. It is "-" for none.
func AssignmentText(partitions []TopicPartition) string {
	if len(partitions) == 0 {
		return "-"
	}
	var text strings.Builder
	for i, p := range partitions {
		switch {
		case i == 0:
			fmt.Fprintf(&text, "%s:%d", p.Topic, p.Partition)
		case p.Topic == partitions[i-1].Topic:
			fmt.Fprintf(&text, ",%d", p.Partition)
		default:
			fmt.Fprintf(&text, ";%s:%d", p.Topic, p.Partition)
		}
	}
	return text.String()
}
