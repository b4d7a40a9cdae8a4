package simulation

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

const (
	workersGroup  = "workers"
	workersLock   = 2 * time.Second
	deliveryLimit = 25
	// noEpoch stands for the leader epoch of a request during which it changed.
	noEpoch replica.Epoch = -1
)

var workersTopics = []string{"a", ledgerTopic}

// A crew is a read_committed share group with several members, and the history of what they were told.
type crew struct {
	*workload
	workers []*worker

	mu         sync.Mutex
	deliveries map[shareRecord][]exchange
	finished   map[shareRecord]exchange // the first that confirmed an acceptance or a rejection
	unanswered int                      // fetches, each of which may have used up a delivery
}

// An exchange is a request and its response, as they concern one topic. The broker acted between the two times.
type exchange struct {
	member         string
	sent, received time.Time
	epoch          replica.Epoch // in which the broker led
	lock           time.Duration
}

func (e exchange) String() string {
	return fmt.Sprintf("the request of member %s at %s in leader epoch %d", e.member, e.sent.UTC().Format("15:04:05.000"), e.epoch)
}

type worker struct {
	shareMember
	random *rand.Rand
	held   []heldRecord
}

type heldRecord struct {
	shareRecord
	acquired exchange
}

// crewClients returns the members, and a client that only checks their history.
func (w *workload) crewClients() (clients []func() func()) {
	for key, value := range map[string]any{"share.auto.offset.reset": "earliest", "share.isolation.level": "read_committed",
		"share.record.lock.duration.ms": workersLock.Milliseconds(), "share.delivery.count.limit": deliveryLimit} {
		w.must(w.configure(kmsg.ConfigResourceTypeGroupConfig, workersGroup, key, fmt.Sprint(value)))
	}
	w.await("all brokers have the group's configs", w.healthy)
	c := &crew{workload: w, deliveries: map[shareRecord][]exchange{}, finished: map[shareRecord]exchange{}}
	for i := range 3 {
		m := &worker{shareMember: w.newShareMember(workersGroup, fmt.Sprint(i), workersTopics...), random: w.newRandom()}
		c.workers = append(c.workers, m)
		clients = append(clients, func() func() {
			defer m.disconnect()
			for w.pause(time.Duration(100 + m.random.IntN(700))) {
				c.work(m)
			}
			return func() {}
		})
	}
	return append(clients, func() func() { return c.check })
}

// work takes one step of a member.
func (c *crew) work(m *worker) {
	if len(m.assigned) == 0 || m.random.IntN(5) == 0 {
		_ = m.heartbeat() // after an error it works on, as it would until its next heartbeat
	}
	if m.conn == nil {
		m.held = nil
		if len(m.assigned) == 0 || m.connect(c.leader(m.assigned[m.random.IntN(len(m.assigned))])) != nil {
			return
		}
	}
	fetch := func(acks []shareAck) (shareAnswer, error) { return m.fetch(12, acks) }
	switch m.random.IntN(25) {
	case 0:
		m.disconnect()
	case 1:
		c.exchange(m, m.close)
	case 2:
		c.exchange(m, m.close)
		_ = m.leave() // or else its membership expires
	case 3: // it opens its session again, and forgets its records
		m.sessionEpoch, m.held = 0, nil
	case 4:
		c.pause(workersLock/time.Millisecond + 500)
	default:
		c.exchange(m, fetch)
	}
}

// exchange acknowledges the records that a member holds, and checks the answer.
func (c *crew) exchange(m *worker, send func([]shareAck) (shareAnswer, error)) {
	kinds := []int8{sharepartition.Release, sharepartition.Reject, sharepartition.Accept}
	var acks []shareAck
	for _, r := range m.held {
		acks = append(acks, shareAck{r.shareRecord, kinds[min(m.random.IntN(8), len(kinds)-1)]})
	}
	state := c.watchISR(c.leader(coordinator.ShareStateTopic), coordinator.ShareStateTopic, 0)
	before, sent := c.leading(m.broker), time.Now()
	answer, err := send(acks)
	after, received := c.leading(m.broker), time.Now()
	about := func(topic string) exchange {
		e := exchange{m.id, sent, received, noEpoch, time.Duration(answer.lockMs) * time.Millisecond}
		if own, leads := before[topic]; leads && own == after[topic] {
			e.epoch = own.epoch
		}
		return e
	}
	if err != nil {
		c.noteUnanswered()
		return
	}
	for i, r := range m.held {
		c.checkExclusive(r, sent)
		if answer.confirmed[r.topic] && acks[i].kind != sharepartition.Release {
			c.noteFinished(r.shareRecord, about(r.topic))
			// After its lock has expired, another member may have finished the record long ago.
			if received.Before(r.acquired.sent.Add(r.acquired.lock)) && c.isLastDelivery(r) {
				expectFinished(state, m.topicID(r.topic), r.shareRecord)
			}
		}
	}
	m.held = nil
	for _, r := range answer.acquired {
		c.noteDelivery(r, about(r.topic))
		m.held = append(m.held, heldRecord{r, about(r.topic)})
	}
}

