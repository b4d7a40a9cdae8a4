package writer

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/record"
)

const (
	// batchBytes bounds a batch of several records, before its compression.
	batchBytes = 1 << 20
	// replicationTimeout is how long a leader may wait for its followers.
	replicationTimeout = 10 * time.Second
)

type producer struct {
	id    int64
	epoch int16
}

var noProducer = producer{-1, -1}

// A queue has the records of a round that one partition still has to take.
type queue struct {
	partition int32
	items     []*item
	// batch has the first count items, or is empty. It is sent unchanged until an answer settles it, so that the leader knows it again.
	batch    []byte
	count    int
	doubtful bool
	// recordsMax shrinks with each refusal, which finds a record that the broker does not name, and grows with each success.
	recordsMax int

	answer *kmsg.ProduceResponseTopicPartition // of the last attempt
	err    error                               // why there is none
}

// A sender writes the batches of rounds to the leaders.
type sender struct {
	topic           *topic
	logs            *logs.Reader
	once, goesOn    bool
	producer        producer
	transactionalID *string
	sequences       map[int32]int32 // the next of each partition
	builder         record.Builder
}

// requestID gets the producer id by which a leader recognises a repeated batch. keeps I1
func (s *sender) requestID(ctx context.Context) (err error) {
	if s.producer, err = requestID(ctx, s.logs.Admin, s.transactionalID); s.transactionalID != nil {
		return client.Needs(err, "Write on the transactional id "+*s.transactionalID)
	}
	return client.Needs(err, "Write on topic "+s.topic.name)
}

func requestID(ctx context.Context, a *client.Admin, transactionalID *string) (p producer, _ error) {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionalID, req.TransactionTimeoutMillis = transactionalID, int32(client.TransactionTimeout.Milliseconds())
	err := repeat(ctx, func() error {
		resp, err := client.Call[*kmsg.InitProducerIDResponse](ctx, a, "initProducerId", req)
		if err != nil {
			return err
		}
		p = producer{resp.ProducerID, resp.ProducerEpoch}
		return client.BrokerError(resp.ErrorCode, nil)
	})
	return p, err
}

// repeat makes an attempt until it succeeds, fails for good, or ctx ends.
func repeat(ctx context.Context, attempt func() error) error {
	return client.Retry{}.Do(ctx, func() error {
		err := attempt()
		if err != nil && (client.MayPass(err) || client.Is(err, kerr.ConcurrentTransactions)) {
			return client.Transient(err)
		}
		return err
	})
}

// send returns nil if each record is written or refused, or follows a refusal that has ended the writing.
func (s *sender) send(ctx context.Context, queues []*queue, progressed func()) error {
	defer func() {
		for _, q := range queues {
			for i := 0; q.doubtful && i < q.count; i++ {
				q.items[i].state = isDoubtful
			}
		}
	}()
	end := math.MaxInt // the index of the first record that is not to be written
	return client.Retry{}.Do(ctx, func() error {
		for {
			open := s.unfinished(queues, end)
			if len(open) == 0 {
				return nil
			}
			if err := s.exchange(ctx, open); err != nil {
				return err
			}
			var passing, final error
			settled := false
			for _, q := range open {
				switch err := s.take(q, &end); {
				case err == nil:
					settled = true
				case client.MayPass(err) && !s.once:
					passing = fmt.Errorf("partition %d: %w", q.partition, err)
				default:
					final = cmp.Or(final, s.explain(err))
				}
			}
			if passing != nil {
				s.logs.Forget(s.topic.name)
			}
			if settled {
				progressed()
			}
			if final != nil || !settled {
				return cmp.Or(final, client.Transient(passing))
			}
		}
	})
}

// unfinished drops the records from end on, unless they may be written already, and returns the queues that have some left.
func (s *sender) unfinished(queues []*queue, end int) (open []*queue) {
	for _, q := range queues {
		if n := len(q.items); n > 0 && q.items[n-1].index >= end && !q.doubtful {
			q.items = slices.DeleteFunc(q.items, func(it *item) bool { return it.index >= end })
			q.batch = q.batch[:0]
		}
		if len(q.items) > 0 {
			open = append(open, q)
		}
	}
	return open
}

