package perf

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/record"
)

// A perfSender builds and sends the batches of one topic itself. franz-go's producer has an object, a promise and a lock for each
// record, which takes longer than all other work together. A perfSender supports neither transactions nor keys, and needs an
// acknowledgement for each batch. Other runs use franz-go's producer.
//
// The batches of a partition are sent in order. After a failure, nothing is sent until all requests in flight are answered. Then the
// retriable batches go first, with their original sequences.
//
// One goroutine calls add, flush and close, and fills the batches. Another runs loop, which sends them and owns the fields after queue.
type perfSender struct {
	run    *perfRun
	config *client.ProducerConfig
	cl     *kgo.Client
	topic  string

	inFlight int // the most requests in flight

	builder *record.Builder
	filling *pendingBatch // nil: none
	count   atomic.Int32  // of partitions
	at      int32         // the partition being filled
	handed  int64         // the number of batches queued so far

	queue   chan *pendingBatch
	free    chan *pendingBatch // to be filled again
	busy    atomic.Bool        // inFlight requests are in flight
	written chan struct{}      // signals that a Produce request was written
	done    chan struct{}      // closed when loop ended

	id       [16]byte
	leaders  []int32 // of each partition
	producer int64   // -1: not idempotent
	epoch    int16
	next     []int32       // sequence of each partition
	renew    bool          // a dropped batch has left a gap in the sequences, so a new producer id is needed
	results  chan perfSent // has room for all requests in flight
}

// A pendingBatch is a batch that is not acknowledged yet.
type pendingBatch struct {
	number    int64 // order of sending
	partition int32
	sequence  int32 // below 0: none yet
	attempts  int64
	began     time.Time
	batch     []byte
	first     int64 // number of its first record
	records   []perfRecord
}

// A perfRecord is what is measured of a record.
type perfRecord struct {
	sent time.Time
	size int
}

// perfSent is an answered request.
type perfSent struct {
	parcels []*pendingBatch
	resp    *kmsg.ProduceResponse
	err     error
}

const (
	perfPendingMax  = 64  // batches that wait for a request to be free
	perfInFlightMax = 256 // requests in flight, to all leaders together
	perfStartMost   = 2 * time.Second
)

// newPerfSender returns nil if the options need a feature that it lacks, or if the topic is not available at once.
func newPerfSender(ctx context.Context, run *perfRun, largest int64) *perfSender {
	c := run.producer.Config
	if run.o.transactional != "" || run.o.keys > 0 || c.Acks == kgo.NoAck() {
		return nil
	}
	if size := client.RecordSizeMax(&kgo.Record{Value: make([]byte, min(largest, c.MaxRequest))}); size > min(c.MaxRequest, c.BufferMemory) {
		return nil
	}
	s := &perfSender{
		run: run, config: c, topic: run.o.topic, builder: record.NewBuilder(), producer: -1,
		queue:   make(chan *pendingBatch, min(max(c.BufferMemory/max(c.BatchSize, 1), 1), perfPendingMax)),
		free:    make(chan *pendingBatch, 2*perfPendingMax),
		written: make(chan struct{}, 1), done: make(chan struct{}), results: make(chan perfSent, min(c.InFlight, perfInFlightMax)),
	}
	s.inFlight = cap(s.results)
	s.builder.Codec = c.Codec
	opts := append(slices.Clone(c.ConnectionOptions), kgo.RequiredAcks(c.Acks), kgo.DisableIdempotentWrite(), kgo.WithHooks(s), kgo.MetadataMinAge(10*time.Millisecond))
	var err error
	if s.cl, err = kgo.NewClient(opts...); err != nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, min(perfStartMost, c.MaxBlock))
	defer cancel()
	for err = s.refresh(ctx); err != nil && ctx.Err() == nil && isRetriable(err); err = s.refresh(ctx) {
		timing.Sleep(ctx, perfBackoff)
	}
	if err == nil && c.Idempotent {
		err = s.newProducer(ctx)
	}
	if err != nil {
		s.cl.Close()
		return nil
	}
	s.at = rand.Int32N(s.count.Load())
	return s
}

