package repartition

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
)

const (
	fetchWait       = 500 * time.Millisecond
	fetchBytesMax   = 1 << 20
	decodedBytesMax = 8 << 20 // of one fetch, exceeded by one batch at most
	recordOverhead  = 256     // memory of a kgo.Record besides its content
	// timestampMax is the last millisecond that franz-go can hold, in the year 2262.
	timestampMax = math.MaxInt64 / int64(time.Millisecond)
)

// retry repeats the requests of a step for up to the job's patience. keeps I7
func (j *job) retry(ctx context.Context, what string, try func(context.Context) error) error {
	return client.Step(ctx, j.patience, what, try)
}

type topic struct {
	name     string
	id       [16]byte // zero before Kafka 2.8
	leaders  []int32  // by partition
	replicas int
	internal bool
}

func (j *job) lookUp(ctx context.Context, name string) (*topic, error) {
	v, err := client.Once(j.client).View(ctx, name)
	if err != nil {
		return nil, err
	}
	described := v.Topics[name]
	if described == nil {
		return nil, errors.New("the broker did not describe the topic")
	}
	if err := kerr.ErrorForCode(described.ErrorCode); err != nil || len(described.Partitions) == 0 {
		return nil, cmp.Or[error](err, kerr.LeaderNotAvailable)
	}
	t := &topic{name: name, id: described.TopicID, replicas: math.MaxInt16, internal: described.IsInternal}
	for _, p := range described.Partitions {
		t.leaders, t.replicas = append(t.leaders, p.Leader), min(t.replicas, len(p.Replicas)) // a partition that moves has more
	}
	return t, nil
}

// topic returns nil if there is no such topic.
func (j *job) topic(ctx context.Context, name string) (t *topic, _ error) {
	err := j.retry(ctx, "describing topic "+name, func(ctx context.Context) (err error) {
		if t, err = j.lookUp(ctx, name); errors.Is(err, kerr.UnknownTopicOrPartition) {
			return nil
		}
		return err
	})
	return t, err
}

// create returns the topic of that name, even if somebody else has just created it.
func (j *job) create(ctx context.Context, name string, partitions, replicas int, configs map[string]string) (t *topic, _ error) {
	values := map[string]*string{}
	for key, value := range configs {
		values[key] = &value
	}
	err := j.retry(ctx, "creating topic "+name, func(ctx context.Context) error {
		r, err := j.admin.CreateTopic(ctx, int32(partitions), int16(replicas), values, name)
		if err != nil && !errors.Is(err, kerr.TopicAlreadyExists) {
			return withMessage(err, r.ErrMessage)
		}
		t, err = j.lookUp(ctx, name)
		return err
	})
	return t, err
}

func withMessage(err error, message string) error {
	if err == nil || message == "" {
		return err
	}
	return fmt.Errorf("%s (%w)", message, err)
}

// configs returns all configs of a topic, and those that it sets itself.
func (j *job) configs(ctx context.Context, name string) (all, own map[string]string, _ error) {
	all, own = map[string]string{}, map[string]string{}
	return all, own, j.retry(ctx, "reading the configs of topic "+name, func(ctx context.Context) error {
		described, err := j.admin.DescribeTopicConfigs(ctx, name)
		if err != nil {
			return err
		}
		r, err := described.On(name, nil)
		for _, config := range r.Configs {
			all[config.Key] = config.MaybeValue()
			if config.Source == kmsg.ConfigSourceDynamicTopicConfig {
				own[config.Key] = config.MaybeValue()
			}
		}
		return cmp.Or(err, r.Err)
	})
}

// offsets returns an offset for each partition of a topic.
func (j *job) offsets(ctx context.Context, t *topic, b client.Bound) (offsets []int64, _ error) {
	var partitions []client.TopicPartition
	for p := range t.leaders {
		partitions = append(partitions, client.TopicPartition{Topic: t.name, Partition: int32(p)})
	}
	err := j.retry(ctx, "listing the offsets of topic "+t.name, func(ctx context.Context) (err error) {
		offsets, err = client.Once(j.client).Bounds(ctx, partitions, b, nil)
		return err
	})
	return offsets, err
}

// A span is the offsets [from, to) of a partition.
type span struct {
	*topic
	partition   int
	from, to    int64
	uncommitted bool
}

// A page is the first records of a span.
type page struct {
	records []*kgo.Record
	batches []batch
	next    int64 // the offset after the page
	gap     bool  // it has offsets from which a record was removed
	memory  int   // the bytes that its records keep in use
}

// A limitedDecompressor refuses further batches after decodedBytesMax, since franz-go decodes a whole response at once.
type limitedDecompressor struct {
	memory  *int
	refused bool
}

var decompressor = kgo.DefaultDecompressor()

