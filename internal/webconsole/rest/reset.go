package rest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/admin/plan"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/wire/calls"
)

// An offsetChange is a row of a preview, and of the request that applies it.
type offsetChange struct {
	Topic     string `json:"topic"`
	Partition *int32 `json:"partition"`
	Current   *int64 `json:"current"` // -1: none; see manage.OffsetChange.From
	Offset    *int64 `json:"offset"`
}

type offsetChanges struct {
	Offsets []offsetChange `json:"offsets"`
}

func previewReset(c *call) (any, error) {
	to, value := c.choice("to", "earliest", "latest", "offset", "time", "shift"), c.number("value", 0, math.MinInt64/2, math.MaxInt64/2)
	g, err := c.askedGroup()
	if err = cmp.Or(c.invalid, err); err != nil {
		return nil, err
	}
	if to != "earliest" && to != "latest" && c.query.Get("value") == "" {
		return nil, badRequest("to=%s needs the parameter value", to)
	}
	if !g.LagComplete && g.Uncommitted == 0 { // a running group may not have committed on every partition yet
		return nil, unavailable("the group's offsets are incomplete: %s", strings.Join(g.Missing, "; "))
	}
	if topic := c.query.Get("topic"); topic != "" {
		g.Topics = []string{topic}
	}
	var committed []client.CommittedOffset
	current := map[client.TopicPartition]int64{}
	for _, l := range g.Offsets {
		partition := client.TopicPartition{Topic: l.Topic, Partition: l.Partition}
		committed = append(committed, client.CommittedOffset{TopicPartition: partition, Offset: l.Committed})
		current[partition] = l.Committed
	}
	reset := manage.Reset{Kind: resetKinds[to], Value: value}
	var partitions []client.TopicPartition
	logs := listedOffsets{}
	for _, topic := range g.Topics {
		listed, err := c.offsetsOf(topic, reset.Kind == manage.ResetToTime, value)
		if err != nil {
			return nil, err
		}
		for _, p := range listed {
			partition := client.TopicPartition{Topic: topic, Partition: p.Partition}
			logs[partition] = p
			if _, hasOffset := current[partition]; hasOffset || reset.Kind != manage.ResetShift {
				partitions = append(partitions, partition)
			}
		}
	}
	rows, err := manage.ResetPlanner{ListOffsets: logs.at}.Plan(reset, partitions, committed)
	if err != nil {
		return nil, err
	}
	changes := offsetChanges{[]offsetChange{}}
	for _, row := range rows {
		offset, ok := current[row.TopicPartition]
		if !ok {
			offset = -1
		}
		changes.Offsets = append(changes.Offsets, offsetChange{row.Topic, &row.Partition, &offset, &row.Offset})
	}
	return changes, nil
}

// resetKinds are the values of the parameter "to".
var resetKinds = map[string]manage.ResetKind{
	"earliest": manage.ResetToEarliest,
	"latest":   manage.ResetToLatest,
	"offset":   manage.ResetToOffset,
	"time":     manage.ResetToTime,
	"shift":    manage.ResetShift,
}

// listedOffsets are the leaders' answers for one reset.
type listedOffsets map[client.TopicPartition]partitionOffsets

// at answers the planner. A timestamp that is no end of the log must be the one that the leaders were asked for.
func (l listedOffsets) at(partitions []client.TopicPartition, timestamp int64) (map[client.TopicPartition]int64, error) {
	offsets := map[client.TopicPartition]int64{}
	for _, partition := range partitions {
		p := l[partition]
		switch timestamp {
		case client.OffsetSpecs["earliest"]:
			offsets[partition] = p.Earliest
		case client.OffsetSpecs["latest"]:
			offsets[partition] = p.Latest
		default:
			offsets[partition] = min(max(p.AtTime, p.Earliest), p.Latest)
		}
	}
	return offsets, nil
}