// OnBrokerWrite is called by franz-go when a request was written.
func (s *perfSender) OnBrokerWrite(_ kgo.BrokerMetadata, key int16, _ int, _, _ time.Duration, _ error) {
	if kmsg.Key(key) != kmsg.Produce {
		return
	}
	select {
	case s.written <- struct{}{}:
	default:
	}
}

// add appends a record. The caller may then reuse value. number is the record's index in the run.
func (s *perfSender) add(ctx context.Context, number int64, value []byte, now time.Time) {
	rec := record.Record{Value: value, Timestamp: now.UnixMilli()}
	if s.filling != nil && int64(s.builder.Size()+len(value))+perfRecordMost > s.config.BatchSize {
		s.flush(ctx)
	}
	if s.filling == nil {
		select {
		case s.filling = <-s.free:
		default:
			s.filling = &pendingBatch{}
		}
		*s.filling = pendingBatch{partition: s.at, sequence: -1, began: now, first: number, records: s.filling.records[:0], batch: s.filling.batch[:0]}
	}
	s.builder.Add(rec)
	s.filling.records = append(s.filling.records, perfRecord{now, len(value)})
	if !s.busy.Load() && now.Sub(s.filling.began) >= s.config.Linger {
		s.flush(ctx)
	}
}

// perfRecordMost bounds the size of a record without its value.
const perfRecordMost = 21

// lingers returns how long the current batch may still wait, and false if there is no batch.
func (s *perfSender) lingers(now time.Time) (time.Duration, bool) {
	if s.filling == nil {
		return 0, false
	}
	return s.filling.began.Add(s.config.Linger).Sub(now), true
}

// flush hands over the batch being filled, and goes on with another partition.
func (s *perfSender) flush(ctx context.Context) {
	p := s.filling
	if p == nil {
		return
	}
	s.filling = nil
	s.at = rand.Int32N(s.count.Load())
	p.number = s.handed
	s.handed++
	var err error
	if p.batch, err = s.builder.Batch(p.batch); err != nil {
		s.tell(p, err)
		return
	}
	select {
	case s.queue <- p:
	case <-ctx.Done():
	}
}

// close sends what is left and returns when all of it is answered.
func (s *perfSender) close(ctx context.Context) {
	s.flush(ctx)
	close(s.queue)
	<-s.done
	s.cl.Close()
}

// loop sends until the queue is closed and empty, or ctx ends.
func (s *perfSender) loop(ctx context.Context) {
	defer close(s.done)
	var pending, failed []*pendingBatch
	inFlight := 0
	for queue := s.queue; queue != nil || len(pending)+len(failed)+inFlight > 0; {
		stalled := s.renew || len(failed) > 0
		if ctx.Err() != nil && inFlight == 0 {
			return
		}
		if stalled && inFlight == 0 {
			for len(queue) > 0 && len(pending) < perfPendingMax { // so that they can time out too
				pending = append(pending, <-queue)
			}
			pending, failed = s.recover(ctx, pending, failed), nil
			continue
		}
		s.busy.Store(inFlight >= s.inFlight)
		if !stalled && len(pending) > 0 && inFlight < s.inFlight && ctx.Err() == nil {
			pending = s.dispatch(ctx, pending)
			inFlight++
			continue
		}
		take := queue
		if len(pending) >= perfPendingMax || ctx.Err() != nil {
			take = nil
		}
		select {
		case p, ok := <-take:
			if !ok {
				queue = nil
				continue
			}
			pending = append(pending, p)
		case sent := <-s.results:
			inFlight--
			failed = s.settle(sent, failed)
		}
	}
}