// exchange sends the next batch of each queue, with one request for each leader, and notes the answers in the queues.
func (s *sender) exchange(ctx context.Context, queues []*queue) error {
	described, err := s.logs.Topic(ctx, s.topic.name)
	switch {
	case err != nil && client.MayPass(err) && !s.once:
		return client.Transient(err)
	case err != nil:
		return err
	case len(described.Partitions) == 0 && !s.once: // a broker that has just started may not know it yet
		s.logs.Forget(s.topic.name)
		return client.Transientf("topic %s no longer exists", s.topic.name)
	case described.TopicID != s.topic.id || len(described.Partitions) < s.topic.partitions:
		return fmt.Errorf("topic %s was deleted meanwhile", s.topic.name)
	}
	s.topic.noteLeaders(described)
	byLeader := map[int32][]*queue{}
	for _, q := range queues {
		if err := s.build(q); err != nil {
			return err
		}
		q.answer, q.err = nil, client.BrokerError(kerr.LeaderNotAvailable.Code, nil)
		if leader := described.Partitions[q.partition].Leader; leader >= 0 {
			byLeader[leader] = append(byLeader[leader], q)
		}
	}
	var requests sync.WaitGroup
	for leader, led := range byLeader {
		if len(byLeader) == 1 { // a new goroutine would have to grow its stack
			s.request(ctx, leader, led)
		} else {
			requests.Go(func() { s.request(ctx, leader, led) })
		}
	}
	requests.Wait()
	return nil
}

// build gives a queue its next batch, unless it has one.
func (s *sender) build(q *queue) (err error) {
	if len(q.batch) > 0 {
		return nil
	}
	b := &s.builder
	b.Codec, b.Level = q.items[0].codec, record.DefaultLevel
	b.ProducerID, b.ProducerEpoch, b.BaseSequence = s.producer.id, s.producer.epoch, -1
	if s.producer != noProducer {
		b.BaseSequence = s.sequences[q.partition]
	}
	if s.transactionalID != nil {
		b.Attributes = record.AttrTransactional
	}
	bytesMax := int64(min(s.topic.batchBytesMax, batchBytes))
	var headers []record.Header
	for _, it := range q.items[:min(len(q.items), q.recordsMax)] {
		size := int64(b.Size()-record.HeaderSize) + client.RecordSizeMax(&it.Record)
		if b.Len() > 0 && (it.codec != b.Codec || size > bytesMax) {
			break
		}
		r := stored(&it.Record, headers[:0])
		b.Add(r)
		headers = r.Headers
	}
	q.count = b.Len()
	q.batch, err = b.Batch(q.batch)
	return err
}

func (s *sender) request(ctx context.Context, leader int32, queues []*queue) {
	topic := kmsg.ProduceRequestTopic{Topic: s.topic.name, TopicID: s.topic.id}
	for _, q := range queues {
		topic.Partitions = append(topic.Partitions, kmsg.ProduceRequestTopicPartition{Partition: q.partition, Records: q.batch})
	}
	var req kmsg.Request = &kmsg.ProduceRequest{
		TransactionID: s.transactionalID, Acks: -1, TimeoutMillis: int32(replicationTimeout.Milliseconds()),
		Topics: []kmsg.ProduceRequestTopic{topic},
	}
	if s.transactionalID != nil {
		req = client.UpTo{Request: req, Version: produceVersionMax}
	}
	resp, err := logs.Ask[*kmsg.ProduceResponse](ctx, s.logs.Admin, leader, req)
	answers := map[int32]*kmsg.ProduceResponseTopicPartition{}
	if err == nil && len(resp.Topics) == 1 {
		for i, answer := range resp.Topics[0].Partitions {
			answers[answer.Partition] = &resp.Topics[0].Partitions[i]
		}
	}
	failure, failed := errors.AsType[*net.OpError](err)
	unsent := failed && failure.Op == "dial"
	for _, q := range queues {
		if q.answer = answers[q.partition]; q.answer == nil {
			q.doubtful, q.err = q.doubtful || !unsent, cmp.Or(err, client.Transientf("broker %d has not answered for it", leader))
		}
	}
}

