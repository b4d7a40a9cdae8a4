package findings

import (
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// fillingWithin is how soon a disk must be full for a finding.
const fillingWithin = 6 * time.Hour

// CheckDevice is the advice for a disk that is slow or stalled.
const CheckDevice = "check the device with dmesg and iostat -x: it may be failing, at the limit of its rate, or frozen by a snapshot"

// A Disk is a log directory, or the metadata directory.
type Disk struct {
	logdir.DiskState
	Broker  int32
	Offline error
	// Data means that the directory is in a broker's log.dirs. Metadata means that it has the metadata log.
	Data, Metadata bool
	Fastest        []logdir.TopicGrowth
	// Standby means that the cluster has a mirror's copies, which refuse a trim and get their retention from the mirror.
	Standby bool
}

// Check reports a disk that is offline, takes no writes, is slow or is filling.
func (d Disk) Check() []Finding {
	role := "broker"
	if !d.Data {
		role = "node"
	}
	f := Finding{
		Problem: true, Kind: DiskUnavailable, Subject: "directory", Node: &d.Broker, Directory: d.Path,
		StopsWrites:   d.Data && d.Offline == nil && !d.TakesWrites(),
		StopsMetadata: d.Metadata && d.Stalled(),
		Text:          fmt.Sprintf("%s on %s %d ", d.Path, role, d.Broker),
		Fix:           "enlarge the volume, delete a topic, trim whole segments, or lower a topic's retention or end its hold",
	}
	if d.Standby {
		f.Fix += "; for a mirrored topic, lower its retention at the source, or restart quire mirror run with a shorter --retention"
	}
	switch {
	case d.Offline != nil:
		f.Text += "is offline: " + d.Offline.Error()
		f.Fix = "check that the right volume is mounted and writable, or else repair or replace the disk"
	case d.Stalled():
		f.Text += "is stalled: a write or an fsync has not returned for " + units.FormatAge(d.Waiting.Milliseconds())
		f.Fix = CheckDevice
	case d.Full && !d.Data:
		f.Text += "is nearly full, and the metadata log needs space"
		f.Fix = "free disk space"
	case d.Full:
		f.Text += "is full, so its replicas take no records"
	case d.Refused != nil:
		f.Text += "refuses writes: " + d.Refused.Err.Error()
		f.Fix = "check the volume's space with df, its inodes with df -i, and the quotas and limits of the broker's user"
	case d.Speed == vfs.Slow:
		f.Problem = false
		f.Kind = DiskSlow
		f.Fix = CheckDevice
		f.Text += "is slow: for " + units.FormatAge(d.SlowFor.Milliseconds()) + ", no fsync of one byte has finished within a second"
	case d.Filling && d.FullIn < fillingWithin:
		f.Problem = false
		f.Kind = DiskFilling
		f.Text += "will be full in " + units.FormatAge(d.FullIn.Milliseconds()) + " at the current rate"
		switch {
		case d.Foreign:
			f.Text += "; most of the growth is not Quire's"
			f.Fix = "find what else writes to this volume, or give the log directory a volume of its own"
		case len(d.Fastest) > 0:
			f.Text += "; the fastest-growing topic is " + d.Fastest[0].Topic
		default:
			f.Fix = "find what fills the volume, and free disk space"
		}
	default:
		return nil
	}
	return []Finding{f}
}

// FailedLog reports a log that cannot be opened. A partition without other replicas keeps its leader then,
// so no other finding would show the failure.
func FailedLog(tp storage.TopicPartition, broker int32, cause error) Finding {
	f := Finding{Problem: true, Kind: Corruption, Subject: "log", Topic: tp.Topic, Partition: &tp.Partition, Node: &broker,
		Text: fmt.Sprintf("%s is offline on broker %d, because its log cannot be opened: %v", tp, broker, cause),
		Fix:  "stop the broker, run `quire verify` on its log directory, and repair or restore the file"}
	if vfs.Exhausted(cause) {
		f.Kind = DiskUnavailable
		f.Fix = "free disk space, or raise the limit on open files"
	}
	return f
}
