package groups

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

func (c *shareGroupsCommand) delete(ctx context.Context) error {
	ids, err := c.ids(ctx)
	if err != nil {
		return err
	}
	javacompat.HashMapOrder(ids, javacompat.HashCode, javacompat.HashMapCapacity)
	states, err := statesOfType(ctx, c.Admin, "Share")
	if err != nil {
		return err
	}
	failed := map[string]*javacompat.Exception{}
	for _, id := range ids {
		switch state, exists := states[id]; {
		case !exists:
			failed[id] = javacompat.Throw(javacompat.KafkaErrors+"GroupIdNotFoundException", "Group '"+id+"' is not a share group.")
		case state != "Empty":
			failed[id] = javacompat.Throw(javacompat.KafkaErrors+"GroupNotEmptyException", "Share group '"+id+"' is not EMPTY.")
		}
	}
	deleted, err := deleteGroups(ctx, c.Admin, "deleteShareGroups", ids, failed)
	if err == nil {
		c.tellDeleted("share", "", ids, deleted, failed)
	}
	return err
}

// reset moves a group that has no members, or shows the plan. A group that does not exist is created.
func (c *shareGroupsCommand) reset(ctx context.Context) error {
	id, _, err := c.set.Text("group")
	if err != nil {
		return err
	}
	groups, err := groupsOfType(ctx, c.Admin, "Share", nil)
	if err != nil {
		return err
	}
	for _, g := range groups {
		if g.Group == id && g.GroupState != "Empty" && g.GroupState != "Dead" {
			fmt.Fprintf(c.env.Stderr, "Share group '%s' is not empty.\n", id)
			return &command.ExitError{Code: 1}
		}
	}
	var starts []client.CommittedOffset
	if c.set.Has("all-topics") || c.set.Has("to-current") {
		offsets, err := c.ShareOffsets(ctx, []string{id}).Of(id)
		if err != nil {
			return javacompat.ExecutionException(err)
		}
		for _, o := range offsets {
			starts = append(starts, client.CommittedOffset{TopicPartition: o.TopicPartition, Offset: o.Start})
		}
	}
	rows, err := c.resetPlan(ctx, id, starts)
	if err != nil {
		return err
	}
	slices.SortFunc(rows, client.ComparePartitionOffsets)
	if c.set.Has("execute") && len(rows) > 0 {
		if err := c.alter(ctx, id, rows); err != nil {
			return javacompat.ExecutionException(err)
		}
	}
	ids, moved := []string{id}, map[string][]client.PartitionOffset{id: rows}
	if len(rows) == 0 {
		ids = nil
	}
	if c.set.Has("export") {
		c.exportResets(ids, moved)
	} else {
		c.printResets(ids, moved)
	}
	return nil
}

func (c *shareGroupsCommand) alter(ctx context.Context, id string, rows []client.PartitionOffset) error {
	if err := c.RequireAPI(ctx, "alterShareGroupOffsets", kmsg.AlterShareGroupOffsets, "ALTER_SHARE_GROUP_OFFSETS"); err != nil {
		return err
	}
	req := kmsg.NewPtrAlterShareGroupOffsetsRequest()
	req.GroupID = id
	for _, r := range rows {
		if n := len(req.Topics); n == 0 || req.Topics[n-1].Topic != r.Topic {
			t := kmsg.NewAlterShareGroupOffsetsRequestTopic()
			t.Topic = r.Topic
			req.Topics = append(req.Topics, t)
		}
		p := kmsg.NewAlterShareGroupOffsetsRequestTopicPartition()
		p.Partition, p.StartOffset = r.Partition, r.Offset
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	resp, err := client.Call[*kmsg.AlterShareGroupOffsetsResponse](ctx, c.Admin, "alterShareGroupOffsets", req)
	if err != nil {
		return err
	}
	if e := javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage); e != nil {
		return e
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if e := javacompat.BrokerError(p.ErrorCode, p.ErrorMessage); e != nil {
				return e
			}
		}
	}
	return nil
}

func (c *shareGroupsCommand) deleteOffsets(ctx context.Context) error {
	id, _, err := c.set.Text("group")
	if err != nil {
		return err
	}
	if err := c.RequireAPI(ctx, "deleteShareGroupOffsets", kmsg.DeleteShareGroupOffsets, "DELETE_SHARE_GROUP_OFFSETS"); err != nil {
		return javacompat.ExecutionException(err)
	}
	topics := c.set.All("topic")
	req := kmsg.NewPtrDeleteShareGroupOffsetsRequest()
	req.GroupID = id
	for _, topic := range topics {
		t := kmsg.NewDeleteShareGroupOffsetsRequestTopic()
		t.Topic = topic
		req.Topics = append(req.Topics, t)
	}
	resp, err := client.Call[*kmsg.DeleteShareGroupOffsetsResponse](ctx, c.Admin, "deleteShareGroupOffsets", req)
	if err != nil {
		return javacompat.ExecutionException(err)
	}
	result := map[string]*javacompat.Exception{}
	if e := javacompat.BrokerError(resp.ErrorCode, resp.ErrorMessage); e != nil {
		printGroupError(c.env, e.Text())
		for _, topic := range topics {
			result[topic] = e
		}
	}
	for _, t := range resp.Topics {
		if e := javacompat.BrokerError(t.ErrorCode, t.ErrorMessage); e != nil {
			result[t.Topic] = e
		}
	}
	slices.Sort(topics)
	var rows [][]string
	for _, topic := range slices.Compact(topics) {
		status := "Successful"
		if e := result[topic]; e != nil {
			status = "Error: " + e.Text()
		}
		rows = append(rows, []string{topic, status})
	}
	printGroupTable(c.env.Stdout, []groupColumn{{title: "TOPIC", width: minColumn}, {title: "STATUS"}}, rows)
	return nil
}
