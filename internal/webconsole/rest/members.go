package rest

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/panics"
)

type member struct {
	ID         string  `json:"id"`
	InstanceID *string `json:"instanceId"`
	ClientID   string  `json:"clientId"`
	Host       string  `json:"host"`
	// Assignment has partitions by topic; in a streams group, active tasks by subtopology.
	Assignment map[string][]int32 `json:"assignment"`
}

// addMember returns the new member's empty assignment.
func (g *groupDetail) addMember(id string, instance *string, client, host string) map[string][]int32 {
	m := member{id, instance, client, host, map[string][]int32{}}
	g.Members = append(g.Members, m)
	return m.Assignment
}

// describeMembers uses the describe request of the group's type.
func (c *call) describeMembers(g *groupDetail) error {
	switch g.Type {
	case "consumer":
		return c.consumerMembers(g)
	case "share":
		return c.shareMembers(g)
	case "streams":
		return c.streamsMembers(g)
	}
	return c.classicMembers(g)
}

func (c *call) classicMembers(g *groupDetail) error {
	resp, err := (&kmsg.DescribeGroupsRequest{Groups: []string{g.ID}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	d := resp.Groups[0]
	g.Assignor = d.Protocol
	for _, m := range d.Members {
		assigned := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
		var a kmsg.ConsumerMemberAssignment
		if d.ProtocolType != "consumer" || a.ReadFrom(m.MemberAssignment) != nil { // other protocols assign opaque bytes
			continue
		}
		for _, t := range a.Topics {
			if c.seesTopic(t.Topic) { // the other describe requests check this themselves
				assigned[t.Topic] = t.Partitions
			}
		}
	}
	return kafkaError(d.ErrorCode, d.ErrorMessage)
}

func (c *call) consumerMembers(g *groupDetail) error {
	resp, err := (&kmsg.ConsumerGroupDescribeRequest{Groups: []string{g.ID}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	d := resp.Groups[0]
	g.Assignor = d.AssignorName
	for _, m := range d.Members {
		assigned := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
		for _, t := range m.Assignment.TopicPartitions {
			assigned[t.Topic] = t.Partitions
		}
	}
	return kafkaError(d.ErrorCode, d.ErrorMessage)
}

func (c *call) shareMembers(g *groupDetail) error {
	resp, err := (&kmsg.ShareGroupDescribeRequest{GroupIDs: []string{g.ID}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	d := resp.Groups[0]
	g.Assignor = d.Assignor
	for _, m := range d.Members {
		assigned := g.addMember(m.MemberID, nil, m.ClientID, m.ClientHost)
		for _, t := range m.Assignment.TopicPartitions {
			assigned[t.Topic] = t.Partitions
		}
	}
	return kafkaError(d.ErrorCode, d.ErrorMessage)
}

func (c *call) streamsMembers(g *groupDetail) error {
	resp, err := (&kmsg.StreamsGroupDescribeRequest{Groups: []string{g.ID}}).RequestWith(c.ctx, c.client)
	if err != nil {
		return err
	}
	d := resp.Groups[0]
	for _, m := range d.Members {
		assigned := g.addMember(m.MemberID, m.InstanceID, m.ClientID, m.ClientHost)
		for _, t := range m.Assignment.ActiveTasks {
			assigned["subtopology "+t.SubtopologyID] = t.Partitions
		}
	}
	return kafkaError(d.ErrorCode, d.ErrorMessage)
}

// membersWait bounds the wait for a group's members. Its coordinator answers only once the earlier commits are replicated, and a follower
// with a hung disk holds those up until offsets.commit.timeout.ms.
const membersWait = 1500 * time.Millisecond

// startMembers begins to describe a group's members. The function that it returns gives the group with them, or with the reason why not.
func (c *call) startMembers(row groupRow) (await func() *groupDetail) {
	empty := func() *groupDetail {
		return &groupDetail{groupSummary: groupSummary{groupRow: row, Topics: []string{}}, Coordinator: c.node.ID, Members: []member{}}
	}
	g, described, timeUp := empty(), make(chan error, 1), time.After(membersWait)
	own := *c // the goroutine may outlast the wait, and the caller may then detach c
	go func() { described <- panics.Contain(func() error { return own.describeMembers(g) }) }()
	return func() *groupDetail {
		var err error
		select {
		case err = <-described:
		case <-timeUp:
			if len(described) == 0 {
				late := empty()
				late.Missing = []string{"members: the coordinator waits for its replicas"}
				return late
			}
			err = <-described
		}
		if bug, ok := errors.AsType[*panics.Error](err); ok {
			panic(bug) // on the request's goroutine, whose server logs it
		}
		if err != nil {
			g.Missing = append(g.Missing, "members: "+err.Error())
		}
		return g
	}
}
