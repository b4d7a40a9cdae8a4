package groups

import (
	"context"
	"maps"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// readings are what a run has read from the cluster. The tools treat one group after the other, as Kafka's do, but the first
// question about a group is asked for all of them.
type readings struct {
	chosen []string // the groups that the run acts on

	commits      client.Answers[[]client.CommittedOffset]
	coordinators client.Answers[client.Coordinator]
	shareOffsets client.Answers[[]client.ShareOffset]
	streams      client.Answers[*client.StreamsGroup]
	partitions   map[client.TopicPartition]bool // of the topics that the streams groups read

	offsets map[int64]map[client.TopicPartition]int64 // by timestamp
	topics  map[string]*kmsg.MetadataResponse         // by the list of their names
}

func newReadings() *readings {
	return &readings{offsets: map[int64]map[client.TopicPartition]int64{}, topics: map[string]*kmsg.MetadataResponse{}}
}

func (c *groupsCommand) committedBy(ctx context.Context, id string) ([]client.CommittedOffset, error) {
	if c.read.commits == nil {
		c.read.commits = c.CommittedOffsetsOfGroups(ctx, c.read.chosen)
	}
	commits, err := c.read.commits.Of(id)
	return slices.Clone(commits), err
}

func (c *groupsCommand) coordinatorOf(ctx context.Context, id string) (client.Coordinator, error) {
	if c.read.coordinators == nil {
		c.read.coordinators = c.FindCoordinators(ctx, "findCoordinator", c.read.chosen)
	}
	return c.read.coordinators.Of(id)
}

func (c *groupsCommand) shareOffsetsOf(ctx context.Context, id string) ([]client.ShareOffset, error) {
	if c.read.shareOffsets == nil {
		c.read.shareOffsets = c.ShareOffsets(ctx, c.read.chosen)
	}
	return c.read.shareOffsets.Of(id)
}

func (c *groupsCommand) describeStreams(ctx context.Context, id string) (*client.StreamsGroup, error) {
	if c.read.streams == nil {
		c.read.streams = c.DescribeStreamsGroups(ctx, c.read.chosen, c.set.Has("topology"))
	}
	return c.read.streams.Of(id)
}

// existing drops the partitions that the cluster does not have. They are those of a group that describeStreams has returned.
func (c *groupsCommand) existing(ctx context.Context, assigned []client.TopicPartition) (_ []client.TopicPartition, err error) {
	if c.read.partitions == nil {
		c.read.partitions, err = c.ExistingPartitions(ctx, client.AssignedInStreams(c.read.streams))
	}
	return slices.DeleteFunc(assigned, func(p client.TopicPartition) bool { return !c.read.partitions[p] }), err
}

// offsetsAt is ListOffsets, but asks only for the partitions whose offset it has not found before.
func (c *groupsCommand) offsetsAt(
	ctx context.Context, partitions []client.TopicPartition, timestamp int64,
) (map[client.TopicPartition]int64, error) {
	known := c.read.offsets[timestamp]
	if known == nil {
		known = map[client.TopicPartition]int64{}
		c.read.offsets[timestamp] = known
	}
	offsets := make(map[client.TopicPartition]int64, len(partitions))
	var wanted []client.TopicPartition
	for _, p := range partitions {
		if offset, ok := known[p]; ok {
			offsets[p] = offset
		} else {
			wanted = append(wanted, p)
		}
	}
	found, err := c.ListOffsets(ctx, wanted, timestamp)
	maps.Copy(known, found)
	maps.Copy(offsets, found)
	return offsets, err
}

// describeTopics is Metadata, but asks only once for the same topics.
func (c *groupsCommand) describeTopics(ctx context.Context, names []string) (*kmsg.MetadataResponse, error) {
	key := strings.Join(names, ",")
	if known := c.read.topics[key]; known != nil {
		return known, nil
	}
	resp, err := c.Metadata(ctx, "describeTopics", names)
	c.read.topics[key] = resp
	return resp, err
}
