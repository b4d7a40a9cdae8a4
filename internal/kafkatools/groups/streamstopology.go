package groups

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// The statuses of a topology description, and the types of its nodes.
const (
	descriptionNotStored, descriptionFailed = 1, 2
	sourceNode, sinkNode                    = 1, 3
)

// describeTopologies prints what Kafka's plug-in has stored. It goes on after a group without a description.
func (c *streamsGroupsCommand) describeTopologies(ctx context.Context, ids []string) (failed error) {
	for _, id := range ids {
		g, err := c.describeStreams(ctx, id)
		switch {
		case err != nil:
			return javacompat.ExecutionException(err)
		case g.TopologyDescription != nil:
			fmt.Fprintln(c.env.Stdout, topologyText(g.TopologyDescription))
			continue
		case g.TopologyDescriptionStatus == descriptionNotStored:
			printGroupError(c.env, "No topology description is stored for streams group '"+id+"'.")
		case g.TopologyDescriptionStatus == descriptionFailed:
			printGroupError(c.env, "The broker failed to fetch the topology description for streams group '"+id+"'. See the broker logs for details.")
		default:
			printGroupError(c.env, "No topology description is available for streams group '"+id+"' (status: NOT_REQUESTED).")
		}
		failed = &command.ExitError{Code: 1}
	}
	return failed
}

// topologyText has the layout of Topology.describe in Kafka Streams.
func topologyText(d *kmsg.StreamsGroupDescribeResponseGroupTopologyDescription) string {
	var text strings.Builder
	list := func(names []string) string {
		return strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), ", ")
	}
	part := func(title string, nodes ...kmsg.TopologyDescriptionNode) {
		fmt.Fprintf(&text, "   Sub-topology: %s\n", title)
		before := map[string][]string{}
		for _, n := range nodes {
			for _, next := range n.Successors {
				before[next] = append(before[next], n.Name)
			}
		}
		for _, n := range nodes {
			to, from := "      --> "+cmp.Or(list(n.Successors), "none")+"\n", "      <-- "+cmp.Or(list(before[n.Name]), "none")+"\n"
			switch n.NodeType {
			case sourceNode:
				fmt.Fprintf(&text, "    Source: %s (topics: [%s])\n%s", n.Name, list(n.SourceTopics), to)
			case sinkNode:
				fmt.Fprintf(&text, "    Sink: %s (topic: %s)\n%s", n.Name, *cmp.Or(n.SinkTopic, new("null")), from)
			default:
				fmt.Fprintf(&text, "    Processor: %s (stores: [%s])\n%s%s", n.Name, list(n.Stores), to, from)
			}
		}
		text.WriteString("\n")
	}
	for _, s := range d.Subtopologies {
		part(s.SubtopologyID, s.Nodes...)
	}
	for i, s := range d.GlobalStores {
		part(fmt.Sprint(len(d.Subtopologies)+i, " for global store (will not generate tasks)"), s.Source, s.Processor)
	}
	return "Topologies:\n" + text.String()
}
