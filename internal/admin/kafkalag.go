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

// unreadByKafkaRequests is for a leader that runs Kafka or an earlier release. It counts offsets, since no request counts records.
func (lm *LagMeter) unreadByKafkaRequests(ctx context.Context, leader int32, places []Place) ([]*Unread, error) {
	// All three only grow, so asking in ascending order keeps them in that order.
	starts, err1 := lm.listOffsets(ctx, leader, places, earliest, readUncommitted)
	stables, err2 := lm.listOffsets(ctx, leader, places, latest, readCommitted)
	ends, err3 := lm.listOffsets(ctx, leader, places, latest, readUncommitted)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	all := make([]*Unread, len(places))
	for i, p := range places {
		start, ok1 := starts[p.topicPartition()]
		stable, ok2 := stables[p.topicPartition()]
		end, ok3 := ends[p.topicPartition()]
		if ok1 && ok2 && ok3 {
			records := max(0, end-max(start, p.Offset))
			all[i] = &Unread{LogStart: start, LastStable: stable, LogEnd: end, Records: records, Exact: records == 0}
			all[i].BeyondEnd = p.Offset > end
		}
	}
	return all, lm.fetchAges(ctx, leader, places, all)
}

func (lm *LagMeter) listOffsets(ctx context.Context, leader int32, places []Place, timestamp int64, isolation int8,
) (map[storage.TopicPartition]int64, error) {
	req, asked := kmsg.NewPtrListOffsetsRequest(), map[storage.TopicPartition]bool{}
	req.ReplicaID, req.IsolationLevel = -1, isolation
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

// fetchAges sets Seconds from the first unread record of each place, until lagBytesMax are read. It takes a request for
// each, because only the first partition of a fetch is sure to return a batch.
func (lm *LagMeter) fetchAges(ctx context.Context, leader int32, places []Place, all []*Unread) error {
	budget := lagBytesMax
	for i, u := range all {
		if u == nil {
			continue
		}
		p := places[i]
		p.Offset = max(p.Offset, u.LogStart)
		for u.Records > 0 && budget > 0 { // passes over markers and empty batches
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
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = at.Partition, at.Offset, record.HeaderSize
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
