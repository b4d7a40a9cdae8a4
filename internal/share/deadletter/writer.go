package deadletter

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/wire/peer"
)

const (
	// writesAtOnce bounds the calls of Write that hold records in memory.
	writesAtOnce = 16
	// batchBytes is the size at which a batch takes no more letters.
	batchBytes = 1 << 20
	// requestTimeout bounds the creation of a topic, and the write of a batch.
	requestTimeout = 10 * time.Second
)

// Options are what a Writer needs from its broker.
type Options struct {
	NodeID int32
	Image  func() *metadata.Image
	Config func(*metadata.Image) config.Layers
	// Replica returns nil if the broker has no replica of a partition.
	Replica func(topic kmeta.UUID, partition int32) *replica.Partition
	Brokers *peer.Brokers
	// Authorizes means that the broker enforces ACLs.
	Authorizes bool
	// CreateTopics returns when this broker's metadata has the result.
	CreateTopics func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	// AlterConfigs is like CreateTopics.
	AlterConfigs func(context.Context, *kmsg.IncrementalAlterConfigsRequest) *kmsg.IncrementalAlterConfigsResponse
	// Code returns Kafka's error code for a failed append.
	Code func(error) int16
	Log  *slog.Logger
}

// A Writer writes the dead letters of a broker's share partitions. It has no goroutine between calls.
type Writer struct {
	options Options
	slots   chan struct{} // a semaphore

	mu     lock.Mutex // guards groups. Nothing is taken under it
	groups map[string]*Stats
}

// NewWriter returns a writer.
func NewWriter(o Options) *Writer {
	return &Writer{options: o, slots: make(chan struct{}, writesAtOnce), groups: map[string]*Stats{}}
}

// A write is a call of Write.
type write struct {
	*Writer
	group  string
	source *replica.Partition
	topic  *metadata.Topic
	end    int64 // the offsets below it are settled
}

// Write makes one attempt at the first dead letters of a share partition, about a batch of them. It has settled the offsets
// below end. After an error the caller tries the others again. keeps I1
func (w *Writer) Write(ctx context.Context, group string, source *replica.Partition, due []sharepartition.Letters) (end int64, err error) {
	x := &write{Writer: w, group: group, source: source, end: due[0].First}
	select {
	case w.slots <- struct{}{}:
		defer func() { <-w.slots }()
	case <-ctx.Done():
		return x.end, ctx.Err()
	}
	err = x.run(ctx, due)
	if refusal, ok := errors.AsType[*Refusal](err); ok {
		for _, l := range due {
			x.dropped(l.First, l.Last, refusal)
		}
		return x.end, nil
	}
	if ctx.Err() == nil {
		x.attempted(err)
	}
	return x.end, err
}

// run returns a *Refusal only if it holds for all letters, and none is settled.
func (x *write) run(ctx context.Context, due []sharepartition.Letters) error {
	img := x.options.Image()
	settings, name := x.options.Config(img), Topic(img, x.group)
	if refusal := SetupOf(img, settings, x.group).Check(); refusal != nil {
		return refusal
	}
	if x.topic = img.Topic(name); x.topic == nil {
		if err := x.create(ctx, name); err != nil || x.options.Image().Topic(name) == nil {
			return cmp.Or[error](err, kerr.UnknownTopicOrPartition)
		}
		return nil // the next attempt checks the topic, which someone else may have created
	}
	option, _ := config.Lookup(config.Topic(), "max.message.bytes")
	limit := int(config.TopicValue(option, img.Configs(metadata.TopicResource, name), settings).Int64())
	copies := isTrue(img, metadata.GroupResource, x.group, copyKey)
	if copies {
		if err := x.storeOriginal(ctx); err != nil {
			return err
		}
	}
	letters, err := x.compose(due, copies, limit)
	if len(letters) == 0 {
		return err
	}
	return x.send(ctx, letters)
}

