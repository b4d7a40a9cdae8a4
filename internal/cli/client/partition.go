package client

import (
	"cmp"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/cli/javacompat"
)

// A TopicPartition names a partition.
type TopicPartition struct {
	Topic     string
	Partition int32
}

func (p TopicPartition) String() string { return javacompat.PartitionName(p.Topic, p.Partition) }

// JavaHash is TopicPartition.hashCode.
func (p TopicPartition) JavaHash() uint32 {
	return 31*(31+uint32(p.Partition)) + javacompat.HashCode(p.Topic)
}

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
