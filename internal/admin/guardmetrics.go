package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/guard"
)

// guardMetrics exports a series for every guard, so that its first firing shows as an increase.
type guardMetrics struct{ counter *guard.Counter }

func (guardMetrics) Describe(chan<- *prometheus.Desc) {}

func (m guardMetrics) Collect(ch chan<- prometheus.Metric) {
	actions := prometheus.NewDesc("quire_guard_actions_total",
		"Times that this node acted by itself against a node, a replica or a client, or reported a loss.", []string{"guard"}, nil)
	for _, d := range guard.List {
		ch <- constMetric(actions, prometheus.CounterValue, float64(m.counter.Count(d.Guard)), string(d.Guard))
	}
}
