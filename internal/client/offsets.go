package client

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// OffsetSpecs are the names of ListOffsets' negative timestamps.
var OffsetSpecs = map[string]int64{
	"latest": -1, "earliest": -2, "max-timestamp": -3, "earliest-local": -4, "latest-tiered": -5, "earliest-pending-upload": -6,
}

// A Bound is a kind of offset that ListOffsets finds.
type Bound struct {
	timestamp int64
	isolation int8
}

// The bounds of a partition's log.
var (
	LogStart      = Bound{timestamp: -2}
	LastStable    = Bound{timestamp: -1, isolation: 1}
	HighWatermark = Bound{timestamp: -1}
)

// ListOffsets returns the offsets of partitions at a timestamp. If only some fail, it returns the others and a *PartialError.
func (r Requests) ListOffsets(ctx context.Context, partitions []TopicPartition, timestamp int64) (map[TopicPartition]int64, error) {
	return r.listOffsets(ctx, partitions, Bound{timestamp: timestamp}, nil)
}

// Bounds returns one offset for each partition, in their order, or fails. A partition in leaderEpochs is answered only by the leader
// of that epoch.
func (r Requests) Bounds(
	ctx context.Context, partitions []TopicPartition, b Bound, leaderEpochs map[TopicPartition]int32,
) ([]int64, error) {
	found, err := r.listOffsets(ctx, partitions, b, leaderEpochs)
	if partial, ok := errors.AsType[*PartialError](err); ok {
		return nil, fmt.Errorf("%s: %w", partial.Missing[0], AsError(partial.First).Kind)
	}
	if err != nil {
		return nil, err
	}
	offsets := make([]int64, len(partitions))
	for i, p := range partitions {
		offset, ok := found[p]
		if !ok || offset < 0 {
			return nil, Transientf("the leader gave no offset for %s", p)
		}
		offsets[i] = offset
	}
	return offsets, nil
}

// listOffsets asks again while a new leader cannot tell an offset yet.
func (r Requests) listOffsets(
	ctx context.Context, partitions []TopicPartition, b Bound, epochs map[TopicPartition]int32,
) (found map[TopicPartition]int64, err error) {
	duringLeaderChange(ctx).Poll(ctx, func() bool {
		found, err = r.listOffsetsOnce(ctx, partitions, b, epochs)
		return !errors.Is(err, kerr.OffsetNotAvailable)
	})
	return found, err
}

func (r Requests) listOffsetsOnce(
	ctx context.Context, partitions []TopicPartition, b Bound, epochs map[TopicPartition]int32,
) (map[TopicPartition]int64, error) {
	found := make(map[TopicPartition]int64, len(partitions))
	if len(partitions) == 0 {
		return found, nil
	}
	req := kmsg.NewPtrListOffsetsRequest()
	req.IsolationLevel = b.isolation
	for topic, numbers := range ByTopic(partitions) {
		t := kmsg.ListOffsetsRequestTopic{Topic: topic}
		for _, number := range numbers {
			part := kmsg.NewListOffsetsRequestTopicPartition()
			part.Partition, part.Timestamp = number, b.timestamp
			if epoch, ok := epochs[TopicPartition{topic, number}]; ok {
				part.CurrentLeaderEpoch = epoch
			}
			t.Partitions = append(t.Partitions, part)
		}
		req.Topics = append(req.Topics, t)
	}
	resp, err := Call[*kmsg.ListOffsetsResponse](ctx, r, "listOffsets", req)
	if err != nil {
		return nil, err
	}
	var partial PartialError
	for _, t := range resp.Topics {
		for _, p := range t.Partitions {
			partition := TopicPartition{t.Topic, p.Partition}
			if err := BrokerError(p.ErrorCode, nil); err != nil {
				partial.Missing = append(partial.Missing, partition)
				partial.First = cmp.Or(partial.First, err)
				continue
			}
			found[partition] = p.Offset
		}
	}
	if partial.First != nil {
		return found, &partial
	}
	return found, nil
}

// A FetchPosition is where a fetch reads a partition.
type FetchPosition struct {
	TopicPartition
	TopicID     [16]byte
	LeaderEpoch int32 // -1 accepts any leader
	Offset      int64
}

// NewFetch returns a request without a fetch session, for a caller that chooses each read itself. One partition may fill all bytesMax.
func NewFetch(bytesMax int32, wait time.Duration, positions ...FetchPosition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.MinBytes, req.MaxBytes = 1, bytesMax
	req.MaxWaitMillis, req.SessionEpoch = int32(wait.Milliseconds()), -1
	for i, at := range positions {
		if i == 0 || at.Topic != positions[i-1].Topic {
			req.Topics = append(req.Topics, kmsg.FetchRequestTopic{Topic: at.Topic, TopicID: at.TopicID})
		}
		p := kmsg.NewFetchRequestTopicPartition()
		p.Partition, p.CurrentLeaderEpoch = at.Partition, at.LeaderEpoch
		p.FetchOffset, p.PartitionMaxBytes = at.Offset, bytesMax
		t := &req.Topics[len(req.Topics)-1]
		t.Partitions = append(t.Partitions, p)
	}
	return req
}
