package admin

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/route"
)

// remoteLagTimeout limits how long other brokers can delay a scrape.
const remoteLagTimeout = 2 * time.Second

// The special timestamps and the isolation levels of ListOffsets.
const (
	latest, earliest               = -1, -2
	readUncommitted, readCommitted = 0, 1
)

// remoteLags completes lags by asking the partitions' leaders. It leaves out those that get no answer.
func (a *Server) remoteLags(img *metadata.Image, byLeader map[int32][]GroupLag) (all []GroupLag) {
	ctx, cancel := context.WithTimeout(context.Background(), remoteLagTimeout)
	defer cancel()
	if a.node.Brokers == nil {
		return nil
	}
	leaders := slices.DeleteFunc(slices.Collect(maps.Keys(byLeader)), func(id int32) bool { return id < 0 })
	pending := route.Scatter(leaders, len(leaders), func(leader int32) ([]GroupLag, error) {
		return a.lagsAt(ctx, img, leader, byLeader[leader])
	})
	for _, got := range pending.Gather() {
		if got.Err != nil {
			a.node.Log.Debug("failed to get offsets for group lag", "broker", got.From, "error", got.Err)
		}
		all = append(all, got.Value...)
	}
	return all
}

func (l *GroupLag) topicPartition() storage.TopicPartition {
	return storage.TopicPartition{Topic: l.Topic, Partition: l.Partition}
}

// lagsAt counts offsets, not records: no request counts the records of another broker's log.
func (a *Server) lagsAt(ctx context.Context, img *metadata.Image, leader int32, lags []GroupLag) (known []GroupLag, err error) {
	// All three only grow, so asking in ascending order keeps them in that order.
	starts, err1 := a.listOffsets(ctx, leader, lags, earliest, readUncommitted)
	stables, err2 := a.listOffsets(ctx, leader, lags, latest, readCommitted)
	ends, err3 := a.listOffsets(ctx, leader, lags, latest, readUncommitted)
	if err := cmp.Or(err1, err2, err3); err != nil {
		return nil, err
	}
	for _, l := range lags {
		start, ok1 := starts[l.topicPartition()]
		stable, ok2 := stables[l.topicPartition()]
		end, ok3 := ends[l.topicPartition()]
		if ok1 && ok2 && ok3 {
			l.LogStart, l.LastStable, l.LogEnd, l.Records = start, stable, end, max(0, stable-max(start, l.Committed))
			l.Exact = l.Records == 0
			known = append(known, l)
		}
	}
	return known, a.fetchAges(ctx, img, leader, known)
}

func (a *Server) listOffsets(ctx context.Context, leader int32, lags []GroupLag, timestamp int64, isolation int8) (map[storage.TopicPartition]int64, error) {
	req, asked := kmsg.NewPtrListOffsetsRequest(), map[storage.TopicPartition]bool{}
	req.ReplicaID, req.IsolationLevel = -1, isolation
	for _, l := range lags {
		if !asked[l.topicPartition()] {
			asked[l.topicPartition()] = true
			req.Topics = append(req.Topics, kmsg.ListOffsetsRequestTopic{Topic: l.Topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{
				{Partition: l.Partition, CurrentLeaderEpoch: -1, Timestamp: timestamp},
			}})
		}
	}
	resp, err := a.node.Brokers.Request(ctx, leader, req)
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

// fetchAges sets Seconds from the first unread record of each partition, until lagBytesMax are read. It takes a request for
// each, because only the first partition of a fetch is sure to return a batch.
func (a *Server) fetchAges(ctx context.Context, img *metadata.Image, leader int32, lags []GroupLag) error {
	budget := lagBytesMax
	for i := range lags {
		l := &lags[i]
		at := storage.Offset(max(l.Committed, l.LogStart))
		for l.Records > 0 && budget > 0 { // an older leader does not skip empty batches
			batches, err := a.fetchBatch(ctx, leader, img.Topic(l.Topic), l.Partition, at)
			if err != nil {
				return err
			}
			budget -= len(batches)
			b, err := record.FirstBatch(batches)
			if err != nil { // the age stays unknown
				break
			}
			if ms, exists := timestampIn(b, at); exists {
				l.Seconds = ageSeconds(ms)
				break
			}
			at = b.LastOffset() + 1
			if int64(at) >= l.LastStable {
				l.Records, l.Exact = 0, true
			}
		}
	}
	return nil
}

// fetchBatch returns the batch at an offset, or nothing if the leader has an error for the partition.
func (a *Server) fetchBatch(ctx context.Context, leader int32, topic *metadata.Topic, partition int32, at storage.Offset) ([]byte, error) {
	req, p := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, int64(at), record.HeaderSize
	req.Topics = []kmsg.FetchRequestTopic{{Topic: topic.Name, TopicID: topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := a.node.Brokers.Request(ctx, leader, req)
	if err != nil {
		return nil, err
	}
	topics := resp.(*kmsg.FetchResponse).Topics
	if len(topics) == 0 || len(topics[0].Partitions) == 0 {
		return nil, nil
	}
	return topics[0].Partitions[0].RecordBatches, nil
}
