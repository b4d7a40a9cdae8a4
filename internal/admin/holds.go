package admin

import (
	"iter"
	"slices"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// holds yields the retention report of each partition that this broker leads and that has retention.hold.groups.
func (sc *selfCheck) holds() iter.Seq2[storage.TopicPartition, *inspect.RetentionReport] {
	return func(yield func(storage.TopicPartition, *inspect.RetentionReport) bool) {
		for _, l := range sc.logs.Logs() {
			if !hold.Leads(l) {
				continue
			}
			r := sc.logs.ExplainRetention(l.Partition(), remotelog.Tiers)
			if r != nil && r.Floor != nil && !yield(l.Partition(), r) {
				return
			}
		}
	}
}

func (sc *selfCheck) holdFindings() (all []Finding) {
	for tp, r := range sc.holds() {
		all = append(all, findings.Held(tp, r.Floor)...)
	}
	return all
}

// olderReplicas lists the other brokers with a replica of p that ignore retention.exact and holds.
func (sc *selfCheck) olderReplicas(img *metadata.Image, p *metadata.Partition) (older []int32) {
	for _, id := range p.Replicas {
		if b := img.Broker(id); id != sc.id && b != nil && !b.HasQuiresRules() {
			older = append(older, id)
		}
	}
	return older
}

// collectHolds exports the retention holds by topic: the sum of the held bytes over its partitions, and the nearest of their caps.
func (c storageMetrics) collectHolds(ch chan<- prometheus.Metric) {
	type topicHold struct {
		held                map[string]int64 // bytes, by group
		capInMs, capInBytes []int64
	}
	topics := map[string]*topicHold{}
	for tp, r := range c.server.checks.holds() {
		t := topics[tp.Topic]
		if t == nil {
			t = &topicHold{held: map[string]int64{}}
			topics[tp.Topic] = t
		}
		report := r.Floor
		for _, g := range report.Groups {
			t.held[g.Group] += g.HeldBytes
		}
		if report.CapAt >= 0 {
			t.capInMs = append(t.capInMs, report.CapAt-r.Now)
		}
		if report.CapInBytes >= 0 {
			t.capInBytes = append(t.capInBytes, report.CapInBytes)
		}
	}
	for name, t := range topics {
		for group, bytes := range t.held {
			ch <- constMetric(c.held, prometheus.GaugeValue, float64(bytes), name, group)
		}
		if len(t.capInMs) > 0 {
			ch <- constMetric(c.capIn, prometheus.GaugeValue, float64(slices.Min(t.capInMs))/1000, name)
		}
		if len(t.capInBytes) > 0 {
			ch <- constMetric(c.capInBytes, prometheus.GaugeValue, float64(slices.Min(t.capInBytes)), name)
		}
	}
}