// offsetsOf fails unless every leader answers, so that a reset never covers only part of a topic.
func (c *call) offsetsOf(topic string, timed bool, ms int64) ([]partitionOffsets, error) {
	t, err := c.topicNamed(topic)
	if err != nil {
		return nil, err
	}
	r := Request{Caller: c.request.Caller, Method: http.MethodGet, URL: Prefix + "/topics/" + url.PathEscape(topic) + "/offsets"}
	if timed {
		r.URL += fmt.Sprint("?timestamp=", ms)
	}
	result, err := c.runPart(c.ctx, r)
	if err != nil {
		return nil, err
	}
	list := result.(offsetList)
	if len(list.Partitions) != len(t.Partitions) {
		return nil, unavailable("some leaders of %s do not answer: %s", topic, strings.Join(list.Missing, "; "))
	}
	return list.Partitions, nil
}

// askedChanges reads the body of a reset.
func (c *call) askedChanges() (g *groupDetail, changes []manage.OffsetChange, err error) {
	var body offsetChanges
	g, err = c.askedGroup()
	if err = cmp.Or(err, c.invalid, c.decode(&body)); err != nil {
		return nil, nil, err
	}
	for _, o := range body.Offsets {
		t, err := c.topicNamed(o.Topic, acl.Read)
		if err != nil {
			return nil, nil, err
		}
		if o.Partition == nil || o.Offset == nil || *o.Offset < 0 || *o.Partition < 0 || int(*o.Partition) >= len(t.Partitions) {
			const format = "each entry of %s needs a partition from 0 to %d and an offset of 0 or more"
			return nil, nil, badRequest(format, t.Name, len(t.Partitions)-1)
		}
		row := client.PartitionOffset{TopicPartition: client.TopicPartition{Topic: t.Name, Partition: *o.Partition}, Offset: *o.Offset}
		changes = append(changes, manage.OffsetChange{PartitionOffset: row, From: o.Current})
	}
	return g, changes, nil
}

// state returns what a plan needs of a group.
func (g *groupDetail) state() plan.Group {
	state := plan.Group{ID: g.ID, HasMembers: g.MemberCount > 0, Committed: map[client.TopicPartition]int64{}}
	for _, l := range g.Offsets {
		if l.Committed >= 0 {
			state.Committed[client.TopicPartition{Topic: l.Topic, Partition: l.Partition}] = l.Committed
		}
	}
	return state
}

// rejoins reports whether the members can be made to rejoin.
func (g *groupDetail) rejoins() bool { return g.Type != "share" && g.Type != "streams" }

func proposeGroupDeletion(c *call) (*proposal, error) {
	if err := c.require(acl.Delete, acl.Group, c.group()); err != nil {
		return nil, err
	}
	g, err := c.askedGroup()
	if err != nil {
		return nil, err
	}
	p := &proposal{Preview: plan.GroupDeletion(g.state())}
	if g.MemberCount > 0 {
		p.Obstacle = "the group has members: stop them first"
	} else if len(g.Missing) > 0 {
		p.Sayf(plan.Warning, "It may have more offsets, because %s.", strings.Join(g.Missing, "; "))
	}
	return p, nil
}

func proposeReset(c *call) (*proposal, error) {
	g, changes, err := c.askedChanges()
	if err != nil {
		return nil, err
	}
	reset, err := plan.MakeReset(c.ctx, c.clusterAdmin(), g.state(), changes)
	if err != nil {
		return nil, planFailure(err)
	}
	p := &proposal{Preview: reset.Preview(), Body: bodyOf(reset.Asked()), Details: reset}
	if g.MemberCount > 0 && !g.rejoins() {
		p.Obstacle = "stop the group’s members first"
	}
	p.applied = bodyOf(reset.Changes())
	return p, nil
}

func bodyOf(changes []manage.OffsetChange) offsetChanges {
	body := offsetChanges{[]offsetChange{}}
	for _, c := range changes {
		body.Offsets = append(body.Offsets, offsetChange{c.Topic, &c.Partition, c.From, &c.Offset})
	}
	return body
}

func setOffsets(c *call) (any, error) {
	removeMembers := c.flag("removeMembers")
	g, changes, err := c.askedChanges()
	if err != nil {
		return nil, err
	}
	if removeMembers && g.rejoins() && len(changes) > 0 {
		return c.resetRunning(changes)
	}
	return c.resetStopped(g, changes)
}

