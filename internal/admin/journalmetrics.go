package admin

import (
	"github.com/prometheus/client_golang/prometheus"

	"github.com/quire-log/quire/internal/storage/journal"
)

type journalDescs struct{ fill, oldest, parked, fsyncs, inPlace, trials *prometheus.Desc }

func newJournalDescs() journalDescs {
	desc := func(name, help string) *prometheus.Desc { return prometheus.NewDesc(name, help, []string{"dir"}, nil) }
	return journalDescs{
		fill:    desc("quire_journal_fill_ratio", "Share of a log directory's journal that is in use. At 1, durable writes are slower."),
		oldest:  desc("quire_journal_oldest_entry_seconds", "Age of the oldest entry of a journal; 0 if it is empty. Normally below 70."),
		parked:  desc("quire_journal_parked_partitions", "Partitions that are offline, and whose last records the journal keeps for them."),
		fsyncs:  desc("quire_journal_fsync_seconds", "Histogram of the time to write and fsync one group or round of durable writes."),
		inPlace: desc("quire_journal_in_place", "1 while a saturated log directory fsyncs segments instead of its journal, otherwise 0."),
		trials:  desc("quire_journal_trials_total", "Times that a saturated log directory has tried to fsync segments instead."),
	}
}

func (d journalDescs) collect(ch chan<- prometheus.Metric, dirs map[string]journal.Stats) {
	for dir, s := range dirs {
		ch <- constMetric(d.fill, prometheus.GaugeValue, s.Fill, dir)
		ch <- constMetric(d.oldest, prometheus.GaugeValue, s.OldestEntry.Seconds(), dir)
		ch <- constMetric(d.parked, prometheus.GaugeValue, float64(s.ParkedLogs), dir)
		var inPlace float64
		if s.InPlace {
			inPlace = 1
		}
		ch <- constMetric(d.inPlace, prometheus.GaugeValue, inPlace, dir)
		ch <- constMetric(d.trials, prometheus.CounterValue, float64(s.Trials), dir)
		var count uint64
		buckets := map[float64]uint64{}
		for i, n := range s.Syncs.Counts {
			count += n
			if i < len(journal.SyncBuckets) {
				buckets[journal.SyncBuckets[i]] = count
			}
		}
		ch <- prometheus.MustNewConstHistogram(d.fsyncs, count, s.Syncs.Total.Seconds(), buckets, label(dir))
	}
}
