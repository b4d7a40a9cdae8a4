package client

import (
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// A Quorum is what its leader says of the metadata log.
type Quorum struct {
	kmsg.DescribeQuorumResponseTopicPartition
	Nodes  []kmsg.DescribeQuorumResponseNode // the voters' addresses
	Leader kmsg.DescribeQuorumResponseTopicPartitionReplicaState
}

func quorumRequest() *kmsg.DescribeQuorumRequest {
	req := kmsg.NewPtrDescribeQuorumRequest()
	topic := kmsg.NewDescribeQuorumRequestTopic()
	topic.Topic = "__cluster_metadata"
	topic.Partitions = append(topic.Partitions, kmsg.NewDescribeQuorumRequestTopicPartition())
	req.Topics = append(req.Topics, topic)
	return req
}

// DescribeQuorum asks the active controller.
func (a *Admin) DescribeQuorum(ctx context.Context) (*Quorum, error) {
	resp, err := Call[*kmsg.DescribeQuorumResponse](ctx, a, "describeMetadataQuorum", quorumRequest())
	if err != nil {
		return nil, err
	}
	if err := BrokerError(resp.ErrorCode, resp.ErrorMessage); err != nil {
		return nil, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, BrokerError(-1, nil)
	}
	q := &Quorum{DescribeQuorumResponseTopicPartition: resp.Topics[0].Partitions[0], Nodes: resp.Nodes}
	if err := BrokerError(q.ErrorCode, q.ErrorMessage); err != nil {
		return nil, err
	}
	for _, v := range q.CurrentVoters {
		if v.ReplicaID == q.LeaderID {
			q.Leader = v
		}
	}
	return q, nil
}

// AddVoter makes a controller a voter.
func (a *Admin) AddVoter(ctx context.Context, id int32, directory [16]byte, listeners []kmsg.AddRaftVoterRequestListener) error {
	req := kmsg.NewPtrAddRaftVoterRequest()
	req.TimeoutMillis, req.VoterID, req.VoterDirectoryID, req.Listeners = a.TimeoutMillis(), id, directory, listeners
	resp, err := Call[*kmsg.AddRaftVoterResponse](ctx, a, "addRaftVoter", req)
	if err != nil {
		return err
	}
	return BrokerError(resp.ErrorCode, resp.ErrorMessage)
}

// RemoveVoter makes a voter an observer.
func (a *Admin) RemoveVoter(ctx context.Context, id int32, directory [16]byte) error {
	req := kmsg.NewPtrRemoveRaftVoterRequest()
	req.VoterID, req.VoterDirectoryID = id, directory
	resp, err := Call[*kmsg.RemoveRaftVoterResponse](ctx, a, "removeRaftVoter", req)
	if err != nil {
		return err
	}
	return BrokerError(resp.ErrorCode, resp.ErrorMessage)
}
