package localcluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
)

const (
	// recordsBytesMax bounds what one call of Records returns. Each record counts recordOverhead beside its own bytes.
	recordsBytesMax = 128 << 20
	recordOverhead  = 100
	fetchBytesMax   = 1 << 20

	// settleMax is how long Records waits for written records to become readable. Replication, or the marker of a transaction,
	// may come just after the producer's call has returned. An open transaction costs the whole wait.
	settleMax = time.Second

	earliestOffset = -2
	readCommitted  = 1
)

// A reading collects the records of a topic, and goes on where its last attempt ended.
type reading struct {
	topic   *metadata.Topic
	records map[int32][]*kgo.Record
	next    map[int32]int64 // the offset to fetch; absent before a partition's first fetch
	written map[int32]int64 // the log end offset at the first attempt
	blocked map[int32]bool  // an open transaction hid records from the last fetch
	count   int
	bytes   int
}

// Records returns what a read_committed consumer would get from a topic, ordered by partition and offset. It waits until the topic
// has at least atLeast records.
func (c *Cluster) Records(ctx context.Context, topic string, atLeast int) (all []*kgo.Record, _ error) {
	var r reading
	began, settle := time.Now(), settleMax
	if deadline, ok := ctx.Deadline(); ok {
		settle = min(settle, time.Until(deadline)/2)
	}
	err := poll(ctx, func() error {
		n, err := c.newestNode()
		if err != nil {
			return err
		}
		t, err := findPartition(n.Image(), topic, 0)
		if err != nil && atLeast > 0 { // a producer may be about to create it
			return notYet("%v", err)
		} else if err != nil {
			return err
		}
		if r.topic == nil || r.topic.ID != t.ID {
			r = reading{records: map[int32][]*kgo.Record{}, next: map[int32]int64{}, written: map[int32]int64{}, blocked: map[int32]bool{}}
		}
		r.topic = t
		for partition := range int32(len(t.Partitions)) {
			leader, err := c.leaderNode(topic, partition)
			if err == nil {
				r.noteLogEnd(leader, partition)
				err = r.readToEnd(ctx, ownClient(leader), partition)
			}
			if err != nil {
				return err
			}
		}
		if r.count < atLeast {
			return notYet("topic %s has %s, not %d%s", topic, units.Count(int64(r.count), "record"), atLeast, r.obstacle())
		}
		if r.lags() && time.Since(began) < settle {
			return notYet("topic %s has records that are not committed", topic)
		}
		return nil
	})
	if err != nil {
		return nil, err
	}
	for partition := range int32(len(r.topic.Partitions)) {
		all = append(all, r.records[partition]...)
	}
	return all, nil
}

func (r *reading) noteLogEnd(leader *node.Node, partition int32) {
	p := leader.Replicas().Partition(r.topic.Name, partition)
	if _, noted := r.written[partition]; noted || p == nil {
		return
	}
	if log := p.Log(); log != nil {
		r.written[partition] = int64(log.EndOffset())
	}
}

// obstacle names a partition with an open transaction, as the end of a sentence.
func (r *reading) obstacle() string {
	for partition := range int32(len(r.topic.Partitions)) {
		if r.blocked[partition] {
			return fmt.Sprintf("; an open transaction holds back %s-%d until it is committed or aborted", r.topic.Name, partition)
		}
	}
	return ""
}

// lags reports whether some records were written before the reading began, and could not be read.
func (r *reading) lags() bool {
	for partition, end := range r.written {
		if r.next[partition] < end {
			return true
		}
	}
	return false
}

// readToEnd reads a partition up to the last stable offset of the first response.
func (r *reading) readToEnd(ctx context.Context, leader kmsg.Requestor, partition int32) error {
	start, err := r.logStart(ctx, leader, partition)
	if err != nil {
		return err
	}
	r.next[partition] = max(r.next[partition], start)
	for end := int64(-1); end < 0 || r.next[partition] < end; {
		fetched, next, err := r.fetch(ctx, leader, partition)
		if err != nil {
			return fmt.Errorf("%s-%d cannot be read: %w", r.topic.Name, partition, err)
		}
		r.blocked[partition] = fetched.LastStableOffset < fetched.HighWatermark
		if end < 0 {
			end = fetched.LastStableOffset
		}
		if err := r.add(partition, fetched.Records); err != nil {
			return err
		}
		if next <= r.next[partition] { // compaction has removed the rest
			break
		}
		r.next[partition] = next
	}
	return nil
}

func (r *reading) add(partition int32, records []*kgo.Record) error {
	for _, record := range records {
		r.bytes += recordOverhead + len(record.Key) + len(record.Value)
		for _, h := range record.Headers {
			r.bytes += len(h.Key) + len(h.Value)
		}
	}
	if r.bytes > recordsBytesMax {
		return fmt.Errorf("topic %s has more than %s of records: read it with a consumer", r.topic.Name, units.FormatSize(recordsBytesMax))
	}
	r.records[partition] = append(r.records[partition], records...)
	r.count += len(records)
	return nil
}

func (r *reading) logStart(ctx context.Context, leader kmsg.Requestor, partition int32) (int64, error) {
	p := kmsg.NewListOffsetsRequestTopicPartition()
	p.Partition, p.Timestamp = partition, earliestOffset
	req := kmsg.NewPtrListOffsetsRequest()
	req.Topics = []kmsg.ListOffsetsRequestTopic{{Topic: r.topic.Name, Partitions: []kmsg.ListOffsetsRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil {
		return 0, err
	}
	listed := resp.Topics[0].Partitions[0]
	if err := kerr.ErrorForCode(listed.ErrorCode); err != nil {
		return 0, fmt.Errorf("%s-%d cannot be read: %w", r.topic.Name, partition, err)
	}
	return listed.Offset, nil
}

// fetch returns the next records of a partition, and the offset after them.
func (r *reading) fetch(ctx context.Context, leader kmsg.Requestor, partition int32) (_ kgo.FetchPartition, next int64, _ error) {
	p := kmsg.NewFetchRequestTopicPartition()
	p.Partition, p.FetchOffset, p.PartitionMaxBytes = partition, r.next[partition], fetchBytesMax
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID, req.IsolationLevel, req.SessionEpoch = -1, readCommitted, -1
	req.Topics = []kmsg.FetchRequestTopic{{Topic: r.topic.Name, TopicID: r.topic.ID, Partitions: []kmsg.FetchRequestTopicPartition{p}}}
	resp, err := req.RequestWith(ctx, leader)
	if err != nil || len(resp.Topics) == 0 {
		return kgo.FetchPartition{}, 0, cmp.Or(err, notYet("the leader has answered nothing"))
	}
	fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{
		Topic: r.topic.Name, Partition: partition, Offset: p.FetchOffset, IsolationLevel: kgo.ReadCommitted(),
	}, &resp.Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	return fetched, next, client.WithoutAdvice(fetched.Err)
}