// take acts on the answer to a queue's batch. It returns nil if that has settled the batch.
func (s *sender) take(q *queue, end *int) error {
	if q.answer == nil {
		return q.err
	}
	err := client.BrokerError(q.answer.ErrorCode, q.answer.ErrorMessage)
	switch {
	case err == nil, client.Is(err, kerr.DuplicateSequenceNumber):
		s.acknowledge(q)
		return nil
	case q.doubtful: // whatever this answer says, the earlier attempt may have written the batch
	case client.Is(err, kerr.InvalidRecord, kerr.InvalidTimestamp, kerr.MessageTooLarge, kerr.RecordListTooLarge):
		s.refuse(q, err, end)
		return nil
	case client.Is(err, kerr.NotLeaderForPartition, kerr.NotEnoughReplicasAfterAppend, kerr.RequestTimedOut, kerr.KafkaStorageError,
		kerr.UnknownServerError, kerr.UnknownTopicOrPartition): // these can follow the append
		q.doubtful = true
	}
	if client.Is(err, kerr.ConcurrentTransactions) {
		return client.Transient(err)
	}
	return err
}

func (s *sender) acknowledge(q *queue) {
	for i, it := range q.items[:q.count] {
		it.state, it.offset = isWritten, q.answer.BaseOffset+int64(i)
		if q.answer.LogAppendTime > 0 {
			it.Timestamp = time.UnixMilli(q.answer.LogAppendTime)
		}
	}
	if s.sequences == nil {
		s.sequences = map[int32]int32{}
	}
	s.sequences[q.partition] = (s.sequences[q.partition] + int32(q.count)) & math.MaxInt32
	q.items, q.batch, q.doubtful, q.recordsMax = q.items[q.count:], q.batch[:0], false, min(2*q.recordsMax, roundRecords)
}

// refuse takes the records that the leader objects to out of a queue. The others are sent again. keeps I3
func (s *sender) refuse(q *queue, err error, end *int) {
	for _, named := range q.answer.ErrorRecords {
		if i := int(named.RelativeOffset); i >= 0 && i < q.count {
			q.items[i].refuse(s.cause(client.BrokerError(q.answer.ErrorCode, cmp.Or(named.ErrorMessage, q.answer.ErrorMessage))))
		}
	}
	if q.count == 1 && q.items[0].state != isRefused {
		q.items[0].refuse(s.cause(err))
	}
	refused := func(it *item) bool { return it.state == isRefused }
	if i := slices.IndexFunc(q.items[:q.count], refused); i >= 0 && !s.goesOn {
		*end = min(*end, q.items[i].index)
	}
	q.items, q.batch, q.recordsMax = slices.DeleteFunc(q.items, refused), q.batch[:0], max(q.count/2, 1)
}

// cause words a broker's refusal of a record.
func (s *sender) cause(err error) error {
	reason := strings.TrimSuffix(err.Error(), ".")
	switch {
	case client.Is(err, kerr.MessageTooLarge, kerr.RecordListTooLarge):
		return client.NewError(errors.Join(ErrTooLarge, err),
			"%v: a record must fit max.message.bytes and segment.bytes of topic %s, and a third of the broker's memory limit",
			ErrTooLarge, s.topic.name)
	case client.Is(err, kerr.InvalidTimestamp):
		reason += "; see the topic's message.timestamp.before.max.ms and message.timestamp.after.max.ms"
	}
	return client.NewError(err, "%s", reason)
}

// explain words a failure that ends the writing.
func (s *sender) explain(err error) error {
	switch {
	case client.Is(err, kerr.PolicyViolation):
		return client.NewError(err, "topic %s is read-only (POLICY_VIOLATION). Write to the other cluster that quire mirror status names, "+
			"or open a copy with quire mirror promote", s.topic.name)
	case s.transactionalID != nil && isFenced(err):
		return fenced(err)
	}
	return client.Needs(err, "Write on topic "+s.topic.name)
}
