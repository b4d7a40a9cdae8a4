package simulation

import (
	"cmp"
	"context"
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
)

const (
	applicationGroup = "application"
	firstInput       = "in-0" // gets another partition during the run
	lateInput        = "in-1" // is created during the run
	inputPattern     = "in-[0-9]"
	outputTopic      = "out"

	firstInputPartitions = 3
	outputPartitions     = 2
	memberSlots          = 3

	// sessionTimeout is also the rebalance timeout.
	sessionTimeout = 6 * time.Second
	// settleWithin bounds the time from the last fault until every input partition has an owner and is consumed.
	settleWithin = 60 * time.Second
)

var groupSettings = []string{
	"group.consumer.session.timeout.ms=6000", "group.consumer.min.session.timeout.ms=6000",
	"group.consumer.heartbeat.interval.ms=500", "group.consumer.min.heartbeat.interval.ms=500",
	"group.streams.session.timeout.ms=6000", "group.streams.min.session.timeout.ms=6000",
	"group.streams.heartbeat.interval.ms=500", "group.streams.min.heartbeat.interval.ms=500",
	"group.initial.rebalance.delay.ms=500", "group.streams.initial.rebalance.delay.ms=500",
	"group.streams.num.standby.replicas=1", "offsets.retention.check.interval.ms=5000", "offsets.load.buffer.size=4096",
}

type topicPartition struct {
	topic     string
	partition int32
}

func (tp topicPartition) compare(other topicPartition) int {
	return cmp.Or(cmp.Compare(tp.topic, other.topic), cmp.Compare(tp.partition, other.partition))
}

// An application consumes, transforms and produces. Its members come and go in one group, and write a span to the output
// topic for each run of input records that they have read.
type application struct {
	*workload
	protocols     []func(*member) groupProtocol // a member uses one of them; with several, the group is upgraded and downgraded
	inputTopics   []string
	transactional bool // if not, a member commits offsets after its output is acknowledged
	owners        ownership
	finished      atomic.Bool

	mu           sync.Mutex
	inputs       []topicPartition
	inputIDs     map[string][16]byte
	coordinators map[string]coordinatorEpoch // by topic
}

type coordinatorEpoch struct{ broker, epoch int32 }

func (w *workload) newApplication() *application {
	mixes := [][]func(*member) groupProtocol{
		{newClassicProtocol},
		{newConsumerProtocol},
		{newClassicProtocol, newConsumerProtocol},
		{newClassicProtocol, newClassicProtocol, newConsumerProtocol},
		{newStreamsProtocol},
	}
	mix := w.random.IntN(len(mixes))
	a := &application{
		workload: w, protocols: mixes[mix], transactional: w.random.IntN(3) > 0,
		owners: newOwnership(w.t), inputIDs: map[string][16]byte{}, coordinators: map[string]coordinatorEpoch{},
	}
	a.inputTopics = []string{firstInput, lateInput}
	if streams := mix == len(mixes)-1; streams {
		a.inputTopics = []string{firstInput} // a topology waits for all its source topics
	}
	w.log.Info("SIMULATION: application", "protocol mix", mix, "transactional", a.transactional)
	w.must(a.createPartitioned(firstInput, firstInputPartitions))
	w.must(a.createPartitioned(outputTopic, outputPartitions))
	w.await("the application has input partitions", func() bool { return len(a.inputPartitions()) > 0 })
	return a
}

// applicationClients are the application, its input, its operator and the backups.
func (w *workload) applicationClients(shrinking string) []func() func() {
	a := w.newApplication()
	members, input, operator := w.newRandom(), w.newRandom(), w.newRandom()
	return []func() func(){
		func() func() { return a.run(members) },
		func() func() { return a.feed(input) },
		func() func() { return a.operate(operator) },
		func() func() { return w.backUp(shrinking, a) },
	}
}

func fork(r *rand.Rand) *rand.Rand { return rand.New(rand.NewPCG(r.Uint64(), 0)) }

func upTo(r *rand.Rand, d time.Duration) time.Duration { return time.Duration(r.Int64N(int64(d))) }

// calm reports whether the faults have ended. Members then stay and behave.
func (a *application) calm() bool { return a.ctx.Err() != nil }

// coordinatorOf never returns to an older leader of a topic, although the newest image is lost with the nodes that have it.
// In Kafka too, a deposed coordinator can confirm an assignment that its successor has ended.
func (a *application) coordinatorOf(topic string) route {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.partition(topic); now.Leader >= 0 && int32(now.LeaderEpoch) >= a.coordinators[topic].epoch {
		a.coordinators[topic] = coordinatorEpoch{now.Leader, int32(now.LeaderEpoch)}
	}
	if newest, known := a.coordinators[topic]; known {
		return route{a.cluster, newest.broker}
	}
	return route{a.cluster, -1}
}

