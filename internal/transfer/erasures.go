package transfer

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
)

// ErrErasuresStay means that a node neither gives out erase requests nor takes those of another cluster.
var ErrErasuresStay = errors.New("erase requests are copied only if every node runs Quire 0.9.0")

// Erasures returns the erase requests of all topics that have had a name, oldest first. The empty name stands for all.
func (c *Cluster) Erasures(ctx context.Context, address, topic string) (all []*erasedkeys.Request, _ error) {
	resp, err := c.AskPrivate(ctx, address, private.BackupRequest{Op: private.BackupErasures, Topic: topic})
	if errors.Is(err, kerr.InvalidRequest) {
		return nil, ErrErasuresStay
	}
	if err != nil {
		return nil, err
	}
	for id, text := range resp.Erasures {
		r := &erasedkeys.Request{ID: id}
		if err := json.Unmarshal(text, r); err != nil {
			return nil, fmt.Errorf("erase request %q: %w", id, err)
		}
		all = append(all, r)
	}
	slices.SortFunc(all, func(a, b *erasedkeys.Request) int {
		return cmp.Or(cmp.Compare(a.Time, b.Time), cmp.Compare(a.ID, b.ID))
	})
	return all, nil
}

// ErasedBelow returns the offset below which a request of the log's cluster covers the log. Offsets, unlike the leader epochs of a
// request, mean the same in a copy.
func (c *Cluster) ErasedBelow(ctx context.Context, l Log, r *erasedkeys.Request) (int64, error) {
	if int(l.Partition) >= len(r.Ends) {
		return 0, nil
	}
	end := r.Ends[l.Partition]
	epoch, offset := int32(end.Epoch), int64(end.Offset)
	switch {
	case offset == 0 && epoch > 0 && !r.Copied: // the partition had no leader to tell its end
		below, err := c.EndOfEpoch(ctx, l, epoch-1)
		return max(below, 0), err
	case offset == 0 || epoch == l.Epoch:
		return offset, nil
	}
	below, err := c.EndOfEpoch(ctx, l, epoch) // the next leader may have replaced the last batches
	if below < 0 {
		return offset, err
	}
	return min(offset, below), err
}

// EndOfEpoch returns the offset of the first batch of a later leader epoch. It is negative if the leader does not know it.
func (c *Cluster) EndOfEpoch(ctx context.Context, l Log, epoch int32) (int64, error) {
	asked := kmsg.OffsetForLeaderEpochRequestTopicPartition{Partition: l.Partition, CurrentLeaderEpoch: l.Epoch, LeaderEpoch: epoch}
	req := kmsg.NewPtrOffsetForLeaderEpochRequest()
	req.Topics = []kmsg.OffsetForLeaderEpochRequestTopic{
		{Topic: l.Topic, Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{asked}},
	}
	resp, err := client.Ask[*kmsg.OffsetForLeaderEpochResponse](ctx, c.Direct, l.Leader, req)
	if err != nil {
		return 0, err
	}
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, fmt.Errorf("%s has not answered for %s", l.Leader, l)
	}
	answer := resp.Topics[0].Partitions[0]
	return answer.EndOffset, ResponseError(answer.ErrorCode, nil, "finding the end of leader epoch %d in %s", epoch, l)
}

// AddErasure stores another cluster's request for all partitions of a topic. It covers the batches that each log has below its end.
func (c *Cluster) AddErasure(ctx context.Context, r erasedkeys.Request, logs []Log, ends Offsets) error {
	r.Topic, r.TopicID, r.Copied, r.Ends = logs[0].Topic, logs[0].TopicID, true, nil
	for _, l := range logs {
		r.Ends = append(r.Ends, erasedkeys.Position{Epoch: erasedkeys.Epoch(l.Epoch), Offset: erasedkeys.Offset(ends[l.TopicPartition])})
	}
	configs, err := r.Configs(metadata.CopiedErasePrefix)
	if err != nil {
		return err
	}
	var changes client.ConfigChanges
	for key, value := range configs {
		changes.Add(kmsg.ConfigResourceTypeTopic, r.Topic, key, &value)
	}
	err = c.AnyBroker().AlterConfigs(ctx, changes)
	if errors.Is(err, kerr.InvalidConfig) {
		return ErrErasuresStay
	}
	return RequestError(err, "erasing keys from topic %s", r.Topic)
}
