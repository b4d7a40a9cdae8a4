package doctor

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/storage/logdir"
)

const (
	// A sync that takes longer holds up every request that waits for the disk.
	syncSlow = 50 * time.Millisecond
	// syncProbes are how many writes are synced to find the usual time.
	syncProbes = 15
	// syncsTimeMin is the least time that they get together, so that a short timeout calls no sound disk stalled.
	syncsTimeMin = 10 * time.Second
	// spaceFew is the least room on a disk that raises no warning.
	spaceFew = 1 << 30
)

// built is a time that has passed wherever this program runs.
var built = time.Date(2025, 1, 1, 0, 0, 0, 0, time.UTC)

// machine looks at what every node on this machine shares.
func (d *doctor) machine() {
	const limit = "this command may have %d files open at once (RLIMIT_NOFILE; a node's limit may differ): enough for %d connections and a cache of %d log files"
	budget := vfs.ProcessBudget()
	switch files, err := vfs.OpenFilesLimit(); {
	case err != nil:
		d.warn("files", "", "cannot read the open file limit: %v", err)
	case files < serverconfig.OpenFilesMin:
		d.problem("files", "ulimit -n 100000, or LimitNOFILE=100000 in the service's unit; allow about ten per busy partition", limit, files, budget.Connections, budget.Files)
	default:
		d.ok("files", limit, files, budget.Connections, budget.Files)
	}
	now := time.Now()
	kept, known := clockKept()
	switch {
	case now.Before(built):
		d.problem("clock", "set the clock and enable NTP", "the clock says %s: retention would use a wrong time", now.UTC().Format(time.RFC3339))
	case known && !kept:
		d.warn("clock", "run chrony or systemd-timesyncd: retention and timestamps depend on the clock", "%s, not synchronized by NTP", now.UTC().Format(time.RFC3339))
	case known:
		d.ok("clock", "%s, synchronized by NTP", now.UTC().Format(time.RFC3339))
	default:
		d.ok("clock", "%s", now.UTC().Format(time.RFC3339))
	}
}

// freeSpace compares a directory's free space with disk.watermark.bytes, which a node caps at 5% of the volume.
func (d *doctor) freeSpace(dir string, usable, total, watermark int64) {
	const advice = "free disk space, or lower retention.bytes or retention.ms"
	switch limit := min(watermark, total/20); {
	case usable < max(limit, 1):
		d.problem("directory", advice, "%s is full: %s free, and produce requests are refused below %s (disk.watermark.bytes)", dir, units.FormatSize(usable), units.FormatSize(limit))
	case usable < spaceFew:
		d.warn("directory", advice, "%s has %s left", dir, units.FormatSize(usable))
	}
}

