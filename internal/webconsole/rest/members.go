package rest

import (
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/panics"
	"github.com/quire-log/quire/internal/client"
)

type member struct {
	ID         string  `json:"id"`
	InstanceID *string `json:"instanceId"`
	ClientID   string  `json:"clientId"`
	Host       string  `json:"host"`
	// Assignment has partitions by topic; in a streams group, active tasks by subtopology.
	Assignment map[string][]int32 `json:"assignment"`
}

func (c *call) describeMembers(g *groupDetail) error {
	groups, err := client.Once(c.client).DescribeGroups(c.ctx, g.Type, g.ID)
	if err != nil {
		return err
	}
	described := groups[0]
	g.Assignor = described.Assignor
	for _, m := range described.Members {
		assignment := map[string][]int32{}
		for _, portion := range m.Assignment {
			switch {
			case g.Type == client.StreamsType:
				assignment["subtopology "+portion.Name] = portion.Partitions
			case c.seesTopic(portion.Name): // the coordinator does not check this for a classic group
				assignment[portion.Name] = portion.Partitions
			}
		}
		g.Members = append(g.Members, member{m.ID, m.Instance, m.ClientID, m.Host, assignment})
	}
	return kafkaError(described.ErrorCode, described.ErrorMessage)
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
