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
func (s *Sweeper) whyKept(ctx context.Context, img *metadata.Image, l logdir.Leftover, d *content) error {
	last, err := lastBatch(d.segments)
	if err != nil || last == nil {
		return err
	}
	partition := l.Partition.Partition
	t := img.TopicByID(l.TopicID)
	if l.IDDamaged { // then only its batches can show whose it is
		t = img.Topic(l.Partition.Topic)
	}
	if t == nil || int(partition) >= len(t.Partitions) {
		return errors.New("the metadata does not know its partition, " +
			"which was deleted while this broker was away, or lost with newer metadata")
	}
	p := t.Partitions[partition]
	if p.Leader < 0 || len(p.ISR) < len(p.Replicas) {
		return errors.New("not all replicas of its partition are in sync")
	}
	if img.HasNewLoss(t.ID.String(), partition) {
		return errors.New("its partition has lost records, which it may have: see quire cluster losses")
	}
	epoch := epochOf(last)
	removal, removed := s.o.Deletions.removalOf(t.ID, partition, epoch)
	removed = removed && !l.IDDamaged
	// A replica that was in sync when it was removed can end in batches that were never committed.
	if removed && removal.inSync && !removal.spare && epoch == removal.epoch {
		return s.compareAll(ctx, img, t, partition, d, epoch)
	}
	switch err := s.compareWithLeader(ctx, t, partition, last); {
	case err == nil:
		return s.compareAll(ctx, img, t, partition, d, noEpoch)
	case errors.Is(err, errBelowLogStart) && !l.IDDamaged && (removed || expired(s.o.ConfigFor(img, t.Name), d.segments)):
		return nil
	default:
		return err
	}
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
	got, err := s.fetch(ctx, t, partition, int64(last.LastOffset()), 1)
	if errors.Is(err, kerr.OffsetOutOfRange) {
		var start int64
		start, err = s.listOffset(ctx, t, partition, earliestOffset)
		if err == nil && start > int64(last.LastOffset()) {
			return errBelowLogStart
		}
	}
	if err != nil {
		return notCompared(t, partition, err)
	}
	leaders, err := record.FirstEntry(got.RecordBatches)
	if err != nil || got.HighWatermark <= int64(last.LastOffset()) || !sameBatch(last, leaders) {
		return fmt.Errorf("its last batch, at offset %d, is not among the committed ones of the leader, broker %d",
			last.LastOffset(), p.Leader)
	}
	return nil
}

// fetch asks the leader for the batch at an offset, and for later ones up to maxBytes.
func (s *Sweeper) fetch(
	ctx context.Context, t *metadata.Topic, partition int32, offset int64, maxBytes int32,
) (*kmsg.FetchResponseTopicPartition, error) {
	p := t.Partitions[partition]
	req, ask := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	req.ReplicaID, req.ReplicaState.ID = replica.DebuggingReplica, replica.DebuggingReplica
	ask.Partition = partition
	ask.CurrentLeaderEpoch = int32(p.LeaderEpoch)
	ask.FetchOffset = offset
	ask.PartitionMaxBytes = maxBytes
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

// Timestamps of ListOffsets.
const (
	earliestOffset      = -2
	earliestLocalOffset = -4
)

// listOffset asks the leader for the offset of a timestamp.
func (s *Sweeper) listOffset(ctx context.Context, t *metadata.Topic, partition int32, timestamp int64) (int64, error) {
	p := t.Partitions[partition]
	req, ask := kmsg.NewPtrListOffsetsRequest(), kmsg.NewListOffsetsRequestTopicPartition()
	req.ReplicaID = replica.DebuggingReplica // a consumer would need Describe on the topic
	ask.Partition = partition
	ask.CurrentLeaderEpoch = int32(p.LeaderEpoch)
	ask.Timestamp = timestamp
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