func (d *limitedDecompressor) Decompress(src []byte, codec kgo.CompressionCodecType) ([]byte, error) {
	if d.refused = *d.memory > decodedBytesMax; d.refused {
		return nil, errors.New("the batch is left for the next fetch")
	}
	return decompressor.Decompress(src, codec)
}

// fetch reads at least one offset of a span that is not empty. The merge needs to say which partition is read next, which a
// consumer does not allow.
func (j *job) fetch(ctx context.Context, s span, bytes int) (p page, _ error) {
	again := false
	err := j.retry(ctx, fmt.Sprintf("reading %s-%d at offset %d", s.name, s.partition, s.from), func(ctx context.Context) error {
		if again {
			now, err := j.lookUp(ctx, s.name)
			if err != nil {
				return err
			} else if now.id != s.id {
				return errors.New("the topic was deleted and created again")
			}
			copy(s.leaders, now.leaders)
		}
		again = true
		if s.leaders[s.partition] < 0 {
			return kerr.LeaderNotAvailable
		}
		partition := client.TopicPartition{Topic: s.name, Partition: int32(s.partition)}
		position := client.FetchPosition{TopicPartition: partition, TopicID: s.id, LeaderEpoch: -1, Offset: s.from}
		req := client.NewFetch(int32(bytes), fetchWait, position)
		if !s.uncommitted {
			req.IsolationLevel = 1
		}
		resp, err := req.RequestWith(ctx, j.client.Broker(int(s.leaders[s.partition])))
		if err != nil {
			return client.Transient(err)
		} else if len(resp.Topics) != 1 || len(resp.Topics[0].Partitions) != 1 {
			return cmp.Or(kerr.ErrorForCode(resp.ErrorCode), errors.New("the response lacks the partition"))
		}
		p, err = decode(s, &resp.Topics[0].Partitions[0])
		return err
	})
	return p, err
}

func decode(s span, fetched *kmsg.FetchResponseTopicPartition) (p page, _ error) {
	expected := s.from // the offset at which the next batch begins if none was removed
	for rest := fetched.RecordBatches; ; {
		e, err := record.FirstEntry(rest)
		if err != nil { // the end; franz-go reports damage
			break
		} else if e.MaxTimestamp() > timestampMax {
			return p, fmt.Errorf("the batch at offset %d has the timestamp %d, which is after the year 2262 and cannot be copied", e.BaseOffset(), e.MaxTimestamp())
		}
		p.gap = p.gap || !isWhole(e, expected)
		if e.Magic() == 2 {
			p.batches = append(p.batches, batch{int64(e.BaseOffset()), mark{int64(e.LastOffset()) + 1, int32(e.Batch().LeaderEpoch())}})
		}
		expected, rest = int64(e.LastOffset())+1, rest[len(e):]
	}
	o := kgo.ProcessFetchPartitionOpts{KeepControlRecords: true, Offset: s.from, Partition: int32(s.partition), IsolationLevel: kgo.ReadCommitted()}
	if s.uncommitted {
		o.IsolationLevel = kgo.ReadUncommitted()
	}
	d := &limitedDecompressor{memory: &p.memory}
	got, next := kgo.ProcessFetchPartition(o, fetched, d, func(m kgo.FetchBatchMetrics) {
		p.memory += m.NumRecords * recordOverhead
		if m.CompressionType != 0 {
			p.memory += m.UncompressedBytes
		}
	})
	if got.Err != nil && !d.refused {
		return p, client.WithoutAdvice(got.Err)
	} else if next <= s.from {
		return p, client.Transient(errors.New("the broker returns no records there; a transaction may be open"))
	}
	p.next = min(next, s.to)
	p.records = slices.DeleteFunc(got.Records, func(r *kgo.Record) bool { return r.Attrs.IsControl() || r.Offset >= s.to })
	p.memory += len(fetched.RecordBatches)
	return p, nil
}

// isWhole reports whether a batch has a record at every offset from from to its last. An old message set does not show that.
func isWhole(e record.Entry, from int64) bool {
	offsets := int64(e.LastOffset()-e.BaseOffset()) + 1
	return e.Magic() == 2 && int64(e.BaseOffset()) <= from && int64(e.Batch().Count()) == offsets
}

// scan visits the records of a span.
func (j *job) scan(ctx context.Context, s span, visit func(*kgo.Record) error) error {
	for s.from < s.to {
		p, err := j.fetch(ctx, s, fetchBytesMax)
		if err != nil {
			return err
		}
		for _, r := range p.records {
			if err := visit(r); err != nil {
				return err
			}
		}
		s.from = p.next
	}
	return nil
}

func (j *job) count(ctx context.Context, s span) (n int64, _ error) {
	err := j.scan(ctx, s, func(*kgo.Record) error { n++; return nil })
	return n, err
}
