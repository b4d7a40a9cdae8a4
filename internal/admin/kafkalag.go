package admin

import (
	"cmp"
	"context"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
)

// The special timestamps and the isolation levels of ListOffsets.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

func (p Place) topicPartition() storage.TopicPartition {
	return storage.TopicPartition{Topic: p.Topic.Name, Partition: p.Partition}
}

// unreadByKafkaRequests measures the unread records on a leader that runs Kafka.
// It counts offsets, since no Kafka request counts records.
func (lm *LagMeter) unreadByKafkaRequests(ctx context.Context, leader int32, places []Place) ([]*Unread, error) {
	// All three offsets only grow. Asking for the lowest first guarantees start <= stable <= end in the results.
	starts, startsErr := lm.listOffsets(ctx, leader, places, earliest, readUncommitted)
	stables, stablesErr := lm.listOffsets(ctx, leader, places, latest, readCommitted)
	ends, endsErr := lm.listOffsets(ctx, leader, places, latest, readUncommitted)
	if err := cmp.Or(startsErr, stablesErr, endsErr); err != nil {
		return nil, err
	}
	all := make([]*Unread, len(places))
	for i, p := range places {
		start, hasStart := starts[p.topicPartition()]
		stable, hasStable := stables[p.topicPartition()]
		end, hasEnd := ends[p.topicPartition()]
		if hasStart && hasStable && hasEnd {
			records := max(0, end-max(start, p.Offset))
			all[i] = &Unread{LogStart: start, LastStable: stable, LogEnd: end, Records: records, Exact: records == 0}
			all[i].BeyondEnd = p.Offset > end
		}
	}
	return all, lm.fetchAges(ctx, leader, places, all)
}

func (lm *LagMeter) listOffsets(
	ctx context.Context, leader int32, places []Place, timestamp int64, isolation int8,
) (map[storage.TopicPartition]int64, error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	req.IsolationLevel = isolation
	asked := map[storage.TopicPartition]bool{}
	for _, p := range places {
		if !asked[p.topicPartition()] {
			asked[p.topicPartition()] = true
			partitions := []kmsg.ListOffsetsRequestTopicPartition{{Partition: p.Partition, CurrentLeaderEpoch: -1, Timestamp: timestamp}}
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: p.Topic.Name, Partitions: partitions})
		}
	}
	resp, err := lm.brokers.Request(ctx, leader, req)
	if err != nil {
		return nil, err
	}
	offsets := map[storage.TopicPartition]int64{}
	for _, t := range resp.(*kmsg.ListOffsetsResponse).Topics {
		for _, p := range t.Partitions {
			if p.ErrorCode == 0 {
				offsets[storage.TopicPartition{Topic: t.Topic, Partition: p.Partition}] = p.Offset
			}
		}
	}
	return offsets, nil
}

// fetchAges sets Seconds from the first unread record of each place, until it has read lagBytesMax. It sends one request per place,
// because only the first partition of a fetch is sure to return a batch.
func (lm *LagMeter) fetchAges(ctx context.Context, leader int32, places []Place, all []*Unread) error {
	budget := lagBytesMax
	for i, u := range all {
		if u == nil {
			continue
		}
		p := places[i]
		p.Offset = max(p.Offset, u.LogStart)
		for u.Records > 0 && budget > 0 { // skips transaction markers and empty batches
			batches, err := lm.fetchBatch(ctx, leader, p)
			if err != nil {
				return err
			}
			budget -= len(batches)
			b, err := record.FirstBatch(batches)
			if err != nil { // the age stays unknown
				break
			}
			if ms, exists := inspect.TimestampIn(b, storage.Offset(p.Offset)); exists {
				u.Seconds = ageSeconds(ms)
				break
			}
			p.Offset = int64(b.LastOffset()) + 1
			u.Records = max(0, u.LogEnd-p.Offset)
			u.Exact = u.Records == 0
		}
	}
	return nil
}

// fetchBatch returns the batch at a place, or nothing if the leader has an error for the partition.
func (lm *LagMeter) fetchBatch(ctx context.Context, leader int32, at Place) ([]byte, error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition = at.Partition
	p.FetchOffset = at.Offset
	p.PartitionMaxBytes = record.HeaderSize // the leader still returns the first batch whole
	req := kmsg.NewPtrFetchRequest()
	req.Topics = []kmsg.FetchRequestTopic{{Topic: at.Topic.Name, TopicID: at.Topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := lm.brokers.Request(ctx, leader, req)
	if err != nil {
		return nil, err
	}
	topics := resp.(*kmsg.FetchResponse).Topics
	if len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return nil, nil
	}
	return topics[0].Partitions[0].RecordBatches, nil
}
