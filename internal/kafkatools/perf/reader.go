package perf

import (
	"context"
	"errors"
	"regexp"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/record"
)

// A perfReader fetches partitions from their leaders and passes the batches on undecoded. franz-go's consumer allocates an object for
// each record, which takes longer than all other work together. The next fetch from a leader is in flight while the last response is
// processed. A perfReader uses no fetch session and joins no group; a perfMember tells it which partitions to read.
type perfReader struct {
	cl        *kgo.Client
	topic     string         // "" with include
	include   *regexp.Regexp // which topics, internal ones excepted
	create    bool           // brokers may create the topic
	fromEnd   bool           // begin at the end
	committed bool           // read_committed

	maxWait, minBytes, maxBytes, partitionBytes int32
	maxAge                                      time.Duration // metadata.max.age.ms

	// These fields belong to run's goroutine while it runs, and to its caller otherwise.
	// The start offsets of the partitions to read, below 0 by fromEnd; nil: all partitions of the topics.
	owned map[client.TopicPartition]int64
	ids   map[string][16]byte                      // the last id seen of each topic
	parts map[client.TopicPartition]*perfPartition // each leader's goroutine uses that leader's partitions
}

// A perfReading is a running perfReader.
type perfReading struct {
	out   chan perfFetched
	end   context.CancelFunc
	ended chan struct{} // closed when run has returned
	err   error         // what it returned; read once ended is closed
}

// A perfPartition is a partition and how far it is read.
type perfPartition struct {
	client.TopicPartition
	id       [16]byte
	leader   int32
	position int64 // of the next record; below 0, not known
}

// perfFetched is one partition's part of a fetch response.
type perfFetched struct {
	client.TopicPartition
	from    int64 // records before it were not asked for
	entries []record.Entry
	aborted []kmsg.FetchResponseTopicPartitionAbortedTransaction // nil with read_uncommitted
}

// perfBackoff is the pause before a retry.
const perfBackoff = 100 * time.Millisecond

// newPerfReader copies the fetch options of cl.
func newPerfReader(cl *kgo.Client, create, fromEnd, committed bool) *perfReader {
	return &perfReader{
		cl: cl, create: create, fromEnd: fromEnd,
		committed:      committed,
		maxWait:        int32(cl.OptValue(kgo.FetchMaxWait).(time.Duration).Milliseconds()),
		minBytes:       cl.OptValue(kgo.FetchMinBytes).(int32),
		maxBytes:       cl.OptValue(kgo.FetchMaxBytes).(int32),
		partitionBytes: cl.OptValue(kgo.FetchMaxPartitionBytes).(int32),
		maxAge:         cl.OptValue(kgo.MetadataMaxAge).(time.Duration),
		ids:            map[string][16]byte{},
		parts:          map[client.TopicPartition]*perfPartition{},
	}
}

// start runs the reader until stop.
func (r *perfReader) start(ctx context.Context) *perfReading {
	ctx, end := context.WithCancel(ctx)
	reading := &perfReading{out: make(chan perfFetched, 1), end: end, ended: make(chan struct{})}
	go func() {
		defer close(reading.ended)
		reading.err = r.run(ctx, reading.out)
	}()
	return reading
}

// stop ends the reading. Batches that were not received stay in out, and a restarted reader continues after them.
func (reading *perfReading) stop() {
	reading.end()
	<-reading.ended
}

// own changes which partitions are read. The reader must be stopped.
func (r *perfReader) own(gained map[client.TopicPartition]int64, lost []client.TopicPartition) {
	if r.owned == nil {
		r.owned = map[client.TopicPartition]int64{}
	}
	for _, p := range lost {
		delete(r.owned, p)
		delete(r.parts, p)
	}
	for p, begin := range gained {
		r.owned[p] = begin
		delete(r.parts, p)
	}
}

// run sends what it reads to out, until ctx ends or a permanent error occurs. No goroutine is left when it returns.
func (r *perfReader) run(ctx context.Context, out chan<- perfFetched) error {
	for ctx.Err() == nil {
		complete, err := r.refresh(ctx)
		if fatal := perfReadFatal("", err); fatal != nil {
			return fatal
		}
		age := r.maxAge
		if err != nil || !complete {
			age = perfBackoff
		}
		if err := r.round(ctx, age, out); err != nil {
			return err
		}
	}
	return nil
}

