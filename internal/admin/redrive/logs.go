package redrive

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/deadline"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
)

const (
	fetchBytes = 128 << 10
	fetchWait  = 500 * time.Millisecond
	// inflatedBytesMax bounds the decompressed size of a batch. So does a sixteenth of the memory limit.
	inflatedBytesMax = 64 << 20
	produceTimeout   = 10 * time.Second
)

// errNoPartition means that a partition or its topic does not exist.
var errNoPartition = errors.New("the partition does not exist")

// logs reads and writes partitions at their leaders.
type logs struct {
	admin  *client.Admin
	topics map[string]*kmsg.MetadataResponseTopic
	reader record.Reader
}

// topic returns a topic without partitions if it does not exist.
func (l *logs) topic(ctx context.Context, name string) (*kmsg.MetadataResponseTopic, error) {
	if t := l.topics[name]; t != nil {
		return t, nil
	}
	meta, err := l.admin.Metadata(ctx, "describeTopics", []string{name})
	if err != nil {
		return nil, err
	}
	if len(meta.Topics) != 1 {
		return nil, fmt.Errorf("the broker described %d topics instead of one", len(meta.Topics))
	}
	t := &meta.Topics[0]
	err = client.BrokerError(t.ErrorCode, nil)
	if err != nil && !client.Is(err, kerr.UnknownTopicOrPartition, kerr.InvalidTopicException) {
		return nil, client.Needs(err, "Describe on topic "+name)
	}
	l.topics[name] = t
	return t, nil
}

// atLeader repeats an attempt while its failure may pass, such as during a change of the leader.
func (l *logs) atLeader(ctx context.Context, p client.TopicPartition, attempt func(leader int32, topicID [16]byte) error) error {
	return client.Retry{}.Do(ctx, func() error {
		t, err := l.topic(ctx, p.Topic)
		if err != nil {
			return err
		}
		err = errNoPartition
		for _, part := range t.Partitions {
			if part.Partition == p.Partition && part.Leader < 0 {
				err = kerr.LeaderNotAvailable
			} else if part.Partition == p.Partition {
				err = attempt(part.Leader, t.TopicID)
			}
		}
		if err == nil {
			deadline.Renew(ctx)
		} else if client.MayPass(err) {
			delete(l.topics, p.Topic)
			return client.Transient(err)
		}
		return err
	})
}

// bound returns the start or the end of a log.
func (l *logs) bound(ctx context.Context, p client.TopicPartition, b client.Bound) (offset int64, _ error) {
	err := l.atLeader(ctx, p, func(int32, [16]byte) error {
		offsets, err := l.admin.Bounds(ctx, []client.TopicPartition{p}, b, nil)
		if err == nil {
			offset = offsets[0]
		}
		return err
	})
	return offset, err
}

// fetch returns the batches from an offset on. It returns none only if the log ends there. keeps I4
func (l *logs) fetch(ctx context.Context, p client.TopicPartition, offset int64) (batches []byte, _ error) {
	err := l.atLeader(ctx, p, func(leader int32, id [16]byte) error {
		req := client.NewFetch(fetchBytes, fetchWait, client.FetchPosition{TopicPartition: p, TopicID: id, LeaderEpoch: -1, Offset: offset})
		resp, err := client.CallBroker[*kmsg.FetchResponse](ctx, l.admin, "fetch", leader, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(client.BrokerError(resp.ErrorCode, nil), client.Transientf("the fetch is throttled"))
		}
		got := resp.Topics[0].Partitions[0]
		if batches = got.RecordBatches; got.ErrorCode == 0 && len(batches) == 0 && got.HighWatermark > offset {
			return client.Transientf("the leader returns no records") // as while it waits for remote storage
		}
		return client.BrokerError(got.ErrorCode, nil)
	})
	return batches, client.Needs(err, "Read on topic "+p.Topic)
}

// read visits the records of one fetch that lie in [from, end), and returns the offset at which to go on. That is from if the log
// ends there. A record is valid only during its visit.
func (l *logs) read(
	ctx context.Context, p client.TopicPartition, from, end int64, visit func(*record.Record, record.Codec) error,
) (next int64, _ error) {
	batches, err := l.fetch(ctx, p, from)
	if err != nil {
		return from, fmt.Errorf("reading offset %d of %s: %w", from, p, err)
	}
	for next = from; len(batches) > 0 && next < end; {
		e, err := record.FirstEntry(batches)
		if err != nil && next > from { // a response may end within a batch
			break
		}
		if err == nil {
			err = cmp.Or(e.Check(), l.reader.ResetEntry(e, int(min(inflatedBytesMax, memory.Limit()/16))))
		}
		for err == nil && l.reader.Next() {
			r := l.reader.Record()
			isMarker := e.Magic() >= 2 && e.Batch().IsControl()
			if isMarker || int64(r.Offset) < from || int64(r.Offset) >= end {
				continue
			}
			if err := visit(r, e.Codec()); err != nil {
				return next, err
			}
		}
		if err = cmp.Or(err, l.reader.Err()); err != nil {
			return next, fmt.Errorf("cannot read the batch at offset %d of %s: %w", next, p, err)
		}
		next, batches = max(next, int64(e.LastOffset())+1), batches[len(e):]
	}
	return min(next, end), nil
}

// write appends records with acks=all. It halves a batch that is too large for the topic.
func (l *logs) write(ctx context.Context, p client.TopicPartition, codec record.Codec, records []record.Record) error {
	builder, now := record.NewBuilder(), time.Now().UnixMilli()
	builder.Codec = codec
	for _, r := range records {
		r.Timestamp = now
		builder.Add(r)
	}
	batch, err := builder.Batch(nil)
	if err != nil {
		return err
	}
	err = l.atLeader(ctx, p, func(leader int32, id [16]byte) error {
		req := &kmsg.ProduceRequest{Acks: -1, TimeoutMillis: int32(produceTimeout.Milliseconds()), Topics: []kmsg.ProduceRequestTopic{{
			Topic: p.Topic, TopicID: id, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: p.Partition, Records: batch}},
		}}}
		resp, err := client.CallBroker[*kmsg.ProduceResponse](ctx, l.admin, "produce", leader, req)
		if err != nil {
			return err
		}
		if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return client.Transientf("broker %d answered for no partition", leader)
		}
		return client.BrokerError(resp.Topics[0].Partitions[0].ErrorCode, resp.Topics[0].Partitions[0].ErrorMessage)
	})
	if half := len(records) / 2; half > 0 && client.Is(err, kerr.MessageTooLarge, kerr.RecordListTooLarge) {
		if err := l.write(ctx, p, codec, records[:half]); err != nil {
			return err
		}
		return l.write(ctx, p, codec, records[half:])
	}
	if err != nil {
		return fmt.Errorf("writing the record of offset %d to %s: %w", records[0].Offset, p, client.Needs(err, "Write on topic "+p.Topic))
	}
	return nil
}
