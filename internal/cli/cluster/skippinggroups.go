package cluster

import (
	"context"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/transfer"
)

// The group offsets are read for this long before an election, and after it if a coordinator was among the partitions without a leader.
const groupsWaitBefore, groupsWaitAfter = 2 * time.Second, 10 * time.Second

// watchGroups precedes an election, because producers and consumers resume with it, and the lag then shows nothing.
// The function that it returns names the groups whose offsets lie beyond the elected logs.
func (c *clusterCommand) watchGroups(ctx context.Context, plan electionPlan) (show func(elected []client.TopicPartition)) {
	if !plan.mayLose() {
		return func([]client.TopicPartition) {}
	}
	ends := transfer.Offsets{}
	for _, e := range plan.possible {
		if best := e.Replica(e.Best).Log; best != nil {
			ends[client.TopicPartition{Topic: e.Topic, Partition: e.Partition}] = int64(best.End)
		}
	}
	groups, err := c.readGroups(ctx, ends, groupsWaitBefore)
	return func(elected []client.TopicPartition) {
		electedEnds := transfer.Offsets{}
		for _, p := range elected {
			if end, known := ends[p]; known {
				electedEnds[p] = end
			}
		}
		if len(electedEnds) == 0 {
			return
		}
		if err != nil {
			groups, err = c.readGroups(ctx, ends, groupsWaitAfter)
		}
		if err != nil {
			fmt.Fprintln(c.env.Stderr, "Warning: The groups were not checked:", command.Printable(err.Error()))
			c.say("A group that had read dropped records skips new ones. Compare its offset with those in quire cluster losses.")
			return
		}
		c.showSkipping(groups, electedEnds)
	}
}

func (c *clusterCommand) readGroups(ctx context.Context, ends transfer.Offsets, limit time.Duration) (groups []transfer.Group, _ error) {
	direct, closePool, err := c.admin.Direct()
	if err != nil {
		return nil, err
	}
	defer closePool()
	var logs []transfer.Log
	for p := range ends {
		logs = append(logs, transfer.Log{TopicPartition: p})
	}
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	cluster := &transfer.Cluster{Direct: direct}
	err = client.Retry{}.Do(ctx, func() error {
		v, err := cluster.View(ctx)
		if err != nil {
			return err
		}
		groups, err = cluster.AllGroupOffsets(ctx, v, logs)
		return err
	})
	return groups, err
}

func (c *clusterCommand) showSkipping(groups []transfer.Group, ends transfer.Offsets) {
	for _, g := range groups {
		for _, o := range g.Offsets {
			end, elected := ends[client.TopicPartition{Topic: o.Topic, Partition: o.Partition}]
			if !elected || o.Offset <= end {
				continue
			}
			name := command.Printable(textfile.ShellQuote(g.Name))
			c.say("Group %s had read dropped records, and would skip the new offsets %d to %d of %s-%d. Stop its consumers, and run:",
				name, end, o.Offset-1, o.Topic, o.Partition)
			c.say("  quire group reset --topic %s:%d --to-offset %d --yes -- %s", o.Topic, o.Partition, end, name)
		}
	}
}
