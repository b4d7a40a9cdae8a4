package admin

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/replica/stray"
)

// storageMetrics collects the series of disk space, journals, stray directories, retention holds and compaction.
type storageMetrics struct {
	server *Server
	storageDescs
}

type storageDescs struct {
	full, fullIn, waiting, stray                *prometheus.Desc
	future, futureRefused, growth               *prometheus.Desc
	held, capIn, capInBytes                     *prometheus.Desc
	uncleanable, cleaning, cleanedAge, fullMaps *prometheus.Desc
	cleanSeconds, cleanRead, cleanKept, cleaned *prometheus.Desc

	journal journalDescs
}

func newStorageDescs() (d storageDescs) {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc(name, help, labels, nil)
	}
	d.full = desc("quire_dir_full", "1 while produce to a log directory is refused because its disk is full.", "dir")
	d.fullIn = desc("quire_dir_full_in_seconds",
		"Time until a log directory is full at its recent growth rate; absent if it is not filling.", "dir")
	d.waiting = desc("quire_dir_oldest_write_seconds",
		"Age of the oldest write or fsync in a log directory that has not returned; 0 if there is none.", "dir")
	d.stray = desc("quire_stray_bytes",
		"Size of the directories that hold records and are no replica, by `kind`: stray, future or delete.", "kind")
	d.future = desc("quire_future_batches_total",
		"Accepted batches whose largest timestamp is more than a second ahead of this node's clock, by topic; absent if there are none.",
		"topic")
	d.futureRefused = desc("quire_future_batches_refused_total",
		"Batches rejected for a timestamp beyond message.timestamp.after.max.ms, by topic; absent if there are none.", "topic")
	d.growth = desc("quire_topic_growth_bytes_per_second",
		"Growth rate of a topic over the last few minutes. Only the fastest-growing topics are listed.", "topic")
	d.held = desc("quire_retention_held_bytes",
		"Bytes that retention would delete, but that a group of retention.hold.groups has not read, "+
			"in the partitions that this node leads.", "topic", "group")
	d.capIn = desc("quire_retention_hold_cap_seconds",
		"Time until retention.hold.max.ms releases unread records of a partition that this node leads; absent if nothing is unread.",
		"topic")
	d.capInBytes = desc("quire_retention_hold_cap_bytes",
		"Growth after which retention.hold.max.bytes releases unread records of a partition that this node leads; "+
			"absent if nothing is unread.", "topic")
	d.uncleanable = desc("quire_cleaner_uncleanable_partitions", "Partitions whose last compaction failed; each is retried.")
	d.cleaning = desc("quire_cleaner_running", "Partitions being compacted.")
	d.cleaned = desc("quire_cleaner_cleaned_partitions", "Partitions compacted since startup.")
	d.cleanedAge = desc("quire_cleaner_last_end_seconds", "Time since the most recent compaction of any partition ended.")
	d.cleanSeconds = desc("quire_cleaner_last_max_seconds", "Longest duration among each partition's last compaction.")
	d.cleanRead = desc("quire_cleaner_last_bytes_before", "Size before each partition's last compaction, summed.")
	d.cleanKept = desc("quire_cleaner_last_bytes_after", "Size after each partition's last compaction, summed.")
	d.fullMaps = desc("quire_cleaner_last_full_maps",
		"Partitions whose last compaction filled the offset map, so that they need several rounds.")
	d.journal = newJournalDescs()
	return d
}

// topicGrowthMax bounds the topics whose growth is shown.
const topicGrowthMax = 20

// Describe sends no descriptors, which makes this an unchecked collector in Prometheus' terms.
func (storageMetrics) Describe(chan<- *prometheus.Desc) {}

func (c storageMetrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- constMetric(d, prometheus.GaugeValue, v, labels...)
	}
	for _, s := range c.server.node.Logs.DiskStates() {
		gauge(c.full, float64(oneIf(s.Full)), s.Path)
		gauge(c.waiting, s.Waiting.Seconds(), s.Path)
		if s.Filling {
			gauge(c.fullIn, s.FullIn.Seconds(), s.Path)
		}
	}
	c.journal.collect(ch, c.server.node.Logs.JournalStats())
	c.collectFuture(ch)
	c.server.collectUnlessDiskHangs(ch, func(ch chan<- prometheus.Metric) {
		c.collectStrays(ch)
		c.collectHolds(ch)
	})
	for _, t := range c.server.node.Logs.FastestTopics(topicGrowthMax) {
		gauge(c.growth, t.BytesPerSecond, t.Topic)
	}
	c.collectCleaner(gauge)
}

// collectCleaner sums up the last compaction of each partition.
func (c storageMetrics) collectCleaner(gauge gaugeFunc) {
	var failed, running, cleaned, fullMaps, before, after int64
	var last time.Time
	var longest time.Duration
	for _, s := range c.server.node.Logs.CleanerStatuses() {
		if s.Err != nil {
			failed++
		} else if !s.LastEnd.IsZero() {
			cleaned++
			before += s.Last.BytesBefore
			after += s.Last.BytesAfter
			longest = max(longest, s.Took)
		}
		if s.Running {
			running++
		}
		if s.Last.MapFull {
			fullMaps++
		}
		if s.LastEnd.After(last) {
			last = s.LastEnd
		}
	}
	gauge(c.uncleanable, float64(failed))
	gauge(c.cleaning, float64(running))
	gauge(c.cleaned, float64(cleaned))
	gauge(c.fullMaps, float64(fullMaps))
	gauge(c.cleanSeconds, longest.Seconds())
	gauge(c.cleanRead, float64(before))
	gauge(c.cleanKept, float64(after))
	if !last.IsZero() {
		gauge(c.cleanedAge, time.Since(last).Seconds())
	}
}

// collectFuture exports the number of batches with timestamps in the future, which come from clients whose clocks are ahead.
func (c storageMetrics) collectFuture(ch chan<- prometheus.Metric) {
	taken, refused := map[string]int64{}, map[string]int64{}
	for _, l := range c.server.node.Logs.Logs() {
		t, r := l.FutureBatches()
		if t > 0 {
			taken[l.Partition().Topic] += t
		}
		if r > 0 {
			refused[l.Partition().Topic] += r
		}
	}
	for desc, counts := range map[*prometheus.Desc]map[string]int64{c.future: taken, c.futureRefused: refused} {
		for topic, n := range counts {
			ch <- constMetric(desc, prometheus.CounterValue, float64(n), topic)
		}
	}
}

// collectStrays exports the size of stray directories. It skips a log directory that cannot be searched, which has its own finding.
func (c storageMetrics) collectStrays(ch chan<- prometheus.Metric) {
	all, _ := c.server.node.Strays()
	bytes := map[string]int64{}
	for _, d := range all {
		bytes[d.Kind] += d.Bytes
	}
	for _, kind := range stray.Kinds {
		ch <- constMetric(c.stray, prometheus.GaugeValue, float64(bytes[kind]), kind)
	}
}
