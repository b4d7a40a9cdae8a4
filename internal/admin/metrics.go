package admin

import (
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/prometheus/client_golang/prometheus/collectors"

	"github.com/quire-log/quire/internal/metadata"
)

// metrics holds a node's Prometheus registry, and collects the series of its directories, topics and partitions.
// Each node has its own registry, since several nodes can run in one process.
type metrics struct {
	server   *Server
	registry *prometheus.Registry

	desc struct {
		connections, partitions, topics, metadataOffset *prometheus.Desc
		dirTotal, dirUsable, dirOnline                  *prometheus.Desc
		logStart, logEnd, highWatermark, logBytes       *prometheus.Desc
		topicBytes, topicStart, topicEnd, omitted       *prometheus.Desc
	}
}

// detailedPartitions returns how many partitions get their own series. The first ones by topic name are chosen.
func (a *Server) detailedPartitions() int {
	return int(a.node.Config(a.node.Image()).Of("metrics.partitions.max").Int64())
}

func newMetrics(a *Server) *metrics {
	m := &metrics{server: a, registry: prometheus.NewRegistry()}
	a.Observer.register(m.registry)
	m.registry.MustRegister(newTLSMetrics(a.node.TLS), schemaMetrics{a.node.Schemas})
	m.registry.MustRegister(collectors.NewGoCollector(), collectors.NewProcessCollector(collectors.ProcessCollectorOpts{}))

	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	m.desc.connections = desc("quire_connections", "Open client connections.")
	m.desc.topics = desc("quire_topics", "Topics in the cluster.")
	m.desc.partitions = desc("quire_partitions", "Partitions with a replica on this node.")
	m.desc.metadataOffset = desc("quire_metadata_offset", "Last applied offset of the metadata log.")
	m.desc.dirTotal = desc("quire_dir_total_bytes", "Size of the volume that holds a log directory.", "dir")
	m.desc.dirUsable = desc("quire_dir_usable_bytes", "Usable free space on the volume that holds a log directory.", "dir")
	m.desc.dirOnline = desc("quire_dir_online", "1 if a log directory is online, 0 if it is offline.", "dir")
	m.desc.logStart = desc("quire_log_start_offset", "Log start offset of a partition.", "topic", "partition")
	m.desc.logEnd = desc("quire_log_end_offset", "Log end offset of a partition: the offset of its next record.", "topic", "partition")
	m.desc.highWatermark = desc("quire_high_watermark",
		"High watermark of a partition: the first offset that consumers cannot read yet.", "topic", "partition")
	m.desc.logBytes = desc("quire_log_bytes", "Total size of a partition's segments.", "topic", "partition")
	m.desc.topicBytes = desc("quire_topic_log_bytes", "Total size of this broker's replicas of a topic.", "topic")
	m.desc.topicStart = desc("quire_topic_log_start_offsets",
		"Sum of the log start offsets of the partitions that this broker leads.", "topic")
	m.desc.topicEnd = desc("quire_topic_high_watermarks", "Sum of the high watermarks of the partitions that this broker leads.", "topic")
	m.desc.omitted = desc("quire_log_series_omitted_partitions",
		"Replicas that have no series of their own because of metrics.partitions.max. The totals by topic include them.")
	m.registry.MustRegister(m, storageMetrics{a, newStorageDescs()}, newLagMetrics(a), clusterMetrics{a})
	m.registry.MustRegister(shareMetrics{a}, tieredMetrics{a}, quotaMetrics{a.node.Quotas}, memoryMetrics{a.node.Memory})
	m.registry.MustRegister(guardMetrics{a.node.Guards})
	return m
}

// Describe sends no descriptors, because the series depend on the partitions. That makes this an unchecked collector in Prometheus' terms.
func (m *metrics) Describe(chan<- *prometheus.Desc) {}

// constMetric returns a metric with a fixed value. It escapes the labels, which can be any bytes that a client has chosen.
func constMetric(d *prometheus.Desc, kind prometheus.ValueType, v float64, labels ...string) prometheus.Metric {
	for i, l := range labels {
		labels[i] = label(l)
	}
	return prometheus.MustNewConstMetric(d, kind, v, labels...)
}

// label turns a name into a valid label value. It quotes a name that is not UTF-8. It also quotes a name that begins with a quote,
// so that two different names never get the same label.
func label(name string) string {
	if utf8.ValidString(name) && !strings.HasPrefix(name, `"`) {
		return name
	}
	return strconv.QuoteToASCII(name)
}

// Collect exports the node's totals, and the series of its directories and logs.
func (m *metrics) Collect(ch chan<- prometheus.Metric) {
	a := m.server
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels...)
	}
	img := a.node.Image()
	partitions := a.node.Replicas.Partitions()
	gauge(m.desc.connections, float64(a.node.Connections()))
	gauge(m.desc.topics, float64(img.TopicCount()))
	gauge(m.desc.partitions, float64(len(partitions)))
	gauge(m.desc.metadataOffset, float64(img.Offset()))
	m.collectDirs(gauge)
	m.collectLogs(img, gauge)
}

// A gaugeFunc exports the value of a gauge.
type gaugeFunc func(d *prometheus.Desc, v float64, labels ...string)

func (m *metrics) collectDirs(gauge gaugeFunc) {
	for _, d := range m.server.node.Logs.Dirs() {
		gauge(m.desc.dirOnline, float64(oneIf(d.Err == nil)), d.Path)
		if d.Err != nil || d.Usage.Known() {
			gauge(m.desc.dirTotal, float64(d.Usage.Total), d.Path)
			gauge(m.desc.dirUsable, float64(d.Usage.Usable), d.Path)
		}
	}
}

// collectLogs exports the totals of each topic, and the series of the first detailedPartitions replicas. keeps I2
func (m *metrics) collectLogs(img *metadata.Image, gauge gaugeFunc) {
	a := m.server
	replicas := 0
	detailed := a.detailedPartitions()
	for t := range img.Topics() {
		var hosted, led, bytes, starts, ends int64
		for i, state := range t.Partitions {
			p := a.node.Replicas.Partition(t.Name, int32(i))
			if p == nil {
				continue
			}
			log := p.Log()
			if log == nil {
				continue
			}
			hosted++
			bytes += log.Size()
			if state.Leader == a.node.ID {
				led++
				starts += int64(log.StartOffset())
				ends += int64(p.HighWatermark())
			}
			replicas++
			if replicas <= detailed {
				part := strconv.Itoa(i)
				gauge(m.desc.logStart, float64(log.StartOffset()), t.Name, part)
				gauge(m.desc.logEnd, float64(log.EndOffset()), t.Name, part)
				gauge(m.desc.highWatermark, float64(p.HighWatermark()), t.Name, part)
				gauge(m.desc.logBytes, float64(log.Size()), t.Name, part)
			}
		}
		if hosted > 0 {
			gauge(m.desc.topicBytes, float64(bytes), t.Name)
		}
		if led > 0 {
			gauge(m.desc.topicStart, float64(starts), t.Name)
			gauge(m.desc.topicEnd, float64(ends), t.Name)
		}
	}
	gauge(m.desc.omitted, float64(max(replicas-detailed, 0)))
}
