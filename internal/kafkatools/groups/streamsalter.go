package groups

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// delete deletes groups, and their internal topics if the options ask for that.
func (c *streamsGroupsCommand) delete(ctx context.Context) error {
	ids, err := c.ids(ctx)
	if err != nil {
		return err
	}
	states, err := statesOfType(ctx, c.Admin, "Streams")
	if err != nil {
		return javacompat.RuntimeException(err)
	}
	failed := map[string]*javacompat.Exception{}
	for _, id := range ids {
		switch state, exists := states[id]; {
		case !exists:
			failed[id] = javacompat.Throw(javacompat.IllegalArgument, "Group '"+id+"' does not exist or is not a streams group.")
		case state == "Dead":
			failed[id] = javacompat.Throw("java.lang.IllegalStateException", "Streams group '"+id+"' group state is DEAD.")
		case state != "Empty":
			failed[id] = javacompat.Throw(javacompat.KafkaErrors+"GroupNotEmptyException", "Streams group '"+id+"' is not EMPTY.")
		}
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	inner := map[string][]string{}
	if c.set.Has("delete-all-internal-topics") {
		// The topics must be found first, because a deleted group no longer names them.
		inner = c.internalTopics(ctx, slices.DeleteFunc(slices.Clone(ids), func(id string) bool { return failed[id] != nil }))
	}
	deleted, err := deleteGroups(ctx, c.Admin, "deleteStreamsGroups", ids, failed)
	if err != nil {
		return err
	}
	innerFailed := c.deleteInternal(ctx, deleted, inner)
	c.tellDeleted("streams", ".", ids, deleted, failed)
	if len(inner) == 0 || len(deleted) == 0 {
		return nil
	}
	out := c.env.Stdout
	if len(innerFailed) == 0 {
		done := slices.DeleteFunc(deleted, func(id string) bool { return inner[id] == nil })
		fmt.Fprintf(out, "Deletion of associated internal topics of the streams groups ('%s') was successful.\n", strings.Join(done, "', '"))
		return nil
	}
	fmt.Fprintln(out, "Deletion of some associated internal topics failed:")
	for _, id := range deleted {
		if e := innerFailed[id]; e != nil {
			fmt.Fprintf(out, "* Internal topics of the streams group '%s' could not be deleted due to: %s\n", id, e)
		}
	}
	return nil
}

// internalTopics returns the internal topics of the groups' applications. It prints an error for each group that it cannot describe.
func (c *streamsGroupsCommand) internalTopics(ctx context.Context, ids []string) map[string][]string {
	all := map[string][]string{}
	for _, id := range ids {
		g, err := c.describeStreams(ctx, id)
		if err != nil {
			e := javacompat.ExecutionException(err)
			printGroupError(c.env, "Retrieving internal topics failed due to "+e.Text())
			fmt.Fprintln(c.env.Stderr, e.Trace())
			return nil
		}
		for _, s := range g.Subtopologies() {
			for _, t := range slices.Concat(s.RepartitionSourceTopics, s.StateChangelogTopics) {
				switch {
				case g.Reads(t.Topic, false):
				case isInternalTopic(id, t.Topic):
					all[id] = append(all[id], t.Topic)
				default:
					printGroupError(c.env, fmt.Sprintf("The internal topic '%s' is not inferred as internal and thus will not be deleted with the group '%s'.", t.Topic, id))
				}
			}
		}
	}
	return all
}

// deleteInternal deletes the internal topics of deleted groups. It returns the failures by group.
func (c *streamsGroupsCommand) deleteInternal(
	ctx context.Context, deleted []string, inner map[string][]string,
) map[string]*javacompat.Exception {
	failed := map[string]*javacompat.Exception{}
	for _, id := range deleted {
		if len(inner[id]) == 0 {
			continue
		}
		left, err := c.DeleteTopics(ctx, inner[id])
		if err != nil {
			failed[id] = javacompat.AsException(err)
		}
		javacompat.HashMapOrder(left, func(t client.TopicError) uint32 { return javacompat.HashCode(t.Topic) }, len(inner[id]))
		for _, t := range left {
			fmt.Fprintf(c.env.Stdout, "Failed to delete internal topic: %s\n", t.Topic)
			failed[id] = javacompat.AsException(t.Err)
		}
	}
	return failed
}

// reset moves groups that have no members, or shows where they would go.
func (c *streamsGroupsCommand) reset(ctx context.Context) error {
	ids, err := c.ids(ctx)
	if err != nil {
		return err
	}
	slices.Sort(ids)
	ids = slices.Compact(ids)
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	moved := make(map[string][]client.PartitionOffset, len(ids))
	for _, id := range ids {
		g, err := c.describeStreams(ctx, id)
		switch {
		case err != nil && !client.Is(err, kerr.GroupIDNotFound):
			return javacompat.RuntimeException(javacompat.ExecutionException(err))
		case err == nil && g.State != "Empty" && g.State != "Dead":
			printGroupError(c.env, fmt.Sprintf("Assignments can only be reset if the group '%s' is inactive, but the current state is %s.", id, g.State))
			continue
		}
		if moved[id], err = c.resetStreams(ctx, id); err != nil {
			return err
		}
		if g != nil && c.set.Has("execute") {
			c.deleteInternalOf(ctx, id)
		}
	}
	switch {
	case c.set.Has("export"):
		c.exportResets(ids, moved)
	case len(ids) == 0:
		fmt.Fprintln(c.env.Stdout)
	default:
		printGroupTable(c.env.Stdout, []groupColumn{
			{title: "GROUP", width: 30, fixed: true}, {title: "TOPIC", width: 30, fixed: true}, {title: "PARTITION", width: 10, fixed: true}, {title: "NEW-OFFSET", width: 15, fixed: true},
		}, resetCells(ids, moved))
	}
	return nil
}

// resetStreams plans a group's new offsets, and commits them with --execute.
func (c *streamsGroupsCommand) resetStreams(ctx context.Context, id string) ([]client.PartitionOffset, error) {
	partitions, err := c.inputPartitions(ctx, id)
	if err != nil {
		return nil, err
	}
	var commits []client.CommittedOffset
	if c.set.Has("shift-by") || c.set.Has("to-current") {
		if commits, err = c.commitsOf(ctx, id, true); err != nil {
			return nil, err
		}
	}
	rows, err := c.resetTo(ctx, id, partitions, commits)
	if err != nil {
		return nil, err
	}
	javacompat.HashMapOrder(rows, javacompat.OffsetHash, javacompat.HashMapCapacity)
	if c.set.Has("execute") && len(rows) > 0 {
		err = c.CommitGroupOffsets(ctx, id, rows)
	}
	return rows, err
}

// commitsOf describes a group, and then calls committedTo.
func (c *streamsGroupsCommand) commitsOf(ctx context.Context, id string, inner bool) ([]client.CommittedOffset, error) {
	g, err := c.describeStreams(ctx, id)
	if err != nil {
		return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
	}
	return c.committedTo(ctx, g, inner)
}

// inputPartitions are the partitions that the options name. Those of --input-topic must be among those that the group has committed to.
func (c *streamsGroupsCommand) inputPartitions(ctx context.Context, id string) ([]client.TopicPartition, error) {
	switch {
	case c.set.Has("all-input-topics"):
		return c.committedInput(ctx, id)
	case c.set.Has("input-topic"):
		partitions, err := c.partitionsToReset(ctx, "input-topic")
		if err != nil {
			return nil, err
		}
		commits, err := c.committedBy(ctx, id)
		if err != nil {
			return nil, javacompat.RuntimeException(javacompat.ExecutionException(err))
		}
		committed := byPartition(commits)
		for _, p := range partitions {
			if _, ok := committed[p]; !ok {
				printGroupError(c.env, "One or more topics are not part of the group '"+id+"'.")
				return nil, nil
			}
		}
		return partitions, nil
	case c.set.Has("from-file"):
		return nil, nil
	}
	return nil, c.set.Parser.Usage("One of the reset scopes should be defined: --all-input-topics, --input-topic.")
}

// committedInput are the partitions of the source topics that a group has committed to.
func (c *streamsGroupsCommand) committedInput(ctx context.Context, id string) ([]client.TopicPartition, error) {
	commits, err := c.commitsOf(ctx, id, false)
	var all []client.TopicPartition
	for _, at := range commits {
		all = append(all, at.TopicPartition)
	}
	return all, err
}

// deleteInternalOf deletes the internal topics that the options name, after a reset. It prints each failure.
func (c *streamsGroupsCommand) deleteInternalOf(ctx context.Context, id string) {
	topics := c.set.All("delete-internal-topic")
	if c.set.Has("delete-all-internal-topics") {
		topics = c.internalTopics(ctx, []string{id})[id]
	}
	if len(topics) == 0 {
		return
	}
	left, err := c.DeleteTopics(ctx, topics)
	if err == nil && len(left) > 0 {
		err = left[0].Err
	}
	switch {
	case err == nil:
	case client.Is(err, kerr.UnknownTopicOrPartition):
		printGroupError(c.env, "Deleting internal topics for group '"+id+"' failed because the topics do not exist.")
	default:
		e := javacompat.ExecutionException(err)
		printGroupError(c.env, fmt.Sprintf("Deleting internal topics for group '%s' failed due to %s", id, e.Text()))
		fmt.Fprintln(c.env.Stderr, e.Trace())
	}
}

// deleteOffsets deletes a group's committed offsets in some topics.
func (c *streamsGroupsCommand) deleteOffsets(ctx context.Context) error {
	id, _, err := c.set.Text("group")
	if err != nil {
		return err
	}
	var scope manage.ResetScope
	if c.set.Has("all-input-topics") {
		scope.Named, err = c.committedInput(ctx, id)
	} else {
		scope, err = manage.ParseResetScope(c.set.All("input-topic"))
	}
	if err != nil {
		return err
	}
	return c.forgetOffsets(ctx, id, scope.Named, scope.Whole)
}