// compose returns the first letters, as many as fit into a batch. An error is about the one after them.
func (x *write) compose(due []sharepartition.Letters, copies bool, limit int) (letters []letter, err error) {
	_, epoch := x.source.Leader()
	hasLoss := x.options.Image().HasNewLoss(x.source.TopicID().String(), x.source.TopicPartition().Partition)
	c, size := copier{log: x.source.Log(), hasLoss: hasLoss}, record.HeaderSize
	if c.log == nil {
		return nil, kerr.NotLeaderForPartition
	}
	for _, of := range due {
		for offset := of.First; offset <= of.Last; offset++ {
			l := newLetter(x.group, x.source.TopicPartition(), of, offset)
			if copies {
				if err := c.fill(&l); err != nil {
					return letters, err
				}
				if err := x.source.CheckLeader(epoch); err != nil { // as a follower, even briefly, it may lack the record
					return nil, err
				}
			}
			if size += l.size(); size > min(limit, batchBytes) && len(letters) > 0 {
				return letters, nil
			}
			letters = append(letters, l)
		}
	}
	return letters, nil
}

// send writes letters. If the topic refuses them for their size or content, it finds the ones that are at fault.
func (x *write) send(ctx context.Context, letters []letter) error {
	b, now := record.NewBuilder(), time.Now().UnixMilli()
	for _, l := range letters {
		l.Timestamp = now
		b.Add(l.Record)
	}
	batch, err := b.Batch(nil)
	if err != nil {
		return err
	}
	err = x.produce(ctx, batch)
	x.produced(letters, err)
	tooLarge := errors.Is(err, kerr.MessageTooLarge) || errors.Is(err, kerr.RecordListTooLarge)
	switch l, half := &letters[0], len(letters)/2; {
	case errors.Is(err, kerr.TopicAuthorizationFailed):
		for _, l := range runsOf(letters) {
			x.dropped(l.First, l.Last, &Refusal{err, "allow the brokers' principal to write to the topic"})
		}
	case !tooLarge && !errors.Is(err, kerr.InvalidRecord):
		return err
	case half > 0:
		if err := x.send(ctx, letters[:half]); err != nil {
			return err
		}
		return x.send(ctx, letters[half:])
	case tooLarge && l.hasCopy():
		l.dropCopy(&Refusal{err, "raise the topic's max.message.bytes"})
		return x.send(ctx, letters)
	case tooLarge:
		x.dropped(int64(l.Offset), int64(l.Offset), &Refusal{err, "raise the topic's max.message.bytes"})
	default:
		const fix = "set the topic's cleanup.policy to delete, as a dead letter may have no key, and turn off its schema validation"
		x.dropped(int64(l.Offset), int64(l.Offset), &Refusal{err, fix})
	}
	return nil
}

// runsOf returns the offsets of letters as ranges.
func runsOf(letters []letter) (runs []sharepartition.Range) {
	for _, l := range letters {
		if n := len(runs) - 1; n >= 0 && runs[n].Last+1 == int64(l.Offset) {
			runs[n].Last++
		} else {
			runs = append(runs, sharepartition.Range{First: int64(l.Offset), Last: int64(l.Offset)})
		}
	}
	return runs
}

func (x *write) create(ctx context.Context, name string) error {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	r := kmsg.NewPtrCreateTopicsRequest()
	r.Version, r.Topics = 7, []kmsg.CreateTopicsRequestTopic{{Topic: name, NumPartitions: -1, ReplicationFactor: -1,
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: enableKey, Value: new("true")}, {Name: "message.timestamp.type", Value: new("CreateTime")}},
	}}
	t := x.options.CreateTopics(ctx, r).Topics[0]
	code := kerr.TypedErrorForCode(t.ErrorCode)
	if code == nil || code == kerr.TopicAlreadyExists {
		return nil
	}
	err := fmt.Errorf("creating the topic: %w", described(code, t.ErrorMessage))
	switch code {
	case kerr.InvalidTopicException, kerr.TopicAuthorizationFailed, kerr.PolicyViolation, kerr.InvalidConfig:
		return &Refusal{err, "check the group's " + TopicKey + ", and create the topic with " + enableKey + "=true"}
	}
	return err
}

// described adds a response's message to its code.
func described(code error, message *string) error {
	if code == nil || message == nil {
		return code
	}
	return fmt.Errorf("%w (%s)", code, *message)
}