// round reads from every leader until age has passed, or a response calls for new metadata.
func (r *perfReader) round(ctx context.Context, age time.Duration, out chan<- perfFetched) error {
	leaders := map[int32][]*perfPartition{}
	for _, p := range r.parts {
		if p.leader >= 0 && p.position >= 0 {
			leaders[p.leader] = append(leaders[p.leader], p)
		}
	}
	stale := make(chan struct{})
	end := sync.OnceFunc(func() { close(stale) })
	timer := time.AfterFunc(age, end)
	defer timer.Stop()
	var followers sync.WaitGroup
	failed := make(chan error, len(leaders))
	for leader, parts := range leaders {
		followers.Go(func() {
			if err := r.follow(ctx, leader, parts, stale, out); err != nil {
				failed <- err
			}
			end()
		})
	}
	if len(leaders) == 0 {
		select {
		case <-stale:
		case <-ctx.Done():
		}
	}
	followers.Wait()
	select {
	case err := <-failed:
		return err
	default:
		return nil
	}
}

// follow reads partitions from their leader until stale is closed, ctx ends, or a fetch fails. It returns only permanent errors.
func (r *perfReader) follow(ctx context.Context, leader int32, parts []*perfPartition, stale <-chan struct{}, out chan<- perfFetched) error {
	for {
		select {
		case <-stale:
			return nil
		default:
		}
		resp, err := r.cl.Broker(int(leader)).RetriableRequest(ctx, r.request(parts))
		if err == nil {
			err = kerr.ErrorForCode(resp.(*kmsg.FetchResponse).ErrorCode)
		}
		if err == nil {
			var fed int
			var good bool
			if fed, good, err = r.take(ctx, resp.(*kmsg.FetchResponse), parts, out); err == nil && good {
				// Brokers fill a response in request order, so rotate to starve no partition.
				parts = slices.Concat(parts[fed:], parts[:fed])
				continue
			}
		}
		if fatal := perfReadFatal("", err); fatal != nil || ctx.Err() != nil {
			return fatal
		}
		select { // the error may be transient
		case <-ctx.Done():
		case <-time.After(perfBackoff):
		}
		return nil
	}
}

func (r *perfReader) request(parts []*perfPartition) *kmsg.FetchRequest {
	req := kmsg.NewPtrFetchRequest()
	req.ReplicaID = -1
	req.MaxWaitMillis, req.MinBytes, req.MaxBytes = r.maxWait, r.minBytes, r.maxBytes
	req.SessionEpoch = -1
	if r.committed {
		req.IsolationLevel = 1
	}
	for _, p := range parts {
		at := slices.IndexFunc(req.Topics, func(t kmsg.FetchRequestTopic) bool { return t.Topic == p.Topic })
		if at < 0 {
			topic := kmsg.NewFetchRequestTopic()
			topic.Topic, topic.TopicID = p.Topic, p.id
			at, req.Topics = len(req.Topics), append(req.Topics, topic)
		}
		part := kmsg.NewFetchRequestTopicPartition()
		part.Partition, part.FetchOffset, part.PartitionMaxBytes = p.Partition, p.position, r.partitionBytes
		req.Topics[at].Partitions = append(req.Topics[at].Partitions, part)
	}
	return req
}

// take passes on the batches of a response and advances the positions. It returns how many partitions had data, and whether the
// metadata is still good.
func (r *perfReader) take(ctx context.Context, resp *kmsg.FetchResponse, parts []*perfPartition, out chan<- perfFetched) (fed int, good bool, err error) {
	good = true
	for i := range resp.Topics {
		t := &resp.Topics[i]
		for j := range t.Partitions {
			got := &t.Partitions[j]
			at := slices.IndexFunc(parts, func(p *perfPartition) bool {
				sameName := t.Topic != "" && p.Topic == t.Topic
				return p.Partition == got.Partition && (p.id == t.TopicID || sameName)
			})
			if at < 0 {
				continue // this partition was not requested
			}
			p := parts[at]
			if err := kerr.ErrorForCode(got.ErrorCode); err != nil {
				good = false
				if errors.Is(err, kerr.OffsetOutOfRange) {
					p.position = -1 // restart by auto.offset.reset
				} else if fatal := perfReadFatal(p.Topic, err); fatal != nil {
					return fed, false, fatal
				}
				continue
			}
			entries, next, err := client.SplitEntries(got.RecordBatches, p.position)
			if err != nil {
				return fed, false, perfCorrupt(p.TopicPartition, err)
			}
			if len(entries) == 0 {
				continue
			}
			fetched := perfFetched{TopicPartition: p.TopicPartition, from: p.position, entries: entries}
			if r.committed {
				fetched.aborted = got.AbortedTransactions
			}
			select {
			case out <- fetched:
				p.position = next
				fed++
			case <-ctx.Done():
				return fed, false, nil
			}
		}
	}
	return fed, good, nil
}

