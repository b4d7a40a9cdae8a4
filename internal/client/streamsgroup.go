package client

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A StreamsGroup is all that a coordinator says of one, with the topology and the tasks that a Group lacks.
type StreamsGroup struct {
	kmsg.StreamsGroupDescribeResponseGroup
	Coordinator Coordinator
}

// DescribeStreamsGroups asks for streams groups, and with topology also for the descriptions of their topologies.
// It follows the coordinators itself, because franz-go does that only for the requests that it knows.
func (a *Admin) DescribeStreamsGroups(ctx context.Context, ids []string, topology bool) Answers[*StreamsGroup] {
	return askInBatches(ids, func(ids []string, answers Answers[*StreamsGroup]) error {
		return Retry{Until: time.Now().Add(a.APITimeout)}.Do(ctx, func() error {
			err := a.describeStreamsOnce(ctx, answers.lacking(ids), topology, answers)
			if coordinatorMoves(err) {
				return Transient(err)
			}
			return err
		})
	})
}

func coordinatorMoves(err error) bool {
	return Is(err, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator)
}

// describeStreamsOnce gives no answer for a group whose coordinator moves, and returns that error.
func (a *Admin) describeStreamsOnce(ctx context.Context, ids []string, topology bool, answers Answers[*StreamsGroup]) (moves error) {
	refused := func(id string, err error) {
		if coordinatorMoves(err) {
			moves = err
		} else {
			answers.fail(id, err)
		}
	}
	coordinators := Answers[Coordinator]{}
	if err := a.findCoordinators(ctx, "describeStreamsGroups(api=FIND_COORDINATOR)", ids, coordinators); err != nil {
		return err
	}
	byCoordinator := map[Coordinator][]string{}
	for _, id := range ids {
		if c, err := coordinators.Of(id); err != nil {
			refused(id, err)
		} else {
			byCoordinator[c] = append(byCoordinator[c], id)
		}
	}
	for coordinator, own := range byCoordinator {
		groups, err := a.describeStreamsAt(ctx, coordinator.ID, own, topology)
		if err != nil {
			return err
		}
		for _, g := range groups {
			err := BrokerError(g.ErrorCode, g.ErrorMessage)
			if err == nil {
				answers.set(g.Group, &StreamsGroup{g, coordinator}, nil)
				continue
			}
			if !coordinatorMoves(err) && !Is(err, kerr.GroupIDNotFound, kerr.UnsupportedVersion, kerr.GroupAuthorizationFailed) {
				a.dial.observer.DescribeFailed(kmsg.StreamsGroupDescribe, g.Group, g.ErrorCode)
			}
			refused(g.Group, err)
		}
	}
	return moves
}

func (a *Admin) describeStreamsAt(
	ctx context.Context, broker int32, ids []string, topology bool,
) ([]kmsg.StreamsGroupDescribeResponseGroup, error) {
	if err := a.RequireAPI(ctx, "describeStreamsGroups", kmsg.StreamsGroupDescribe, "STREAMS_GROUP_DESCRIBE"); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeTopologyDescription = ids, topology
	resp, err := CallBroker[*kmsg.StreamsGroupDescribeResponse](ctx, a, "describeStreamsGroups", broker, req)
	if err != nil {
		return nil, err
	}
	return resp.Groups, nil
}

// Subtopologies are the parts of the application that can be assigned; there are none until its topics are there.
func (g *StreamsGroup) Subtopologies() []kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology {
	if g.Topology == nil {
		return nil
	}
	return g.Topology.Subtopologies
}

// Reads reports whether a topic is a source topic of the application. With inner, its repartition topics count too.
func (g *StreamsGroup) Reads(topic string, inner bool) bool {
	for _, s := range g.Subtopologies() {
		repartitions := slices.ContainsFunc(s.RepartitionSourceTopics, func(t kmsg.TopicInfo) bool { return t.Topic == topic })
		if slices.Contains(s.SourceTopics, topic) || (inner && repartitions) {
			return true
		}
	}
	return false
}

// Consumers are the members, each of which is assigned the partitions that its active tasks read, in the order of the tasks.
func (g *StreamsGroup) Consumers() ([]GroupMember, error) {
	members := streamsGroup(g.StreamsGroupDescribeResponseGroup).Members
	for i := range members {
		m := &members[i]
		for _, tasks := range m.Assignment {
			topics, err := g.topicsReadBy(tasks.Name)
			if err != nil {
				return nil, err
			}
			for _, topic := range topics {
				m.Assigned = appendPartitions(m.Assigned, topic, tasks.Partitions)
			}
		}
	}
	return members, nil
}

func (g *StreamsGroup) topicsReadBy(subtopology string) ([]string, error) {
	for _, s := range g.Subtopologies() {
		if s.SubtopologyID == subtopology {
			topics := slices.Clone(s.SourceTopics)
			for _, t := range s.RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			return topics, nil
		}
	}
	return nil, NewError(ErrArgument, "Subtopology %s not found in group description!", subtopology)
}

// Assigned are the partitions of all Consumers.
func (g *StreamsGroup) Assigned() (all []TopicPartition, _ error) {
	members, err := g.Consumers()
	for _, m := range members {
		all = append(all, m.Assigned...)
	}
	return all, err
}

// AssignedInStreams is Assigned for all groups that have a valid description.
func AssignedInStreams(groups Answers[*StreamsGroup]) (all []TopicPartition) {
	for _, g := range groups {
		if g.err != nil {
			continue
		}
		if assigned, err := g.value.Assigned(); err == nil {
			all = append(all, assigned...)
		}
	}
	return all
}
