package scoreboard

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A load is a producer with acks=all that writes at a fixed rate, however long its earlier writes wait.
type load struct {
	name string
	// It writes to the partitions from first up to partitions in turn. The node with a lasting fault leads every third one, from 0.
	first, partitions      int
	perSecond, recordBytes int
}

var (
	light    = load{"light", 0, 6, 10, 200}
	even     = load{"even", 0, 30, 100, 10_000}
	skewed   = load{"skewed", 0, 4, 100, 10_000}
	followed = load{"followed", 1, 2, 100, 10_000}
)

// graceTime is how long a cluster may take to deal with a fault.
const graceTime = 5 * time.Second

type write struct{ sent, acknowledged time.Time }

type writes struct {
	mu  sync.Mutex
	all []*write
}

func (c *cluster) startLoad(l load) *writes {
	c.createTopic("orders", l.partitions)
	client, value, history := c.client("orders", kgo.ProducerLinger(5*time.Millisecond)), make([]byte, l.recordBytes), new(writes)
	record := func(number int) *kgo.Record {
		return &kgo.Record{Topic: "orders", Partition: int32(l.first + number%(l.partitions-l.first)), Value: value}
	}
	for number := range l.partitions {
		c.Must(client.ProduceSync(c.Context(), record(number)).FirstErr())
	}
	c.repeat(100*time.Millisecond, func(context.Context) error {
		for range l.perSecond / 10 {
			number, acknowledge := history.add()
			client.Produce(c.Context(), record(number), acknowledge)
		}
		return nil
	})
	return history
}

func (h *writes) add() (number int, acknowledge func(*kgo.Record, error)) {
	h.mu.Lock()
	defer h.mu.Unlock()
	w := &write{sent: time.Now()}
	h.all = append(h.all, w)
	return len(h.all), func(_ *kgo.Record, err error) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if err == nil {
			w.acknowledged = time.Now()
		}
	}
}

// score leaves out the writes of the last second, which cannot be late yet.
func (h *writes) score(began time.Time, nodes []*node) (s score) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var all, afterGrace []time.Duration
	for _, w := range h.all {
		wait := time.Since(w.sent)
		if w.sent.Before(began) || wait <= time.Second {
			continue
		}
		if !w.acknowledged.IsZero() {
			wait = w.acknowledged.Sub(w.sent)
		}
		all = append(all, wait)
		inGrace := func(n *node) bool { return within(w.sent, n.sickFrom.Add(-time.Second), n.sickFrom.Add(graceTime)) }
		if !slices.ContainsFunc(nodes, inGrace) {
			afterGrace = append(afterGrace, wait)
		}
	}
	return score{Late: lateShare(all), StillLate: lateShare(afterGrace), Longest: slices.Max(all)}
}

func within(at, from, until time.Time) bool { return at.After(from) && at.Before(until) }

func lateShare(waits []time.Duration) float64 {
	var late float64
	for _, wait := range waits {
		if wait > time.Second {
			late++
		}
	}
	return late / float64(len(waits))
}