// dispatch sends a request with the next batch of every partition of one leader, as far as they fit, and returns the rest.
func (s *perfSender) dispatch(ctx context.Context, pending []*pendingBatch) (rest []*pendingBatch) {
	for _, p := range pending {
		p.partition %= int32(len(s.leaders)) // a recreated topic may have fewer partitions
	}
	leader := s.leaders[pending[0].partition]
	req := kmsg.NewPtrProduceRequest()
	req.TimeoutMillis = int32(s.config.RequestTimeout.Milliseconds())
	topic := kmsg.NewProduceRequestTopic()
	topic.Topic, topic.TopicID = s.topic, s.id
	var parcels []*pendingBatch
	seen := make(map[int32]bool, len(pending))
	size := int64(0)
	for _, p := range pending {
		fits := len(parcels) == 0 || size+int64(len(p.batch)) <= s.config.MaxRequest
		if seen[p.partition] || s.leaders[p.partition] != leader || !fits {
			seen[p.partition] = true
			rest = append(rest, p)
			continue
		}
		seen[p.partition] = true
		size += int64(len(p.batch))
		s.stamp(p)
		part := kmsg.NewProduceRequestTopicPartition()
		part.Partition, part.Records = p.partition, p.batch
		topic.Partitions = append(topic.Partitions, part)
		parcels = append(parcels, p)
	}
	req.Topics = append(req.Topics, topic)
	select { // drop the signal of an earlier attempt
	case <-s.written:
	default:
	}
	answered := make(chan struct{})
	go func() { // ends with the response or ctx; loop waits for its result
		resp, err := s.cl.Broker(int(leader)).Request(ctx, req)
		sent := perfSent{parcels: parcels, err: err}
		if err == nil {
			sent.resp = resp.(*kmsg.ProduceResponse)
		}
		s.results <- sent
		close(answered)
	}()
	// Wait until the request is written. Nothing else keeps two concurrent requests in order.
	select {
	case <-s.written:
	case <-answered:
	}
	return rest
}

// stamp gives a batch its producer and sequence, unless it has them.
func (s *perfSender) stamp(p *pendingBatch) {
	if s.producer < 0 || p.sequence >= 0 {
		return
	}
	p.sequence = s.next[p.partition]
	s.next[p.partition] = int32(uint32(p.sequence+int32(len(p.records))) & (1<<31 - 1))
	record.Batch(p.batch).SetProducer(s.producer, s.epoch, p.sequence)
}

// settle counts the acknowledged batches, reports the refused ones, and appends the retriable ones to failed.
func (s *perfSender) settle(sent perfSent, failed []*pendingBatch) []*pendingBatch {
	now := time.Now()
	for _, p := range sent.parcels {
		err := sent.err
		if err == nil {
			err = partitionError(sent.resp, p.partition)
		}
		p.attempts++
		followsFailure := errors.Is(err, kerr.OutOfOrderSequenceNumber) && len(failed) > 0
		switch {
		case err == nil || errors.Is(err, kerr.DuplicateSequenceNumber):
			s.acknowledge(p, now)
		case p.attempts <= s.config.Retries && (isRetriable(err) || followsFailure):
			failed = append(failed, p)
		default:
			s.giveUp(p, err)
		}
	}
	return failed
}

// partitionError returns a partition's error in a Produce response.
func partitionError(resp *kmsg.ProduceResponse, partition int32) error {
	for i := range resp.Topics {
		for j := range resp.Topics[i].Partitions {
			if got := &resp.Topics[i].Partitions[j]; got.Partition == partition {
				if got.ErrorMessage != nil && got.ErrorCode != 0 && !kerr.IsRetriable(kerr.ErrorForCode(got.ErrorCode)) && got.ErrorCode != kerr.OutOfOrderSequenceNumber.Code {
					return javacompat.BrokerError(got.ErrorCode, got.ErrorMessage)
				}
				return kerr.ErrorForCode(got.ErrorCode)
			}
		}
	}
	return fmt.Errorf("the response omits partition %d", partition)
}

// isFinal reports whether the tool or the client has already judged that an error ends the run.
func isFinal(err error) bool {
	_, ofTool := errors.AsType[*javacompat.Exception](err)
	_, ofClient := errors.AsType[*client.Error](err)
	return ofTool || ofClient
}

// isRetriable reports whether a send may succeed later. Only a broker's non-retriable error rules that out.
func isRetriable(err error) bool {
	if isFinal(err) || errors.Is(err, kgo.ErrClientClosed) {
		return false
	}
	if e, ok := errors.AsType[*kerr.Error](err); ok {
		return e.Retriable
	}
	return true
}