// directories looks at the data directories, and reports whether a node uses them now.
func (d *doctor) directories(l config.Layers) (running bool) {
	var cluster, first string
	for _, dir := range serverconfig.LogDirs(l) {
		fsys := vfs.OS()
		existing := dir
		for {
			if _, err := os.Stat(existing); err == nil || existing == "/" || existing == "." {
				break
			}
			existing = filepath.Dir(existing)
		}
		info, err := os.Stat(existing)
		if err == nil && !info.IsDir() {
			err = &fs.PathError{Op: "open", Path: existing, Err: errors.New("not a directory")}
		}
		if err != nil {
			d.problem("directory", "log.dirs names the directories", "%s: %v", dir, err)
			continue
		}
		meta, formatted, err := logdir.Formatted(fsys, dir)
		switch {
		case err != nil:
			d.problem("directory", "restore meta.properties, or give the node another directory", "%s: %s", dir, command.TrimFileName(err, dir))
			continue
		case formatted && cluster != "" && meta.ClusterID != cluster:
			d.problem("directory", "use only directories of the same cluster in log.dirs", "%s belongs to cluster %s, %s to %s", dir, meta.ClusterID, first, cluster)
		case formatted && !l.Of("node.id").Null && fmt.Sprint(meta.NodeID) != l.Of("node.id").Text:
			d.problem("directory", fmt.Sprintf("set node.id=%d, or give the node another directory", meta.NodeID), "%s belongs to node %d, but node.id=%s", dir, meta.NodeID, l.Of("node.id").Text)
		case formatted:
			cluster, first = meta.ClusterID, dir
		case l.Joins() && serverconfig.IsNew(l):
			d.warn("directory", "if this node has run before, mount its volume or correct log.dirs", "%s is not formatted: the node asks the controllers to join their cluster", dir)
			continue
		case l.Clustered():
			d.problem("directory", "run quire kafka-storage format with the id that all nodes share", "%s is not formatted, and a node of a cluster does not format it", dir)
			continue
		}
		used := serverconfig.InUse(dir)
		running = running || used
		state := "new: it is formatted at the first start"
		if formatted {
			state = fmt.Sprintf("of node %d, cluster %s", meta.NodeID, meta.ClusterID)
		}
		if used {
			state += ", in use by a running node"
		}
		if usage, err := fsys.Usage(existing); err == nil && !usage.Known() {
			state += ", on a volume that reports no size, so disk.watermark.bytes and retention.disk.percent do not apply"
		} else if err == nil {
			state += fmt.Sprintf(", %s free of %s", units.FormatSize(usage.Usable), units.FormatSize(usage.Total))
			d.freeSpace(dir, usage.Usable, usage.Total, l.Of("disk.watermark.bytes").Int64())
		}
		d.ok("directory", "%s: %s", dir, state)
		if waiting, _ := serverconfig.JournalWaiting(dir); waiting { // a new directory cannot be read yet
			d.note("directory", "%s: a journal is waiting: %s", dir, serverconfig.JournalAdvice)
		}
		d.syncTime(existing, measureSyncs)
	}
	return running
}

// measureSyncs makes small writes durable in a file that it removes, and returns how long each took.
func measureSyncs(dir string) (took []time.Duration, err error) {
	f, err := os.CreateTemp(dir, ".quire-doctor-*")
	if err != nil {
		return nil, fmt.Errorf("%w to %s: %w", errCannotWrite, dir, err)
	}
	defer func() { err = errors.Join(err, f.Close(), os.Remove(f.Name())) }()
	block := make([]byte, 4096)
	for range syncProbes {
		began := time.Now()
		if _, err := f.Write(block); err != nil {
			return nil, err
		}
		if err := f.Sync(); err != nil {
			return nil, err
		}
		took = append(took, time.Since(began))
	}
	return took, nil
}

var errCannotWrite = errors.New("cannot write")

// syncTime reports how long the disk takes to make a small write durable. It gives up on a disk that hangs.
func (d *doctor) syncTime(dir string, measure func(dir string) ([]time.Duration, error)) {
	limit := max(d.timeout, syncsTimeMin)
	var took []time.Duration
	done := make(chan error, 1)
	go func() {
		var err error
		took, err = measure(dir)
		done <- err
	}()
	select {
	case <-time.After(limit):
		d.problem("disk", findings.CheckDevice,
			"%s is stalled or very slow: %d syncs of 4 KiB have not finished within %s", dir, syncProbes, limit)
	case err := <-done:
		switch {
		case errors.Is(err, errCannotWrite):
			d.problem("disk", "the node's user needs write permission and free space", "%v", err)
		case err != nil:
			d.problem("disk", "check the system log for disk errors", "%s: %v", dir, err)
		default:
			d.judgeSyncs(dir, took)
		}
	}
}

func (d *doctor) judgeSyncs(dir string, took []time.Duration) {
	slices.Sort(took)
	usual, worst := took[len(took)/2], took[len(took)-1]
	if usual > syncSlow {
		const advice = "use a faster disk, because each write waits for an fsync unless log.flush.interval.messages turns that off"
		d.warn("disk", advice, "%s: a sync of 4 KiB takes %s, at worst %s", dir, roundTime(usual), roundTime(worst))
		return
	}
	d.ok("disk", "%s: a sync of 4 KiB takes %s, at worst %s", dir, roundTime(usual), roundTime(worst))
}

// roundTime leaves three digits or so.
func roundTime(t time.Duration) time.Duration {
	switch {
	case t > time.Second:
		return t.Round(10 * time.Millisecond)
	case t > time.Millisecond:
		return t.Round(10 * time.Microsecond)
	}
	return t.Round(time.Microsecond)
}
