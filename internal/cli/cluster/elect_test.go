package cluster

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"
)

func TestElectTakesOneMeaningOfAName(t *testing.T) {
	existing := []kmsg.MetadataResponseTopic{
		{Topic: new("orders"), Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 0}, {Partition: 1}}},
		{Topic: new("orders-1"), Partitions: []kmsg.MetadataResponseTopicPartition{{Partition: 0}}},
	}
	for _, c := range []struct{ names, topics, want string }{
		{"orders", "", "[orders-0 orders-1]"},
		{"orders-0", "", "[orders-0]"},
		{"orders-1-0", "", "[orders-1-0]"},
		{"orders:1", "", "[orders-1]"},
		{"", "orders-1", "[orders-1-0]"},
		{"orders-0 orders-1", "", "write orders:1 for the partition, or --topic orders-1 for the topic"},
		{"orders-2", "", `there is no topic or partition "orders-2"`},
		{"", "orders-0", `there is no topic "orders-0"`},
	} {
		chosen, err := choosePartitions(existing, strings.Fields(c.names), strings.Fields(c.topics))
		got := fmt.Sprint(slices.Sorted(maps.Keys(chosen)))
		if err != nil {
			got = err.Error()
		}
		if !strings.Contains(got, c.want) {
			t.Errorf("%q and --topic %q give %s, want %s", c.names, c.topics, got, c.want)
		}
	}
}
