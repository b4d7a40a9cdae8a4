package mirror

import (
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/copying"
)

// A collector has the metrics of a mirror, once that has started.
type collector struct {
	mirror atomic.Pointer[copying.Mirror]
}

func (*collector) Describe(chan<- *prometheus.Desc) {}

func (c *collector) Collect(ch chan<- prometheus.Metric) {
	m := c.mirror.Load()
	if m == nil {
		return
	}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	var (
		copied   = desc("quire_mirror_copied_bytes_total", "Bytes of batches that this process has written to the target.")
		failures = desc("quire_mirror_failures", "Kinds of work that keep failing, such as creating topics or copying group offsets.")
		groups   = desc("quire_mirror_group_offsets_age_seconds", "Seconds by which the target's group offsets are behind the source's.")
		records  = desc("quire_mirror_lag_records", "Offsets that a copy lacks. Absent while that is not known.", "topic")
		seconds  = desc("quire_mirror_lag_seconds", "Seconds by which a copy is behind its source.", "topic")
		stopped  = desc("quire_mirror_stopped", "1 if a partition of a copy has stopped and needs an operator.", "topic")
	)
	status, bytes := m.Status()
	ch <- prometheus.MustNewConstMetric(copied, prometheus.CounterValue, float64(bytes))
	ch <- prometheus.MustNewConstMetric(failures, prometheus.GaugeValue, float64(status.Failures))
	if !status.GroupsCopied.IsZero() {
		ch <- prometheus.MustNewConstMetric(groups, prometheus.GaugeValue, time.Since(status.GroupsCopied).Seconds())
	}
	for _, t := range status.Topics {
		if t.LagRecords != nil {
			ch <- prometheus.MustNewConstMetric(records, prometheus.GaugeValue, float64(*t.LagRecords), t.Topic)
		}
		var isStopped float64
		if t.State == mirror.Stopped {
			isStopped = 1
		}
		ch <- prometheus.MustNewConstMetric(seconds, prometheus.GaugeValue, *t.LagSeconds, t.Topic)
		ch <- prometheus.MustNewConstMetric(stopped, prometheus.GaugeValue, isStopped, t.Topic)
	}
}