// leading returns the partitions of the group that a broker believes it leads.
func (c *crew) leading(broker int32) map[string]openLog {
	led := map[string]openLog{}
	for _, topic := range workersTopics {
		if own := c.openLogs(topic, 0)[broker]; own.log != nil && own.leader == broker {
			led[topic] = own
		}
	}
	return led
}

func (c *crew) noteUnanswered() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unanswered++
}

func (c *crew) noteFinished(r shareRecord, e exchange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if _, known := c.finished[r]; !known && e.epoch != noEpoch {
		c.finished[r] = e
	}
}

// noteDelivery checks that a finished record does not return. As in Kafka, a deposed leader may deliver it until it learns of that.
func (c *crew) noteDelivery(r shareRecord, e exchange) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.deliveries[r] = append(c.deliveries[r], e)
	if f, finished := c.finished[r]; finished && f.received.Before(e.sent) && e.epoch >= f.epoch {
		c.t.Errorf("SAFETY: %+v is delivered in %+v, after its acknowledgement was confirmed in %+v", r, e, f)
	}
}

func (c *crew) isLastDelivery(r heldRecord) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	mayFollow := func(e exchange) bool { return e != r.acquired && !e.received.Before(r.acquired.sent) }
	return !slices.ContainsFunc(c.deliveries[r.shareRecord], mayFollow)
}

// checkExclusive is called when a member's session is known to have lasted until a time. Locks end with their leader epoch.
func (c *crew) checkExclusive(r heldRecord, until time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	own := r.acquired
	for _, other := range c.deliveries[r.shareRecord] {
		locked := other.sent.After(own.received) && other.received.Before(until) && other.received.Before(own.sent.Add(own.lock))
		if locked && other.epoch == own.epoch && own.epoch != noEpoch {
			c.t.Errorf("SAFETY: %+v is delivered in %+v, while it is locked since %+v", r.shareRecord, other, own)
		}
	}
}

// expectFinished checks that the ISR of the share coordinator's partition has the end of a record's delivery.
func expectFinished(state isrWatch, topicID [16]byte, r shareRecord) {
	want := kmeta.ShareSnapshotKey{GroupID: workersGroup, TopicID: topicID}
	ended := func(b kmeta.ShareStateBatch) bool {
		return b.FirstOffset <= r.offset && r.offset <= b.LastOffset && b.DeliveryState >= share.Acknowledged
	}
	state.expectState(fmt.Sprintf("the end of %+v", r), kmeta.SharesLog, func(key kmeta.Key, value kmeta.Value) bool {
		switch v := value.(type) {
		case *kmeta.ShareSnapshotValue:
			return *key.(*kmeta.ShareSnapshotKey) == want && (v.StartOffset > r.offset || slices.ContainsFunc(v.StateBatches, ended))
		case *kmeta.ShareUpdateValue:
			own := kmeta.ShareSnapshotKey(*key.(*kmeta.ShareUpdateKey)) == want
			return own && (v.StartOffset > r.offset || slices.ContainsFunc(v.StateBatches, ended))
		}
		return false
	})
}

// check lets the members finish. They must have got the committed records, and no others.
func (c *crew) check() {
	for _, m := range c.workers {
		defer m.disconnect()
	}
	for _, topic := range workersTopics {
		c.await("the share group has finished "+topic, func() bool {
			for range 5 {
				for _, m := range c.workers {
					c.work(m)
				}
			}
			_, lag, err := c.shareProgress(workersGroup, topic)
			return (err == nil && lag == 0) || c.t.Failed()
		})
	}
	committed := map[shareRecord]bool{}
	for _, topic := range workersTopics {
		var records []stored
		c.await("the leader can read "+topic, func() bool {
			log := c.leading(c.leader(topic))[topic].log
			if log == nil {
				return false
			}
			var err error
			records, err = readLog(log, 0)
			return err == nil
		})
		for r, marker := range withMarkers(records) {
			committed[shareRecord{topic, r.offset}] = !r.transactional || marker.value == "COMMIT"
		}
	}
	for r := range c.deliveries {
		if !committed[r] {
			c.violation("a read_committed share group got %+v, which is no committed record", r)
		}
	}
	for r, is := range committed {
		if is && c.deliveries[r] == nil && c.unanswered < deliveryLimit && !c.t.Failed() {
			c.violation("the share group skipped %+v", r)
		}
	}
}