// resetStopped resets a group that must have no members.
func (c *call) resetStopped(g *groupDetail, changes []manage.OffsetChange) (any, error) {
	pending, err := manage.Pending(changes, g.state().Committed)
	if err != nil && len(g.Missing) > 0 {
		return nil, unavailable("the group's offsets are incomplete: %s", strings.Join(g.Missing, "; "))
	} else if err != nil {
		return nil, conflict("%v", err)
	}
	byTopic := map[*metadata.Topic][]client.PartitionOffset{}
	for _, row := range pending.Offsets() {
		t := c.img.Topic(row.Topic)
		byTopic[t] = append(byTopic[t], row)
	}
	result := struct {
		Warnings []string `json:"warnings,omitempty"`
	}{pending.Notes}
	if g.Type == "share" {
		return result, c.alterShareOffsets(byTopic)
	}
	return result, c.commitOffsets(byTopic)
}

// resetRunning resets a consumer group as quire group reset does. Its members rejoin at the new offsets.
func (c *call) resetRunning(changes []manage.OffsetChange) (any, error) {
	if err := c.require(acl.Read, acl.Group, c.group()); err != nil {
		return nil, err
	}
	local, warnings := client.CoordinatorAdmin(c.askCoordinator), []string{}
	reset := manage.LiveReset{
		Admin: local, Group: c.group(),
		Describe: func(ctx context.Context) (*client.Group, error) {
			return local.DescribeConsumerGroup(ctx, c.group())
		},
		Warn: func(text string) { warnings = append(warnings, text) },
	}
	result, err := reset.Apply(c.ctx, changes, requestTimeout)
	if refusal, ok := errors.AsType[*kerr.Error](err); ok {
		return nil, kafkaError(refusal.Code, new(err.Error()))
	} else if err != nil {
		return nil, conflict("%v", err)
	}
	return map[string]any{"removedMembers": result.Members, "warnings": warnings}, nil
}

// askCoordinator sends a request of a reset to this broker.
func (c *call) askCoordinator(ctx context.Context, _ string, req kmsg.Request) (kmsg.Response, error) {
	if asked, ok := req.(*kmsg.MetadataRequest); ok {
		return calls.DescribeTopics(c.img, c.session, asked), nil
	}
	resp, err := c.client.Request(ctx, req)
	c.nameTopics(resp)
	return resp, err
}

func (c *call) commitOffsets(byTopic map[*metadata.Topic][]client.PartitionOffset) error {
	req := kmsg.NewPtrOffsetCommitRequest()
	req.Group = c.group()
	for t, changes := range byTopic {
		topic := kmsg.OffsetCommitRequestTopic{Topic: t.Name, TopicID: t.ID}
		for _, o := range changes {
			row := kmsg.OffsetCommitRequestTopicPartition{Partition: o.Partition, Offset: o.Offset, LeaderEpoch: -1}
			topic.Partitions = append(topic.Partitions, row)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == kerr.UnknownMemberID.Code {
				return conflict("the group has members: stop them first, or use quire group reset, which resets a running group")
			}
			err = cmp.Or(err, kafkaError(p.ErrorCode, nil))
		}
	}
	return err
}

func (c *call) alterShareOffsets(byTopic map[*metadata.Topic][]client.PartitionOffset) error {
	req := &kmsg.AlterShareGroupOffsetsRequest{GroupID: c.group()}
	for t, changes := range byTopic {
		topic := kmsg.AlterShareGroupOffsetsRequestTopic{Topic: t.Name}
		for _, o := range changes {
			row := kmsg.AlterShareGroupOffsetsRequestTopicPartition{Partition: o.Partition, StartOffset: o.Offset}
			topic.Partitions = append(topic.Partitions, row)
		}
		req.Topics = append(req.Topics, topic)
	}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	err = kafkaError(resp.ErrorCode, resp.ErrorMessage)
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			err = cmp.Or(err, kafkaError(p.ErrorCode, p.ErrorMessage))
		}
	}
	return err
}
