package httprecords

import (
	"context"
	"errors"
	"maps"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/writer"
)

const (
	// patience is how long a request waits for its turn, and then for the cluster. It outlasts a failover.
	patience = 10 * time.Second
	// A writer is replaced after writerLife, so that it learns of new configs, and of keys that other producers have placed.
	writerLife = 10 * time.Second
	laneIdle   = 5 * time.Second
	// producerLife is how long an unused producer id is kept for the next lane. Brokers remember each id for a day.
	producerLife = 10 * time.Minute
	// throttleWaitMax is the longest throttle time that a request waits for. It is refused for a longer one.
	throttleWaitMax = time.Second
	// roundBytes bounds the requests that are written together, unless the first is larger.
	roundBytes = 4 << 20
	// laneBytes is what a lane needs beside its rounds, mostly for searchKeysMax keys.
	laneBytes, searchKeysMax = 256 << 10, 2500
)

// byKey is the partition of a record that names none.
const byKey = -1

// An outcome is what has become of a record. keeps I1
type outcome struct {
	partition int32
	offset    int64
	timestamp time.Time
	failure   *failure // nil if it is stored
	doubtful  bool     // it may be stored in spite of the failure
}

// A submission is the records of one request.
type submission struct {
	records     []*kgo.Record
	partitioner *partitioner.Partitioner // nil: the topic's own
	// mustPlace means that the sender cannot name a partitioner. Where the topic's is unknown, it gets Java's, as from Confluent's proxy.
	mustPlace bool
	bytes     int
	bytesMax  int
	claim     func(bytes int) error // makes room for the records
	request   context.Context
	since     time.Time

	outcomes []outcome
	done     chan struct{} // is closed when they are set
}

func (sub *submission) refuse(f *failure) {
	for i := range sub.outcomes {
		sub.outcomes[i].failure = f
	}
}

type laneKey struct {
	session acl.Session
	topic   kmeta.UUID
}

// lanes has the running lanes, and the producer ids that ended ones have left.
type lanes struct {
	mu        lock.Mutex // also guards the queue of each lane
	running   map[laneKey]*lane
	producers map[kmeta.UUID][]idleProducer
}

type idleProducer struct {
	*writer.Producer
	since time.Time
}

// A lane writes the records of one caller to one topic.
type lane struct {
	caller
	key   laneKey
	topic string
	queue []*submission
	wake  chan struct{}

	// The rest belongs to run.
	claim    memory.Claim
	writer   *writer.Writer // nil before the first round, and after a failure
	openedAt time.Time
	opened   *metadata.Topic // at the start of the round
	minISR   int
	minISRAt metadata.Offset
	round    []*outcome // by the writer's positions
}

// store writes records, and returns when the outcome of each is known.
func (c *call) store(sub *submission) []outcome {
	sub.outcomes, sub.done = make([]outcome, len(sub.records)), make(chan struct{})
	sub.request, sub.since = c.r.Context(), time.Now()
	if f := c.enqueue(sub); f != nil {
		sub.refuse(f)
	} else {
		<-sub.done
	}
	return sub.outcomes
}

func (c *call) enqueue(sub *submission) *failure {
	key := laneKey{c.session, c.topic.ID}
	c.lanes.mu.Lock()
	defer c.lanes.mu.Unlock()
	l := c.lanes.running[key]
	if l == nil {
		l = &lane{key: key, topic: c.topic.Name, wake: make(chan struct{}, 1), claim: c.o.Memory.Fetches.Claim()}
		l.server, l.session = c.Server, c.session
		if err := l.claim.TryGrowTo(laneBytes); err != nil { // keeps I6
			return failureOf(err)
		}
		if c.lanes.running == nil {
			c.lanes.running = map[laneKey]*lane{}
		}
		c.lanes.running[key] = l
		c.working.Go(l.run)
	}
	if wait := l.others.left(); wait > throttleWaitMax {
		return throttled(wait)
	}
	l.queue = append(l.queue, sub)
	select {
	case l.wake <- struct{}{}:
	default:
	}
	return nil
}

