package admin

import (
	"cmp"
	"maps"
	"slices"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/security/quota"
)

// throttledSeriesMax bounds the clients that are shown. The most throttled ones come first.
const throttledSeriesMax = 1000

type quotaMetrics struct{ quotas *quota.Manager }

func (quotaMetrics) Describe(chan<- *prometheus.Desc) {}

func (m quotaMetrics) Collect(ch chan<- prometheus.Metric) {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	seconds := desc("quire_throttle_seconds_total", "Throttle time imposed on a client, by quota.", "quota", "user", "client_id", "ip")
	times := m.quotas.Throttled(time.Now())
	subjects := slices.SortedFunc(maps.Keys(times), func(x, y quota.Subject) int { return cmp.Compare(times[y], times[x]) })
	for _, s := range subjects[:min(len(subjects), throttledSeriesMax)] {
		ch <- constMetric(seconds, prometheus.CounterValue, times[s].Seconds(), string(s.Kind), s.User, s.ID, s.IP)
	}
}
