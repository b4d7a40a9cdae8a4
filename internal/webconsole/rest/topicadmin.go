package rest

import (
	"cmp"
	"fmt"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/units"
)

func createTopic(c *call) (any, error) {
	body := struct {
		Name              string
		Partitions        int32
		ReplicationFactor int16
		Configs           map[string]string
	}{Partitions: -1, ReplicationFactor: -1}
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	t := kmsg.CreateTopicsRequestTopic{Topic: body.Name, NumPartitions: body.Partitions, ReplicationFactor: body.ReplicationFactor}
	for key, value := range body.Configs {
		value, err := withoutUnit(key, value)
		if err != nil {
			return nil, err
		}
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	req := kmsg.NewPtrCreateTopicsRequest()
	req.Topics = append(req.Topics, t)
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func deleteTopic(c *call) (any, error) {
	req := kmsg.NewPtrDeleteTopicsRequest()
	req.Topics = []kmsg.DeleteTopicsRequestTopic{{Topic: new(c.path("topic"))}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

func addPartitions(c *call) (any, error) {
	var body struct{ Count int32 }
	if err := c.decode(&body); err != nil {
		return nil, err
	}
	req := kmsg.NewPtrCreatePartitionsRequest()
	req.Topics = []kmsg.CreatePartitionsRequestTopic{{Topic: c.path("topic"), Count: body.Count}}
	resp, err := req.RequestWith(c.ctx, c.client)
	if err != nil {
		return nil, err
	}
	return done{}, kafkaError(resp.Topics[0].ErrorCode, resp.Topics[0].ErrorMessage)
}

// A cutPoint is where the log of a partition is to start.
type cutPoint struct {
	Partition int32 `json:"partition"`
	Before    int64 `json:"before"`
}

// deleteRecords has each leader raise its log starts. A failure names the partitions that were not cut.
func deleteRecords(c *call) (any, error) {
	var body struct {
		Partitions []cutPoint
		TopicID    string // if it is not empty, that of the topic whose offsets the caller has seen
	}
	t, err := c.topic()
	if err = cmp.Or(err, c.decode(&body)); err != nil {
		return nil, err
	}
	if body.TopicID != "" && body.TopicID != t.ID.String() {
		return nil, conflict("topic %s was deleted and created again since the preview; nothing was deleted", t.Name)
	}
	if admin.IsInternal(t.Name) {
		return nil, badRequest("%s is an internal topic, and the brokers need its records", t.Name)
	} else if len(body.Partitions) == 0 {
		return nil, badRequest("expected partitions, each with the offset before which records are deleted")
	}
	own := kmsg.DeleteRecordsRequestTopic{Topic: t.Name}
	for _, p := range body.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(t.Partitions) || p.Before < 0 {
			return nil, badRequest("expected a partition below %d and an offset from 0 on, got %d and %d", len(t.Partitions), p.Partition, p.Before)
		} else if t.Partitions[p.Partition].Leader < 0 {
			return nil, unavailable("%s-%d is offline, so nothing was deleted: leave it out, or try again when it has a leader", t.Name, p.Partition)
		} else if t.Partitions[p.Partition].Leader == c.node.ID {
			own.Partitions = append(own.Partitions, kmsg.DeleteRecordsRequestTopicPartition{Partition: p.Partition, Offset: p.Before})
		}
	}
	defer c.detach()()
	share := func() ([]kmsg.DeleteRecordsResponseTopicPartition, error) {
		req := &kmsg.DeleteRecordsRequest{Topics: []kmsg.DeleteRecordsRequestTopic{own}, TimeoutMillis: int32((gatherTimeout / 2).Milliseconds())}
		resp, err := req.RequestWith(c.ctx, c.client)
		if err != nil {
			return nil, err
		}
		return resp.Topics[0].Partitions, nil
	}
	return gather(c, t, share, func(results []kmsg.DeleteRecordsResponseTopicPartition, _ Gaps) (any, error) {
		codes := map[int32]int16{}
		for _, r := range results {
			codes[r.Partition] = r.ErrorCode
		}
		var failed []int32
		var cause error
		for _, p := range body.Partitions {
			if code, answered := codes[p.Partition]; code != 0 || !answered {
				failed, cause = append(failed, p.Partition), cmp.Or(cause, whyNotCut(code))
			}
		}
		if cause != nil {
			return nil, fmt.Errorf("the deletion is confirmed for %d of %s, but not for %s: %w",
				len(body.Partitions)-len(failed), units.Count(int64(len(body.Partitions)), "partition"), units.JoinIDs(failed, ", "), cause)
		}
		return done{}, nil
	})
}

func whyNotCut(code int16) error {
	switch code {
	case 0:
		return unavailable("the leader does not answer; try again")
	case kerr.RequestTimedOut.Code:
		return unavailable("a follower has not deleted its copy yet; try again")
	case kerr.PolicyViolation.Code:
		return kafkaError(code, new("the topic is being restored, or only compacted; add delete to its cleanup.policy, or erase keys"))
	case kerr.OffsetOutOfRange.Code:
		return kafkaError(code, new("the offset is above the high watermark; give a lower one"))
	}
	return kafkaError(code, nil)
}
