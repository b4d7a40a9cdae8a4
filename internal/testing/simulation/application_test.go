package simulation

import (
	"fmt"
	"math/rand/v2"
	"sync"
	"sync/atomic"
	"time"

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

// A protocolMix is what the members of one seed choose from. With both classic and consumer, the group is upgraded and downgraded.
type protocolMix struct {
	name      string
	inputs    []string
	protocols []func(*member) groupProtocol
}

var bothInputs = []string{firstInput, lateInput}

var protocolMixes = []protocolMix{
	{"classic", bothInputs, []func(*member) groupProtocol{newClassicProtocol}},
	{"consumer", bothInputs, []func(*member) groupProtocol{newConsumerProtocol}},
	{"classic and consumer", bothInputs, []func(*member) groupProtocol{newClassicProtocol, newConsumerProtocol}},
	{"mostly classic", bothInputs, []func(*member) groupProtocol{newClassicProtocol, newClassicProtocol, newConsumerProtocol}},
	{"streams", []string{firstInput}, []func(*member) groupProtocol{newStreamsProtocol}}, // a topology waits for all its topics
}

// An application consumes, transforms and produces. Its members come and go in one group, and write a span to the output
// topic for each run of input records that they have read.
type application struct {
	*workload
	mix           protocolMix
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
	a := &application{
		workload: w, mix: protocolMixes[w.random.IntN(len(protocolMixes))], transactional: w.random.IntN(3) > 0,
		owners: newOwnership(w.t), inputIDs: map[string][16]byte{}, coordinators: map[string]coordinatorEpoch{},
	}
	w.t.Logf("the application uses %s; transactional: %t", a.mix.name, a.transactional)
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
	if now := a.partitionsOf(a.mix.inputs...); len(now) > len(a.inputs) {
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
