package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/private"
)

const offsetsTopic = "__consumer_offsets"

// AllGroups lists the groups that the user may describe, or fails. ListGroups alone leaves out the groups of a coordinator
// that is down, and says nothing. The error of a missing coordinator wraps kerr.CoordinatorNotAvailable.
func AllGroups(ctx context.Context, cl *kgo.Client) ([]kmsg.ListGroupsResponseGroup, error) {
	before, err := coordinatorEpochs(ctx, cl)
	if err != nil {
		return nil, err
	}
	req := kmsg.NewPtrListGroupsRequest()
	req.UnknownTags.Set(private.AllGroupsTag, []byte{1})
	var groups []kmsg.ListGroupsResponseGroup
	for _, answer := range cl.RequestSharded(ctx, req) {
		if answer.Err != nil {
			return nil, fmt.Errorf("broker %d: %w", answer.Meta.NodeID, answer.Err)
		}
		resp := answer.Resp.(*kmsg.ListGroupsResponse)
		if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
			return nil, fmt.Errorf("broker %d: %w", answer.Meta.NodeID, err)
		}
		groups = append(groups, resp.Groups...)
	}
	after, err := coordinatorEpochs(ctx, cl)
	if err != nil {
		return nil, err
	}
	if !slices.Equal(before, after) { // neither its old nor its new broker may have listed it
		return nil, fmt.Errorf("a group coordinator has moved: %w", kerr.CoordinatorNotAvailable)
	}
	return groups, nil
}

// CheckCoordinators fails if some groups have no coordinator, so that a list of groups is partial.
func CheckCoordinators(ctx context.Context, cl *kgo.Client) error {
	_, err := coordinatorEpochs(ctx, cl)
	return err
}

// coordinatorEpochs returns the leader epochs of the offsets topic. They are nil if it does not exist, or may not be described.
func coordinatorEpochs(ctx context.Context, cl *kgo.Client) ([]int32, error) {
	req := kmsg.NewPtrMetadataRequest()
	req.Topics = []kmsg.MetadataRequestTopic{{Topic: new(offsetsTopic)}}
	resp, err := req.RequestWith(ctx, cl)
	if err != nil {
		return nil, err
	}
	var epochs, offline []int32
	for _, t := range resp.Topics {
		err := kerr.ErrorForCode(t.ErrorCode)
		if errors.Is(err, kerr.UnknownTopicOrPartition) || errors.Is(err, kerr.TopicAuthorizationFailed) {
			return nil, nil
		}
		if err != nil {
			return nil, fmt.Errorf("describing %s: %w", offsetsTopic, err)
		}
		slices.SortFunc(t.Partitions, func(a, b kmsg.MetadataResponseTopicPartition) int { return cmp.Compare(a.Partition, b.Partition) })
		for _, p := range t.Partitions {
			epochs = append(epochs, p.LeaderEpoch)
			if p.Leader < 0 {
				offline = append(offline, p.Partition)
			}
		}
	}
	if len(offline) > 0 {
		return nil, offlineCoordinators(offline)
	}
	return epochs, nil
}

// offlineCoordinators are partitions of the offsets topic without a leader.
type offlineCoordinators []int32

func (o offlineCoordinators) Unwrap() error { return kerr.CoordinatorNotAvailable }

func (o offlineCoordinators) Error() string {
	return fmt.Sprintf("the groups in %s of %s are unknown, because no broker leads them; start the brokers that are down",
		command.Count(int64(len(o)), "partition"), offsetsTopic)
}
