package admin

import (
	"maps"
	"sync/atomic"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

var (
	topicBytesIn = prometheus.NewDesc("quire_topic_bytes_in_total",
		"Bytes of record batches that producers appended, by topic.", []string{"topic"}, nil)
	topicBytesOut = prometheus.NewDesc("quire_topic_bytes_out_total",
		"Bytes of record batches in fetch responses, by topic.", []string{"topic"}, nil)
)

// topicTraffic counts bytes by topic id, so that a recreated topic starts from zero.
type topicTraffic struct {
	image func() *metadata.Image

	// mu guards the map. No other lock is taken under it.
	mu   lock.RWMutex
	byID map[kmeta.UUID]*topicBytes
}

type topicBytes struct{ in, out atomic.Int64 }

// Produced counts bytes that were appended to a topic.
func (ob *Observer) Produced(t *metadata.Topic, bytes int64) { ob.traffic.of(t.ID).in.Add(bytes) }

// Fetched counts bytes that were read from a topic.
func (ob *Observer) Fetched(t *metadata.Topic, bytes int64) { ob.traffic.of(t.ID).out.Add(bytes) }

func (t *topicTraffic) find(id kmeta.UUID) *topicBytes {
	t.mu.RLock()
	defer t.mu.RUnlock()
	return t.byID[id]
}

// of returns the counters of a topic, and adds them if necessary. It then also drops those of deleted topics, once they are many.
func (t *topicTraffic) of(id kmeta.UUID) *topicBytes {
	if b := t.find(id); b != nil {
		return b
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byID == nil {
		t.byID = map[kmeta.UUID]*topicBytes{}
	}
	if img := t.image(); len(t.byID) > 2*img.TopicCount() {
		maps.DeleteFunc(t.byID, func(id kmeta.UUID, _ *topicBytes) bool { return img.TopicByID(id) == nil })
	}
	if t.byID[id] == nil {
		t.byID[id] = new(topicBytes)
	}
	return t.byID[id]
}

func (*topicTraffic) Describe(ch chan<- *prometheus.Desc) {
	ch <- topicBytesIn
	ch <- topicBytesOut
}

func (t *topicTraffic) Collect(ch chan<- prometheus.Metric) {
	for topic := range t.image().Topics() {
		if b := t.find(topic.ID); b != nil {
			ch <- constMetric(topicBytesIn, prometheus.CounterValue, float64(b.in.Load()), topic.Name)
			ch <- constMetric(topicBytesOut, prometheus.CounterValue, float64(b.out.Load()), topic.Name)
		}
	}
}

// Traffic returns the bytes of a topic that this broker has appended and sent.
func (ob *Observer) Traffic(t *metadata.Topic) (in, out int64) {
	if b := ob.traffic.find(t.ID); b != nil {
		return b.in.Load(), b.out.Load()
	}
	return 0, 0
}
