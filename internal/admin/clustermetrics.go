package admin

import (
	"context"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/admin/health"
)

// clusterMetrics collects the state of the quorum, of replication and of the scrub.
type clusterMetrics struct{ *Server }

// Describe sends no descriptors, which makes this an unchecked collector in Prometheus' terms.
func (clusterMetrics) Describe(chan<- *prometheus.Desc) {}

func oneIf(condition bool) int64 {
	if condition {
		return 1
	}
	return 0
}

func (a clusterMetrics) Collect(ch chan<- prometheus.Metric) {
	emit := func(kind prometheus.ValueType) func(name, help string, v int64) {
		return func(name, help string, v int64) {
			ch <- constMetric(prometheus.NewDesc(name, help, nil, nil), kind, float64(v))
		}
	}
	gauge, counter := emit(prometheus.GaugeValue), emit(prometheus.CounterValue)

	q := a.node.Quorum.Status().Load()
	gauge("quire_active_controller", "1 on the active controller, 0 on other nodes.", oneIf(q.Active))
	gauge("quire_quorum_epoch", "Epoch of the controller quorum.", int64(q.Epoch))
	gauge("quire_quorum_leader", "Node id of the quorum's leader; -1 if this node knows none.", int64(q.Leader))
	gauge("quire_quorum_high_watermark", "High watermark of the metadata log.", int64(q.HighWatermark))

	view := a.views.scrapeView(context.Background())
	a.collectHealth(ch, view)
	a.collectApplications(ch)
	ch <- constMetric(buildDesc, prometheus.GaugeValue, 1, release())
	c := a.count(view)
	gauge("quire_unfit_brokers", "Running brokers that the controller has taken out of their leaderships and ISRs.", c.unfit)
	gauge("quire_unreachable_brokers", "Brokers that do not answer this node while no controller can fence them.", c.unreachable)
	gauge("quire_fenced_brokers", "Fenced brokers in the cluster.", c.fenced)
	gauge("quire_offline_partitions", "Partitions in the cluster without a leader, or with one that does not answer.", c.offline)
	gauge("quire_leader_partitions", "Partitions that this broker leads.", c.led)
	gauge("quire_under_replicated_partitions",
		"Partitions led by this broker with a replica that is out of the ISR or does not answer.", c.underReplicated)
	gauge("quire_under_min_isr_partitions", "Partitions led by this broker that take no writes with acks=all.", c.underMinISR)
	gauge("quire_follower_lag_max_offsets", "Largest lag among the followers that have fetched from this leader.", c.lag)
	shrinks, expands := a.node.History.ISRChanges()
	counter("quire_isr_shrinks_total", "Replicas that left the ISR of a partition led by this broker.", shrinks)
	counter("quire_isr_expands_total", "Replicas that joined the ISR of a partition led by this broker.", expands)

	if at, ok := a.node.Image().LastBackup(); ok {
		gauge("quire_backup_age_seconds", "Age of the cluster's last good backup. Absent until there is one.",
			int64(max(time.Since(at), 0).Seconds()))
	}

	var copies int64
	for _, m := range a.node.Image().ReadOnlyTopics {
		copies += oneIf(m.State.IsCopy())
	}
	if copies > 0 {
		gauge("quire_mirrored_topics", "Read-only copies of another cluster's topics. Absent if there are none.", copies)
	}

	s := a.node.Scrub()
	counter("quire_scrub_bytes_total", "Bytes that the scrub has read.", s.Bytes)
	counter("quire_scrub_passes_total", "Completed scrubs of all replicated partitions.", s.Passes)
	counter("quire_scrub_corrupt_segments_total", "Segments in which the scrub found corrupt batches.", s.Found)
	counter("quire_scrub_repaired_segments_total", "Corrupt segments that were repaired, or deleted before their repair.", s.Repaired)
	gauge("quire_scrub_unrepaired_segments", "Corrupt segments that are not repaired yet.", int64(len(s.Unrepaired)))
}

type clusterCounts struct{ fenced, unfit, unreachable, offline, led, underReplicated, underMinISR, lag int64 }

func (a clusterMetrics) count(view *health.View) (c clusterCounts) {
	for b := range view.Image.Brokers() {
		c.fenced += oneIf(view.BrokerState(b) == health.Fenced)
		c.unfit += oneIf(view.BrokerState(b) == health.Unfit)
		c.unreachable += oneIf(view.BrokerState(b) == health.Unreachable)
	}
	for t := range view.Image.Topics() {
		for n, p := range t.Partitions {
			condition := view.Condition(t.Name, p)
			c.offline += oneIf(condition == health.Offline)
			if p.Leader != a.node.ID {
				continue
			}
			c.led++
			c.underReplicated += oneIf(view.LacksReplicas(p))
			c.underMinISR += oneIf(condition == health.BelowMinISR || condition == health.Blocked)
			followers, end := followerProgress(a.node.Replicas.Partition(t.Name, int32(n)))
			for _, f := range followers {
				if f.LogEnd >= 0 {
					c.lag = max(c.lag, int64(end-f.LogEnd))
				}
			}
		}
	}
	return c
}
