package journal

import (
	"slices"
	"time"
)

// SyncBuckets are the upper bounds of Stats.Syncs, in seconds.
var SyncBuckets = [...]float64{0.00025, 0.0005, 0.001, 0.0025, 0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1, 2.5, 10}

// Stats describe a journal at one moment.
type Stats struct {
	// Fill is the share of its files that is in use, from 0 to 1. When all are full, logs fsync their own segments.
	Fill float64
	// OldestEntry is the age of the oldest entry that a start would read, without those that are parked. It is 0 if there is none.
	OldestEntry time.Duration
	// ParkedLogs is the number of logs that are not open, and whose entries wait for them in parked files.
	ParkedLogs int
	Syncs      SyncStats
	// InPlace means that the logs fsync their segments in rounds now. Trials counts how often the journal has begun to try that.
	InPlace bool
	Trials  uint64
}

// SyncStats are a histogram of the time that it took to write and fsync a group or a round.
type SyncStats struct {
	Counts [len(SyncBuckets) + 1]uint64 // for each bucket alone; the last has no bound
	Total  time.Duration
}

func (s *SyncStats) add(took time.Duration) {
	bucket, _ := slices.BinarySearch(SyncBuckets[:], took.Seconds())
	s.Counts[bucket]++
	s.Total += took
}

// Stats waits for no I/O.
func (j *Journal) Stats() Stats {
	j.mu.Lock()
	defer j.mu.Unlock()
	stats, files := Stats{Syncs: j.syncs}, float64(len(j.sealed))
	stats.Trials = j.chooser.trials
	stats.InPlace = j.chooser.way.hasRounds() && time.Since(j.chooser.lastCommit) <= sampleTimeMax // see chooser.observe
	if j.current != nil {
		files += float64(j.current.used) / float64(j.o.FileBytes)
	}
	stats.Fill = min(files/filesMax, 1)
	for f := range j.filesInUse {
		stats.OldestEntry = max(stats.OldestEntry, time.Since(f.began))
	}
	for _, s := range j.streams {
		if len(s.parked) > 0 {
			stats.ParkedLogs++
		}
	}
	return stats
}