// recover prepares to resend the failed batches before the waiting ones. It refreshes the metadata, and the producer id if needed.
func (s *perfSender) recover(ctx context.Context, pending, failed []*pendingBatch) []*pendingBatch {
	timing.Sleep(ctx, max(s.config.RetryBackoff, time.Millisecond))
	all := append(failed, pending...)
	slices.SortFunc(all, func(a, b *pendingBatch) int { return cmp.Compare(a.number, b.number) })
	all = slices.DeleteFunc(all, func(p *pendingBatch) bool {
		if time.Since(p.began) < s.config.DeliveryTimeout {
			return false
		}
		s.giveUp(p, javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", fmt.Sprintf("Expiring %d record(s) for %s-%d:%d ms has passed since batch creation",
			len(p.records), s.topic, p.partition, s.config.DeliveryTimeout.Milliseconds())))
		return true
	})
	ctx, cancel := context.WithTimeout(ctx, s.config.RequestTimeout)
	defer cancel()
	_ = s.refresh(ctx) // if this fails, the next failed send refreshes again
	if s.renew && s.newProducer(ctx) == nil {
		for _, p := range all {
			p.sequence = -1
		}
	}
	return all
}

// tell reports the error for each record of a batch, as Java's callback does.
func (s *perfSender) tell(p *pendingBatch, err error) {
	s.run.mu.Lock()
	for range p.records {
		fmt.Fprintln(s.run.env.Stderr, javacompat.AsException(err).Trace())
	}
	s.run.mu.Unlock()
}

// giveUp reports a batch that will not be sent again. If it has a sequence, that leaves a gap.
func (s *perfSender) giveUp(p *pendingBatch, err error) {
	s.tell(p, err)
	s.renew = s.producer >= 0
}

// acknowledge counts the records of a batch, and recycles its memory.
func (s *perfSender) acknowledge(p *pendingBatch, now time.Time) {
	run := s.run
	run.mu.Lock()
	for i, rec := range p.records {
		latency := now.Sub(rec.sent).Milliseconds()
		run.stats.record(run.env, latency, rec.size, now)
		if run.steady != nil && p.first+int64(i) >= run.o.warmup {
			run.steady.record(run.env, latency, rec.size, now)
		}
	}
	run.mu.Unlock()
	select {
	case s.free <- p:
	default:
	}
}

// refresh asks who leads the topic's partitions.
func (s *perfSender) refresh(ctx context.Context) error {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = true
	topic := kmsg.NewMetadataRequestTopic()
	topic.Topic = &s.topic
	req.Topics = append(req.Topics, topic)
	resp, err := req.RequestWith(ctx, s.cl)
	if err != nil {
		return err
	}
	if len(resp.Topics) != 1 {
		return fmt.Errorf("%d topics in the response for %s", len(resp.Topics), s.topic)
	}
	t := &resp.Topics[0]
	if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
		return err
	}
	leaders := make([]int32, len(t.Partitions))
	for _, p := range t.Partitions {
		if p.Partition < 0 || int(p.Partition) >= len(leaders) {
			return fmt.Errorf("partition %d of %d", p.Partition, len(leaders))
		}
		if p.Leader < 0 {
			return kerr.LeaderNotAvailable
		}
		leaders[p.Partition] = p.Leader
	}
	recreated := s.leaders != nil && s.id != t.TopicID
	lacksPartitions := len(leaders) < len(s.leaders) && !recreated
	if len(leaders) == 0 || lacksPartitions {
		return kerr.LeaderNotAvailable
	}
	s.id, s.leaders = t.TopicID, leaders
	s.count.Store(int32(len(leaders)))
	s.next = append(s.next, make([]int32, max(0, len(leaders)-len(s.next)))...)
	if recreated && s.producer >= 0 {
		s.renew = true // sequences start over in the new topic
	}
	return nil
}

// newProducer asks for a producer id, whose sequences begin at 0.
func (s *perfSender) newProducer(ctx context.Context) error {
	req := kmsg.NewPtrInitProducerIDRequest()
	req.TransactionTimeoutMillis = int32(client.TransactionTimeout.Milliseconds())
	resp, err := req.RequestWith(ctx, s.cl)
	if err != nil {
		return err
	}
	if err := kerr.ErrorForCode(resp.ErrorCode); err != nil {
		return err
	}
	s.producer, s.epoch, s.next, s.renew = resp.ProducerID, resp.ProducerEpoch, make([]int32, len(s.leaders)), false
	return nil
}