// refresh fetches the topics' metadata, and the start offsets of new partitions. complete is false if some of that is not available
// yet.
func (r *perfReader) refresh(ctx context.Context) (complete bool, err error) {
	req := kmsg.NewPtrMetadataRequest()
	req.AllowAutoTopicCreation = r.create
	if r.include == nil {
		topic := kmsg.NewMetadataRequestTopic()
		topic.Topic = &r.topic
		req.Topics = append(req.Topics, topic)
	}
	answer, err := r.cl.Request(ctx, req)
	if err != nil {
		return false, err
	}
	parts := map[client.TopicPartition]*perfPartition{}
	complete = true
	for _, t := range answer.(*kmsg.MetadataResponse).Topics {
		if t.Topic == nil {
			continue
		}
		if r.include != nil && (t.IsInternal || !r.include.MatchString(*t.Topic)) {
			continue
		}
		if err := kerr.ErrorForCode(t.ErrorCode); err != nil {
			if fatal := perfReadFatal(*t.Topic, err); fatal != nil {
				return false, fatal
			}
			complete = false
			continue
		}
		for _, part := range t.Partitions {
			p := &perfPartition{client.TopicPartition{Topic: *t.Topic, Partition: part.Partition}, t.TopicID, part.Leader, -1}
			if r.owned != nil {
				begin, ok := r.owned[p.TopicPartition]
				if !ok {
					continue
				}
				p.position = max(begin, -1)
			}
			if old := r.parts[p.TopicPartition]; old != nil && old.id == p.id {
				p.position = old.position
			} else if id, seen := r.ids[p.Topic]; seen && id != p.id {
				p.position = -1 // the topic was recreated, so the committed offset is void
			}
			parts[p.TopicPartition] = p
			complete = complete && p.leader >= 0
		}
		r.ids[*t.Topic] = t.TopicID
	}
	r.parts = parts
	begun, err := r.begin(ctx)
	return complete && begun, err
}

// begin fetches the start or end offsets of the partitions that have no position.
func (r *perfReader) begin(ctx context.Context) (complete bool, err error) {
	req := kmsg.NewPtrListOffsetsRequest()
	req.ReplicaID = -1
	if r.committed {
		req.IsolationLevel = 1
	}
	for _, p := range r.parts {
		if p.position >= 0 || p.leader < 0 {
			continue
		}
		topic, part := kmsg.NewListOffsetsRequestTopic(), kmsg.NewListOffsetsRequestTopicPartition()
		topic.Topic, part.Partition, part.Timestamp = p.Topic, p.Partition, client.OffsetSpecs["earliest"]
		if r.fromEnd {
			part.Timestamp = client.OffsetSpecs["latest"]
		}
		topic.Partitions = append(topic.Partitions, part)
		req.Topics = append(req.Topics, topic)
	}
	if len(req.Topics) == 0 {
		return true, nil
	}
	answer, err := r.cl.Request(ctx, req)
	if err != nil {
		return false, err
	}
	complete = true
	for _, t := range answer.(*kmsg.ListOffsetsResponse).Topics {
		for _, part := range t.Partitions {
			if err := kerr.ErrorForCode(part.ErrorCode); err != nil {
				if fatal := perfReadFatal(t.Topic, err); fatal != nil {
					return false, fatal
				}
				complete = false
			} else if p := r.parts[client.TopicPartition{Topic: t.Topic, Partition: part.Partition}]; p != nil {
				p.position = part.Offset
			}
		}
	}
	return complete, nil
}

// perfReadFatal returns Java's exception for a permanent error, and nil for a transient one.
func perfReadFatal(topic string, err error) error {
	if err == nil || errors.Is(err, context.DeadlineExceeded) || errors.Is(err, context.Canceled) {
		return nil
	}
	if isFinal(err) {
		return javacompat.AsException(err)
	}
	return client.ConsumerFatal("", topic, err)
}
