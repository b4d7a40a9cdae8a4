package stray

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// leaderTimeout bounds the wait for a leader's answer.
const leaderTimeout = 5 * time.Second

// whyKept returns why a -stray or -future directory may be the only copy of its records, or nil if it is not. keeps I2
func (s *Sweeper) whyKept(ctx context.Context, img *metadata.Image, l logdir.Leftover, segments []segment) error {
	last, err := lastBatch(segments)
	if err != nil || last == nil {
		return err
	}
	t := img.TopicByID(metadata.UUID(l.TopicID))
	if t == nil || int(l.Partition.Partition) >= len(t.Partitions) {
		return errors.New("the metadata does not know its partition, " +
			"which was deleted while this broker was away, or lost with newer metadata")
	}
	p := t.Partitions[l.Partition.Partition]
	if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
		return errors.New("not all replicas of its partition are in sync")
	}
	err = s.compareWithLeader(ctx, t, l.Partition.Partition, last)
	if !errors.Is(err, errBelowLogStart) {
		return err
	}
	epoch := metadata.Epoch(-1) // old message formats have none
	if last.Magic() >= 2 {
		epoch = last.Batch().LeaderEpoch()
	}
	if s.o.Deletions.HasReplica(t.ID, l.Partition.Partition, epoch) || expired(s.o.ConfigFor(img, t.Name), segments) {
		return nil
	}
	return err
}

// errBelowLogStart alone is no evidence, because a partition reuses offsets after a rollback of the metadata.
var errBelowLogStart = errors.New("the leader has deleted its offsets, but may have had other records at them")

// expired reports whether retention.ms has passed for all records of the segments.
func expired(c storage.Config, segments []segment) bool {
	oldestKept := time.Now().UnixMilli() - c.RetentionMs
	young := func(s segment) bool { return s.last != nil && s.newest >= oldestKept }
	return c.Delete && c.RetentionMs >= 0 && !slices.ContainsFunc(segments, young)
}

// compareWithLeader returns nil if the leader has committed a batch, and errBelowLogStart if it has deleted all records up to it.
func (s *Sweeper) compareWithLeader(ctx context.Context, t *metadata.Topic, partition int32, last record.Entry) error {
	p := t.Partitions[partition]
	got, err := s.fetch(ctx, t, partition, int64(last.LastOffset()))
	if errors.Is(err, kerr.OffsetOutOfRange) {
		var start int64
		start, err = s.logStart(ctx, t, partition)
		if err == nil && start > int64(last.LastOffset()) {
			return errBelowLogStart
		}
	}
	if err != nil {
		return fmt.Errorf("broker %d, the leader of its partition, was not compared with it: %w", p.Leader, err)
	}
	leaders, err := record.FirstEntry(got.RecordBatches)
	if err != nil || got.HighWatermark <= int64(last.LastOffset()) || !sameBatch(last, leaders) {
		return fmt.Errorf("its last batch, at offset %d, is not among the committed ones of the leader, broker %d",
			last.LastOffset(), p.Leader)
	}
	return nil
}

// fetch asks the leader for the batch at an offset.
func (s *Sweeper) fetch(ctx context.Context, t *metadata.Topic, partition int32, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	p := t.Partitions[partition]
	req, ask := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.ReplicaID, req.ReplicaState.ID = replica.DebuggingReplica, replica.DebuggingReplica
	ask.Partition = partition
	ask.CurrentLeaderEpoch = int32(p.LeaderEpoch)
	ask.FetchOffset = offset
	ask.PartitionMaxBytes = 1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: t.Name, TopicID: t.ID, Partitions: []kmsg.FetchRequestTopicPartition{ask}}}
	raw, err := s.request(ctx, p.Leader, req)
	if err != nil {
		return nil, err
	}
	resp := raw.(*kmsg.FetchResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return nil, errors.Join(kerr.ErrorForCode(resp.ErrorCode), errors.New("the fetch response lacks the partition"))
	}
	got := &resp.Topics[0].Partitions[0]
	return got, kerr.ErrorForCode(got.ErrorCode)
}

// logStart asks the leader for its log start offset.
func (s *Sweeper) logStart(ctx context.Context, t *metadata.Topic, partition int32) (int64, error) {
	const earliest = -2
	p := t.Partitions[partition]
	req, ask := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	req.ReplicaID = replica.DebuggingReplica // a consumer would need Describe on the topic
	ask.Partition = partition
	ask.CurrentLeaderEpoch = int32(p.LeaderEpoch)
	ask.Timestamp = earliest
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: t.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{ask}}}
	raw, err := s.request(ctx, p.Leader, req)
	if err != nil {
		return 0, err
	}
	resp := raw.(*kmsg.ListOffsetsResponse)
	if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
		return 0, errors.New("the ListOffsets response lacks the partition")
	}
	got := resp.Topics[0].Partitions[0]
	return got.Offset, kerr.ErrorForCode(got.ErrorCode)
}

func (s *Sweeper) request(ctx context.Context, broker int32, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, leaderTimeout)
	defer cancel()
	return s.o.Brokers.Request(ctx, broker, req)
}
