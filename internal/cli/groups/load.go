package groups

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/client"
)

// groupsPerLoad is how many groups a command loads between two looks at its deadline.
const groupsPerLoad = 250

// loadedGroups is what the coordinators have said about some groups.
type loadedGroups struct {
	consumers    client.Answers[*client.Group]
	shares       client.Answers[*client.Group]
	streams      client.Answers[*client.StreamsGroup]
	commits      client.Answers[[]client.CommittedOffset]
	shareOffsets client.Answers[[]client.ShareOffset]

	existing    map[client.TopicPartition]bool // the partitions of the topics that streams groups read
	existingErr error
}

// loadGroups asks about all groups of a type at once.
func loadGroups(ctx context.Context, a *client.Admin, groups []listedGroup) *loadedGroups {
	var consumers, shares, streams []string
	for _, g := range groups {
		switch g.Type {
		case "share":
			shares = append(shares, g.Name)
		case "streams":
			streams = append(streams, g.Name)
		default:
			consumers = append(consumers, g.Name)
		}
	}
	l := &loadedGroups{
		consumers:    a.DescribeConsumerGroups(ctx, consumers),
		shares:       a.DescribeShareGroups(ctx, shares),
		streams:      a.DescribeStreamsGroups(ctx, streams, false),
		commits:      a.CommittedOffsetsOfGroups(ctx, slices.Concat(consumers, streams)),
		shareOffsets: a.ShareOffsets(ctx, shares),
	}
	l.existing, l.existingErr = a.ExistingPartitions(ctx, client.AssignedInStreams(l.streams))
	return l
}

// summary returns a group's members and committed offsets, without the lag.
func (l *loadedGroups) summary(listed listedGroup) (*groupSummary, error) {
	s := &groupSummary{listedGroup: listed, Partitions: []partitionSummary{}, Members: []memberSummary{}}
	members, err := l.members(listed)
	if err != nil {
		return nil, err
	}
	offsets, err := l.offsets(listed)
	if err != nil {
		return nil, err
	}
	for _, m := range members {
		slices.SortFunc(m.Assigned, client.ComparePartitions)
		one := memberSummary{m.ID, m.Instance, m.ClientID, m.Host, map[string][]int32{}, client.AssignmentText(m.Assigned)}
		for _, p := range m.Assigned {
			one.Assigned[p.Topic] = append(one.Assigned[p.Topic], p.Partition)
			if _, committed := offsets[p]; !committed {
				offsets[p] = partitionSummary{}
			}
		}
		s.Members = append(s.Members, one)
	}
	slices.SortFunc(s.Members, func(a, b memberSummary) int { return cmp.Compare(a.ID, b.ID) })
	for _, p := range client.SortedPartitions(offsets) {
		row := offsets[p]
		row.Topic, row.Partition = p.Topic, p.Partition
		s.Partitions = append(s.Partitions, row)
	}
	return s, nil
}

// cannotBeDescribed reports whether summary has failed for a group that is gone, is denied or has no consumers' protocol.
func cannotBeDescribed(err error) bool {
	return client.IsDenied(err) || errors.Is(err, client.ErrArgument) || client.Is(err, kerr.GroupIDNotFound)
}

func (l *loadedGroups) members(listed listedGroup) ([]client.GroupMember, error) {
	described := l.consumers
	switch listed.Type {
	case "share":
		described = l.shares
	case "streams":
		return l.streamsMembers(listed.Name)
	}
	g, err := described.Of(listed.Name)
	if err != nil {
		return nil, err
	}
	return g.Members, nil
}

func (l *loadedGroups) streamsMembers(id string) ([]client.GroupMember, error) {
	g, err := l.streams.Of(id)
	if err != nil {
		return nil, err
	}
	if l.existingErr != nil {
		return nil, l.existingErr
	}
	members, err := g.Consumers()
	for i, m := range members {
		members[i].Assigned = slices.DeleteFunc(m.Assigned, func(p client.TopicPartition) bool { return !l.existing[p] })
	}
	return members, err
}

// offsets returns a group's committed offsets. For a share group it also returns the lag, which only the coordinator knows.
func (l *loadedGroups) offsets(g listedGroup) (map[client.TopicPartition]partitionSummary, error) {
	offsets := map[client.TopicPartition]partitionSummary{}
	known := func(n int64) *int64 {
		if n < 0 {
			return nil
		}
		return &n
	}
	if g.Type == "share" {
		shares, err := l.shareOffsets.Of(g.Name)
		for _, o := range shares {
			offsets[o.TopicPartition] = partitionSummary{Committed: known(o.Start), Lag: known(o.Lag)}
		}
		return offsets, err
	}
	commits, err := l.commits.Of(g.Name)
	for _, o := range commits {
		offsets[o.TopicPartition] = partitionSummary{Committed: known(o.Offset)}
	}
	return offsets, err
}
