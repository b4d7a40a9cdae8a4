package admin

import (
	"strconv"

	"github.com/prometheus/client_golang/prometheus"
)

// lagMetrics collects the lag of this broker's groups: totals for each group and topic, and series for partitions up to a limit.
type lagMetrics struct {
	server                   *Server
	committed, records, age  *prometheus.Desc
	totalRecords, totalAge   *prometheus.Desc
	totalWait, omittedGroups *prometheus.Desc
	unknown, omitted         *prometheus.Desc
	complete, beyondEnd      *prometheus.Desc
}

func newLagMetrics(a *Server) *lagMetrics {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	of := []string{"group", "topic", "partition"}
	return &lagMetrics{
		server:    a,
		committed: desc("quire_group_committed_offset", "Offset that a group has committed.", of...),
		records: desc("quire_group_lag_records",
			"Readable records after a group's committed offset, or after the log start offset if that is higher.", of...),
		age: desc("quire_group_lag_seconds",
			"Age of the first record that a group has not consumed, by its timestamp; 0 if there is none.", of...),
		totalRecords: desc("quire_group_topic_lag_records",
			"A group's lag, summed over a topic's partitions. Absent instead of 0 while the lag of a partition is unknown.",
			"group", "topic"),
		totalAge: desc("quire_group_topic_lag_seconds",
			"Age of the oldest record of a topic that a group has not consumed, by its timestamp. Absent whenever the sum of records is.",
			"group", "topic"),
		totalWait: desc("quire_group_topic_wait_seconds",
			"Longest time that a record which a group has not consumed has been in the topic. Absent whenever the sum of records is.",
			"group", "topic"),
		unknown: desc("quire_group_topic_lag_unknown_partitions",
			"Partitions whose leader did not say a group's lag; absent if there are none.", "group", "topic"),
		omitted: desc("quire_group_series_omitted_partitions",
			"Committed offsets that have no series of their own because of metrics.partitions.max. The totals include them."),
		omittedGroups: desc("quire_group_series_omitted_groups",
			"Groups that have no series at all because of metrics.groups.max or the memory limit."),
		beyondEnd: desc("quire_group_offsets_beyond_log_end", "Committed offsets that are beyond the log end offset."),
		complete: desc("quire_group_lag_complete",
			"1 if every committed offset has its own series; 0 if some are omitted, a leader did not respond or groups are loading."),
	}
}

// Describe sends no descriptors, because the series depend on the groups. That makes this an unchecked collector in Prometheus' terms.
func (m *lagMetrics) Describe(chan<- *prometheus.Desc) {}

func (m *lagMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels...)
	}
	node := &m.server.node
	lags := m.server.Lag.measureLags(monitoredScope(node.Config(node.Image())))
	defer lags.claim.Release()
	for subject, total := range lags.totals() {
		if total.unknown > 0 {
			gauge(m.unknown, float64(total.unknown), subject.group, subject.topic)
		}
		if total.unknown == 0 || total.records > 0 {
			gauge(m.totalRecords, float64(total.records), subject.group, subject.topic)
			gauge(m.totalAge, total.seconds, subject.group, subject.topic)
			gauge(m.totalWait, total.waited, subject.group, subject.topic)
		}
	}
	shown := min(len(lags.known), m.server.detailedPartitions())
	for _, l := range lags.known[:shown] {
		partition := strconv.Itoa(int(l.Partition))
		gauge(m.committed, float64(l.Committed), l.Group, l.Topic, partition)
		gauge(m.records, float64(l.Records), l.Group, l.Topic, partition)
		gauge(m.age, l.Seconds, l.Group, l.Topic, partition)
	}
	var beyondEnd int64
	for _, l := range lags.known {
		beyondEnd += oneIf(l.Committed > l.LogEnd)
	}
	gauge(m.beyondEnd, float64(beyondEnd))
	gauge(m.omittedGroups, float64(lags.omittedGroups))
	gauge(m.omitted, float64(len(lags.known)-shown))
	gauge(m.complete, float64(oneIf(shown == len(lags.known) && lags.complete())))
}

type groupTopic struct{ group, topic string }

type lagTotal struct {
	records, unknown int64
	seconds, waited  float64
}

func (m lagMeasurement) totals() map[groupTopic]lagTotal {
	totals := map[groupTopic]lagTotal{}
	for _, l := range m.known {
		t := totals[groupTopic{l.Group, l.Topic}]
		t.records += l.Records
		t.seconds = max(t.seconds, l.Seconds)
		t.waited = max(t.waited, l.Waited())
		totals[groupTopic{l.Group, l.Topic}] = t
	}
	for _, l := range m.unknown {
		t := totals[groupTopic{l.Group, l.Topic}]
		t.unknown++
		totals[groupTopic{l.Group, l.Topic}] = t
	}
	return totals
}