func (a *application) groups() route { return a.coordinatorOf(coordinator.OffsetsTopic) }

func (a *application) transactions() route { return a.coordinatorOf(coordinator.TransactionsTopic) }

// inputPartitions returns all that any image has shown.
func (a *application) inputPartitions() []topicPartition {
	a.mu.Lock()
	defer a.mu.Unlock()
	if now := a.partitionsOf(a.inputTopics...); len(now) > len(a.inputs) {
		a.inputs = now
		for _, in := range now {
			a.inputIDs[in.topic] = a.topicID(in.topic)
		}
	}
	return a.inputs
}

func (a *application) inputID(topic string) [16]byte {
	a.inputPartitions()
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.inputIDs[topic]
}

func (a *application) inputName(id [16]byte) string {
	if id == a.inputID(firstInput) {
		return firstInput
	}
	return lateInput
}

// feed writes input. After a while it also adds a partition and a topic.
func (a *application) feed(random *rand.Rand) func() {
	growAt := time.Now().Add(upTo(random, 40*time.Second))
	growth := []func() error{
		func() error { return a.addPartitions(firstInput, firstInputPartitions+1) },
		func() error { return a.createPartitioned(lateInput, 1) },
	}
	for a.pause(200) {
		inputs := a.inputPartitions()
		_ = a.produceTo(inputs[random.IntN(len(inputs))], plain, "input") // the log decides what the input is
		if len(growth) > 0 && time.Now().After(growAt) {
			a.log.Info("SIMULATION: the input grows", "error", growth[0]())
			growth, growAt = growth[1:], time.Now().Add(upTo(random, 10*time.Second))
		}
	}
	return func() {}
}

// run keeps a member in each slot, until the group has settled after the faults.
func (a *application) run(random *rand.Rand) func() {
	var running sync.WaitGroup
	for slot := range memberSlots {
		random := fork(random)
		running.Go(func() {
			for n := 0; !a.finished.Load(); n++ {
				m := a.newMember(slot, n, fork(random))
				replaceable := make(chan struct{})
				running.Go(func() { m.run(sync.OnceFunc(func() { close(replaceable) })) })
				<-replaceable
				time.Sleep(upTo(random, 2*time.Second))
			}
		})
	}
	<-a.ctx.Done()
	unsettled := a.settle()
	if unsettled == nil {
		a.checkGroupInUseIsKept()
	}
	a.finished.Store(true)
	running.Wait()
	return func() {
		if unsettled != nil {
			a.t.Fatalf("LIVENESS: %v after the faults, %v", settleWithin, unsettled)
		}
		a.checkOutput()
	}
}

// settle returns nil when each input partition has an owner and is consumed.
func (a *application) settle() (err error) {
	for began := time.Now(); time.Since(began) < settleWithin && !a.t.Failed(); time.Sleep(500 * time.Millisecond) {
		if err = a.unfinishedWork(); err == nil {
			break
		}
	}
	return err
}

func (a *application) unfinishedWork() error {
	inputs := a.inputPartitions()
	for _, in := range inputs {
		if !a.owners.owned(in) {
			return fmt.Errorf("%v has no owner", in)
		}
	}
	offsets, err := a.stableOffsets(identity{epoch: -1}, inputs)
	if err != nil {
		return err
	}
	for _, in := range inputs {
		offset, stable := offsets[in]
		r, err := a.fetchFrom(in, offset)
		if err != nil || !stable || r.HighWatermark != offset {
			return fmt.Errorf("%v is not consumed; offset %d, stable: %t, error: %v", in, offset, stable, err)
		}
	}
	return nil
}

// A span is the output for the input records from one offset up to another.
type span struct {
	topicPartition
	from, to int64
}

const spanFormat = "%s %d %d %d"

func (s span) String() string { return fmt.Sprintf(spanFormat, s.topic, s.partition, s.from, s.to) }

// outputLogs reads the partitions of an output topic, when their transactions have ended.
func (a *application) outputLogs(topic string) [][]stored {
	logs := make([][]stored, outputPartitions)
	for i, out := range a.partitionsOf(topic) {
		a.await("a consumer has read all of "+topic, func() bool {
			var next int64
			for logs[i] = nil; ; {
				r, err := a.fetchFrom(out, next)
				if err != nil || r.LastStableOffset != r.HighWatermark {
					return false
				}
				if next == r.HighWatermark {
					return true
				}
				records, end, err := decode(r.RecordBatches)
				a.must(err)
				logs[i], next = append(logs[i], records...), end
			}
		})
	}
	return logs
}

