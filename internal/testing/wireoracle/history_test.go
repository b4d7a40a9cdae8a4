package wireoracle

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"
)

// A history is the requests of one seed. It draws each from what Kafka has answered so far.
type history struct {
	*testing.T
	*rand.Rand
	counts
	run          *run
	kafka, quire *client
	name         string // begins the names of its topics, groups and transactions
	names        int
	happened     map[string]bool
	turns        map[versionRange]int

	mayBeginAgain bool // see skipIfKafkaRepeatedMarker

	partitions []*partition
	// Records have times from firstTime to clock. Those are in the future, and so differ from any that a broker gives to a marker.
	firstTime, clock int64
}

func newHistory(t *testing.T, r *run, seed uint64) *history {
	h := &history{
		T: t, run: r, kafka: newClient(t, r.kafka), quire: newClient(t, r.quire),
		name: fmt.Sprint("h", r.histories.Add(1)), counts: newCounts(), happened: map[string]bool{},
		firstTime: time.Now().Add(30 * time.Minute).UnixMilli(),
	}
	h.reseed(seed)
	h.clock = h.firstTime + time.Minute.Milliseconds()
	for _, c := range h.clients() {
		h.awaitBrokers(c)
		c.conns[groupCoordinator] = c.dial(t, h.findCoordinator(c, 0))
		c.conns[txnCoordinator] = c.dial(t, h.findCoordinator(c, 1))
	}
	return h
}

func (h *history) reseed(seed uint64) {
	h.Rand, h.turns = rand.New(rand.NewPCG(seed, 0)), map[versionRange]int{}
}

func (h *history) clients() []*client { return []*client{h.kafka, h.quire} }

func (h *history) newName(kind string) string {
	h.names++
	return fmt.Sprint(h.name, "-", kind, h.names)
}

func pick[T any](h *history, all ...T) T { return all[h.IntN(len(all))] }

func (h *history) oneIn(n int) bool { return h.IntN(n) == 0 }

type versionRange struct {
	key         kmsg.Key
	first, last int16
}

// version takes the versions of a range in turn, so that few requests reach them all.
func (h *history) version(key kmsg.Key, first, last int16) int16 {
	r, count := versionRange{key, first, last}, int(last-first+1)
	if h.turns[r] == 0 {
		h.turns[r] = h.IntN(count)
	}
	h.turns[r]++
	return first + int16(h.turns[r]%count)
}

// note counts a situation for its floor.
func (h *history) note(situation string, happened bool) {
	if happened {
		h.happened[situation] = true
	}
}

// await polls until ready. Unlike must.Eventually it backs off, because each poll costs a JVM's time, and it reports the last state.
func (h *history) await(what string, poll func() (state any, ready bool)) {
	h.Helper()
	for began := time.Now(); ; {
		state, ready := poll()
		if ready {
			return
		}
		if time.Since(began) > longWait {
			h.skipIfKafkaRepeatedMarker()
			h.Fatalf("waited in vain for %s: %+v", what, state)
		}
		time.Sleep(3*time.Millisecond + time.Since(began)/3)
	}
}

// A builder makes a request with the ids of one cluster. It draws nothing from the seed.
type builder func(*client) kmsg.Request

func same(request kmsg.Request) builder { return func(*client) kmsg.Request { return request } }

// finish waits for an exchange, and repeats its request while a coordinator loads or has no producer ids yet.
func (h *history) finish(c *client, broker int32, pending <-chan exchange) (e exchange) {
	h.await("a coordinator of "+c.name, func() (any, bool) {
		if e.request != nil {
			pending = start(c.conns[broker], e.request)
		}
		if e = <-pending; e.err != nil {
			h.Fatalf("%s: %v\n%s", c.name, e.err, describe(e.request))
		}
		if broker != groupCoordinator && broker != txnCoordinator {
			return nil, true
		}
		loading := h.flatten(c, e.response).hasError(kerr.CoordinatorLoadInProgress, kerr.CoordinatorNotAvailable, kerr.NotCoordinator)
		return e.response, !loading
	})
	return e
}

// ask sends a request to one cluster.
func ask[R kmsg.Response](h *history, c *client, broker int32, request kmsg.Request) R {
	return responseOf[R](h.finish(c, broker, start(c.conns[broker], request)))
}

func responseOf[R kmsg.Response](e exchange) R {
	response, ok := e.response.(R)
	if !ok {
		panic(fmt.Sprintf("%T is not %T", e.response, response))
	}
	return response
}

// send sends a request to both clusters at once.
func (h *history) send(broker int32, build builder) (kafka, quire exchange) {
	toKafka, toQuire := start(h.kafka.conns[broker], build(h.kafka)), start(h.quire.conns[broker], build(h.quire))
	return h.finish(h.kafka, broker, toKafka), h.finish(h.quire, broker, toQuire)
}

// both sends a request to both clusters, compares the responses, and returns Kafka's.
func both[R kmsg.Response](h *history, broker int32, build builder) R {
	kafka, quire := h.send(broker, build)
	h.compare(broker, kafka, quire)
	return responseOf[R](kafka)
}
