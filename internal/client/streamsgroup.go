package client

import (
	"context"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A StreamsGroup is what a coordinator says of one.
type StreamsGroup struct {
	kmsg.StreamsGroupDescribeResponseGroup
	Coordinator Coordinator
}

// DescribeStreamsGroup asks for one group, and with topology also for the description of its topology.
// It follows the coordinator itself, because franz-go does that only for the requests that it knows.
func (a *Admin) DescribeStreamsGroup(ctx context.Context, id string, topology bool) (g *StreamsGroup, _ error) {
	err := Retry{Until: time.Now().Add(a.APITimeout)}.Do(ctx, func() (err error) {
		g, err = a.describeStreamsOnce(ctx, id, topology)
		if Is(err, kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator) {
			return Transient(err)
		}
		return err
	})
	return g, err
}

func (a *Admin) describeStreamsOnce(ctx context.Context, id string, topology bool) (*StreamsGroup, error) {
	coordinator, err := a.FindCoordinator(ctx, "describeStreamsGroups(api=FIND_COORDINATOR)", id)
	if err == nil {
		err = a.RequireAPI(ctx, "describeStreamsGroups", kmsg.StreamsGroupDescribe, "STREAMS_GROUP_DESCRIBE")
	}
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrStreamsGroupDescribeRequest()
	req.Groups, req.IncludeTopologyDescription = []string{id}, topology
	resp, err := CallBroker[*kmsg.StreamsGroupDescribeResponse](ctx, a, "describeStreamsGroups", coordinator.ID, req)
	if err != nil {
		return nil, err
	}
	if len(resp.Groups) == 0 {
		return nil, BrokerError(kerr.GroupIDNotFound.Code, nil)
	}
	switch code := resp.Groups[0].ErrorCode; code {
	case 0:
		return &StreamsGroup{resp.Groups[0], coordinator}, nil
	case kerr.GroupIDNotFound.Code, kerr.UnsupportedVersion.Code, kerr.GroupAuthorizationFailed.Code,
		kerr.CoordinatorLoadInProgress.Code, kerr.CoordinatorNotAvailable.Code, kerr.NotCoordinator.Code:
	default:
		a.dial.observer.DescribeFailed(kmsg.StreamsGroupDescribe, id, code)
	}
	return nil, BrokerError(resp.Groups[0].ErrorCode, resp.Groups[0].ErrorMessage)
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

// Assigned are the partitions that the members' active tasks read.
func (g *StreamsGroup) Assigned() ([]TopicPartition, error) {
	parts := g.Subtopologies()
	var all []TopicPartition
	for _, m := range g.Members {
		for _, task := range m.Assignment.ActiveTasks {
			i := slices.IndexFunc(parts, func(s kmsg.StreamsGroupDescribeResponseGroupTopologySubtopology) bool {
				return s.SubtopologyID == task.SubtopologyID
			})
			if i < 0 {
				return nil, NewError(ErrArgument, "Subtopology %s not found in group description!", task.SubtopologyID)
			}
			topics := slices.Clone(parts[i].SourceTopics)
			for _, t := range parts[i].RepartitionSourceTopics {
				topics = append(topics, t.Topic)
			}
			for _, topic := range topics {
				for _, p := range task.Partitions {
					all = append(all, TopicPartition{Topic: topic, Partition: p})
				}
			}
		}
	}
	return all, nil
}