// processed returns up to which offset each input partition has committed output. It checks that no input below that is
// skipped, and with transactions that none is repeated.
func (a *application) processed(what string, logs [][]stored) map[topicPartition]int64 {
	var spans []span
	for _, log := range logs {
		var values []string
		for _, r := range log {
			values = append(values, r.value)
		}
		if a.transactional {
			values = committedValues(log)
		}
		for _, value := range values {
			var s span
			a.must(errorOf(fmt.Sscanf(value, spanFormat, &s.topic, &s.partition, &s.from, &s.to)))
			spans = append(spans, s)
		}
	}
	slices.SortFunc(spans, func(a, b span) int { return cmp.Compare(a.from, b.from) })
	ends := map[topicPartition]int64{}
	for _, s := range spans {
		end := ends[s.topicPartition]
		if s.from > end || (a.transactional && s.from < end) {
			a.violation("%s: the output for %v up to offset %d is followed by that for %d to %d", what, s.topicPartition, end, s.from, s.to)
		}
		ends[s.topicPartition] = max(end, s.to)
	}
	return ends
}

// checkResumes checks that an application which starts at an offset skips no input, and with transactions repeats none.
func (a *application) checkResumes(what string, in topicPartition, offset, processed int64) {
	if offset > processed || (a.transactional && offset < processed) {
		a.violation("%s: the group resumes %v at offset %d, but the output covers it up to %d", what, in, offset, processed)
	}
}

// awaitOffsets returns the group's offsets when none of them is pending.
func (a *application) awaitOffsets(partitions []topicPartition) (offsets map[topicPartition]int64) {
	a.await("the offsets of the application are stable", func() bool {
		offsets, _ = a.stableOffsets(identity{epoch: -1}, partitions)
		return len(offsets) == len(partitions)
	})
	return offsets
}

func (a *application) checkOutput() {
	logs := a.outputLogs(outputTopic)
	a.t.Logf("the application wrote %d records and markers", len(slices.Concat(logs...)))
	processed := a.processed("at the end", logs)
	for in, offset := range a.awaitOffsets(a.inputPartitions()) {
		a.checkResumes("at the end", in, offset, processed[in])
	}
}

func (c *cluster) createPartitioned(topic string, partitions int32) error {
	req := &kmsg.CreateTopicsRequest{Topics: []kmsg.CreateTopicsRequestTopic{{Topic: topic, NumPartitions: partitions, ReplicationFactor: 3}}}
	resp, err := req.RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c *cluster) addPartitions(topic string, total int32) error {
	req := &kmsg.CreatePartitionsRequest{Topics: []kmsg.CreatePartitionsRequestTopic{{Topic: topic, Count: total}}}
	resp, err := req.RequestWith(c.t.Context(), c.anyBroker())
	if err != nil {
		return err
	}
	return kerr.ErrorForCode(resp.Topics[0].ErrorCode)
}

func (c *cluster) partitionsOf(topics ...string) (all []topicPartition) {
	img := c.image()
	for _, name := range topics {
		if t := img.Topic(name); t != nil {
			for i := range t.Partitions {
				all = append(all, topicPartition{name, int32(i)})
			}
		}
	}
	return all
}

func (c *cluster) leaderOf(tp topicPartition) int32 {
	if t := c.image().Topic(tp.topic); t != nil && int(tp.partition) < len(t.Partitions) {
		return t.Partitions[tp.partition].Leader
	}
	return -1
}

func (c *cluster) produceTo(tp topicPartition, p producer, text string) error {
	p.partition = tp.partition
	return errorOf(c.produce(c.leaderOf(tp), tp.topic, p, text))
}

func (c *cluster) fetchFrom(tp topicPartition, offset int64) (*kmsg.FetchResponseTopicPartition, error) {
	return c.fetch(c.leaderOf(tp), tp.topic, offset, func(req *kmsg.FetchRequest) { req.Topics[0].Partitions[0].Partition = tp.partition })
}

// An oldClient sends requests in no later version than its own.
type oldClient struct {
	route
	version int16
}

type oldRequest struct {
	kmsg.Request
	version int16
}

func (r oldRequest) MaxVersion() int16 { return r.version }

func (c oldClient) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	return c.route.Request(ctx, oldRequest{req, c.version})
}