func (l *lane) run() {
	defer l.claim.Release()
	defer l.closeWriter()
	ctx := l.server.running
	for lastUsed := time.Now(); ; {
		if wait := l.others.left(); wait > 0 && wait <= throttleWaitMax {
			timing.Sleep(ctx, wait)
		}
		// A lane outlasts its throttle time, which a new one would not know.
		idle := ctx.Err() != nil || (time.Since(lastUsed) >= laneIdle && l.others.left() == 0)
		runtime.Gosched() // so that the requests which have arrived join this round
		taken, ended := l.take(idle)
		switch {
		case ended:
			return
		case len(taken) == 0:
			timing.SleepOrWake(ctx, laneIdle, l.wake)
		default:
			l.write(ctx, taken)
			lastUsed = time.Now()
		}
	}
}

// take returns the submissions of the next round. If there are none and mayEnd is set, it removes the lane.
func (l *lane) take(mayEnd bool) (taken []*submission, ended bool) {
	all := &l.server.lanes
	all.mu.Lock()
	defer all.mu.Unlock()
	if len(l.queue) == 0 && mayEnd {
		delete(all.running, l.key)
		return nil, true
	}
	count, bytes := 0, 0
	for ; count < len(l.queue) && bytes < roundBytes; count++ {
		bytes += l.queue[count].bytes
	}
	taken, l.queue = l.queue[:count], slices.Clone(l.queue[count:])
	return taken, false
}

// write is one round.
func (l *lane) write(ctx context.Context, taken []*submission) {
	img := l.server.o.Image.Load()
	err := l.openWriter(ctx, img)
	if img.Offset() != l.minISRAt {
		l.minISR, l.minISRAt = l.server.o.MinISR(img, l.topic), img.Offset()
	}
	bytes := int64(laneBytes)
	for _, sub := range taken {
		bytes += 2 * int64(sub.bytes)
	}
	l.claim.Set(max(l.claim.Bytes(), bytes)) // the writer keeps its buffers
	for _, sub := range taken {
		defer close(sub.done)
		switch wait := l.others.left(); {
		case err != nil:
			sub.refuse(failureOf(err))
		case wait > throttleWaitMax:
			sub.refuse(throttled(wait))
		case sub.request.Err() != nil || time.Since(sub.since) > patience:
			sub.refuse(failf(http.StatusServiceUnavailable, "the request has waited too long for earlier ones"))
		default:
			err = l.add(ctx, sub)
		}
	}
	if l.writer != nil {
		l.settle(l.writer.Flush(ctx))
	}
}

// errUnsent is the failure of a record until the writer tells its outcome.
var errUnsent = failf(http.StatusServiceUnavailable, "the record was not sent")

func (l *lane) add(ctx context.Context, sub *submission) (err error) {
	sub.refuse(errUnsent)
	if sub.partitioner == nil && !l.writer.SeesRecords() {
		sub.partitioner = partitioner.Murmur2
	}
	for i, r := range sub.records {
		l.writer.PlaceBy(r.Partition != byKey, sub.partitioner)
		refusal := l.checkWritable(ctx, r)
		if sub.mustPlace && errors.Is(refusal, writer.ErrPlaceUnknown) {
			l.writer.PlaceBy(false, partitioner.Murmur2)
			refusal = l.checkWritable(ctx, r)
		}
		if refusal != nil {
			sub.outcomes[i].failure = failureOf(refusal)
			continue
		}
		l.round = append(l.round, &sub.outcomes[i])
		if err == nil {
			err = l.writer.Write(ctx, r, int64(len(l.round)-1))
		}
	}
	return err
}

// checkWritable keeps a record whose partition takes no writes out of the round, in which it would make all others wait.
func (l *lane) checkWritable(ctx context.Context, r *kgo.Record) error {
	t := l.opened
	refuses := func(p *metadata.Partition) bool { return p.Leader < 0 || len(p.ISR) < min(l.minISR, len(p.Replicas)) }
	partitions := []int32{r.Partition}
	if r.Partition == byKey {
		placed, err := l.writer.Place(ctx, r)
		if err != nil {
			return err
		}
		if wait := l.fetches.left(); wait > 0 && placed.Guessed {
			l.openedAt = time.Time{} // the next writer takes another sample
			return throttled(wait).at("the key's partition is found by reading the topic, unless you name a partitioner")
		}
		partitions = placed.Partitions
	}
	if r.Partition == byKey && r.Key == nil {
		if refuses(t.Partitions[partitions[0]]) { // any other will do
			partitions[0] = int32(max(slices.IndexFunc(t.Partitions, func(p *metadata.Partition) bool { return !refuses(p) }), 0))
		}
		r.Partition = partitions[0]
		l.writer.PlaceBy(true, nil)
	}
	for _, n := range partitions {
		if int(n) < len(t.Partitions) && refuses(t.Partitions[n]) {
			return failf(http.StatusServiceUnavailable, "partition %d has no leader, or too few in-sync replicas", n)
		}
	}
	return nil
}

