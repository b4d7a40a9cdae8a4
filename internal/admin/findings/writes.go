package findings

import (
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// refusalAgeMax is how long a refused write stays a finding if no other write follows. Only a write can show that the cause is gone.
const refusalAgeMax = time.Minute

// Writes is what the leader of a partition knows about whether the partition takes writes.
type Writes struct {
	Partition storage.TopicPartition
	Broker    int32
	Offline   error        // why its log is not in use, or nil
	Refused   *vfs.Refusal // of its last write, or nil
	LogDir    string       // the log directory that has it; empty without a log
	Dirs      []logdir.DirInfo
}

// Check reports a partition that takes no writes. One without other replicas keeps its leader then, so the metadata does not show it.
func (w Writes) Check(now time.Time) []Finding {
	if (w.Offline == nil && w.Refused == nil) || w.explainedByDirectory() {
		return nil
	}
	f := Finding{
		Problem: true, Kind: DiskUnavailable, Subject: "log", StopsWrites: true,
		Topic: w.Partition.Topic, Partition: &w.Partition.Partition, Node: &w.Broker,
		Fix: "check the partition's files and their permissions, and the quotas and limits of the broker's user",
	}
	switch {
	case w.Offline != nil:
		f.Text = fmt.Sprintf("%s takes no writes on broker %d: %v", w.Partition, w.Broker, w.Offline)
		if slices.ContainsFunc(w.Dirs, func(d logdir.DirInfo) bool { return d.Err != nil && w.mayBeIn(d) }) {
			f.Fix = "bring its log directory back online"
		}
	case now.Sub(w.Refused.At) < refusalAgeMax:
		ago := units.FormatAge(now.Sub(w.Refused.At).Milliseconds())
		f.Text = fmt.Sprintf("%s refused its last write on broker %d, %s ago: %v", w.Partition, w.Broker, ago, w.Refused.Err)
	default:
		return nil
	}
	return []Finding{f}
}

func (w Writes) mayBeIn(d logdir.DirInfo) bool {
	return w.LogDir == "" || path.Clean(d.Path) == w.LogDir
}

// explainedByDirectory reports whether Disk.Check or FailedLog says that writes stop, or did so until the directory was repaired.
func (w Writes) explainedByDirectory() bool {
	for _, d := range w.Dirs {
		refusedByDirectory := w.Offline == nil && (d.Disk.Full || w.Refused.At.Before(d.Disk.RefusedUntil))
		failedAlone := d.Err == nil && d.Failed[w.Partition] != nil
		if failedAlone || (w.mayBeIn(d) && refusedByDirectory) {
			return true
		}
	}
	return false
}

// commitPatience is the time within which the controller takes a single sick broker out of the ISRs.
const commitPatience = 5 * time.Second

// NoCommit reports a partition whose records have waited for some followers for that long. It names no node, because either side may be
// the cause.
func NoCommit(leader int32, tp storage.TopicPartition, waited time.Duration, followers []int32) []Finding {
	if waited < commitPatience {
		return nil
	}
	text := fmt.Sprintf("%s has committed no record for %s: its leader, broker %d, waits for %s",
		tp, units.FormatAge(waited.Milliseconds()), leader, units.Nodes("broker", followers))
	f := New(true, NoCommits, text, "check the disks of these brokers, and the network between them")
	f.Subject, f.Topic, f.Partition, f.StopsWrites = "log", tp.Topic, &tp.Partition, true
	return []Finding{f}
}