// settle completes the outcomes of a round. keeps I1
func (l *lane) settle(err error) {
	defer func() { l.round = nil }()
	if err == nil {
		return
	}
	f, result := failureOf(err), l.writer.Result()
	if f.status == http.StatusUnprocessableEntity || f.status == http.StatusRequestEntityTooLarge { // it is not known of which record
		f = failf(http.StatusServiceUnavailable, "a leader has changed, and the new one refuses some record of the batch")
	}
	for _, o := range l.round {
		if o.failure == errUnsent {
			o.failure = f
		}
	}
	for _, position := range result.Missing { // a tombstone may have reached only some of its partitions
		o := l.round[position]
		o.failure, o.doubtful = f, o.doubtful || o.failure == nil
	}
	for _, position := range result.Doubtful {
		l.round[position].doubtful = true
	}
	l.writer = nil
}

func (l *lane) openWriter(ctx context.Context, img *metadata.Image) (err error) {
	t := img.TopicByID(l.key.topic)
	if t == nil {
		return noTopic(l.topic)
	}
	if l.writer != nil && time.Since(l.openedAt) < writerLife && sameLeaders(t, l.opened) {
		l.opened = t
		return nil
	}
	l.closeWriter()
	l.claim.Set(laneBytes)
	l.opened, l.openedAt = t, time.Now()
	l.writer, err = writer.Open(ctx, l.admin(), l.topic, writer.Options{
		Producer: l.server.lanes.takeProducer(l.key.topic), Patience: patience, SearchKeysMax: searchKeysMax,
		Written: func(position int64, partition int32, offset int64, at time.Time) {
			*l.round[position] = outcome{partition: partition, offset: offset, timestamp: at}
		},
		Reject: func(r *writer.Refusal) error {
			l.round[r.Position].failure = failureOf(r)
			return nil
		},
	})
	if err == nil && (l.writer.TopicID() != t.ID || l.writer.Partitions() != len(t.Partitions)) {
		l.writer = nil
		return failf(http.StatusServiceUnavailable, "topic %s has changed meanwhile", l.topic)
	}
	return err
}

func sameLeaders(a, b *metadata.Topic) bool {
	return a == b || slices.EqualFunc(a.Partitions, b.Partitions, func(p, q *metadata.Partition) bool { return p.Leader == q.Leader })
}

func (l *lane) closeWriter() {
	if l.writer != nil {
		l.server.lanes.keepProducer(l.key.topic, l.writer.Producer())
		l.writer = nil
	}
}

func (all *lanes) takeProducer(topic kmeta.UUID) *writer.Producer {
	all.mu.Lock()
	defer all.mu.Unlock()
	idle := all.producers[topic]
	if len(idle) == 0 || time.Since(idle[len(idle)-1].since) >= producerLife {
		return nil
	}
	all.producers[topic] = idle[:len(idle)-1]
	return idle[len(idle)-1].Producer
}

// keepProducer also forgets those that are too old. keeps I6
func (all *lanes) keepProducer(topic kmeta.UUID, p *writer.Producer) {
	all.mu.Lock()
	defer all.mu.Unlock()
	isOld := func(p idleProducer) bool { return time.Since(p.since) >= producerLife }
	maps.DeleteFunc(all.producers, func(_ kmeta.UUID, idle []idleProducer) bool { return len(idle) == 0 || isOld(idle[len(idle)-1]) })
	if all.producers == nil {
		all.producers = map[kmeta.UUID][]idleProducer{}
	}
	if p != nil {
		all.producers[topic] = append(slices.DeleteFunc(all.producers[topic], isOld), idleProducer{p, time.Now()})
	}
}
