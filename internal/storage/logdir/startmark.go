package logdir

import (
	"path"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// A log start offset inside a segment is stored in a checkpoint of the log directory, which stays behind when an operator moves a
// partition's directory to another disk. The deleted records would then return. So a node with several directories also notes that
// offset in the partition's directory when it stops, in the name of an empty file.
//
// Quire and Kafka remove a file that ends in .cleaned when they open the log, so a mark is never outdated. With the highest offset
// in its name, they remove no .swap file for it.
const startMarkPrefix = "09223372036854775807.start-"

// markLogStarts marks logs that were just closed. A failure loses nothing unless the directory is then moved.
func (ds *dirSet) markLogStarts(closed []*managedLog) {
	if len(ds.o.Dirs) < 2 {
		return
	}
	for _, h := range closed {
		start, stored := logStart(h)
		if !stored || h.dir.offline() != nil {
			continue
		}
		name := path.Join(h.log.Dir(), startMarkPrefix+strconv.FormatInt(int64(start), 10)+logfile.CleanedSuffix)
		if _, err := logfile.Touch(ds.o.FS, name); err != nil {
			ds.log.Warn("cannot note the log start offset in a partition's directory: if you move it by hand, deleted records return",
				"file", name, "error", err)
		}
	}
}

// adoptLogStarts stores the marked log start offsets of the partitions that are new to their log directory, before opening their
// logs removes the marks.
func (ds *dirSet) adoptLogStarts() {
	for _, d := range ds.dirs {
		if d.offline() != nil || d.metadataOnly {
			continue
		}
		starts, adopted := &d.checkpoints[logStarts], false
		for _, f := range d.found.live {
			if _, known := d.checkpoints[recoveryPoints].entries[f.tp]; known {
				continue
			}
			if start := ds.markedLogStart(path.Join(d.path, f.name)); start > starts.entries[f.tp] {
				ds.log.Info("a partition was moved here, and keeps its log start offset", "partition", f.tp.String(), "offset", start)
				starts.entries[f.tp], starts.changed, adopted = start, true, true
			}
		}
		if !adopted {
			continue
		}
		if err := d.write(logStarts, func(none []*managedLog) []*managedLog { return none }); err != nil {
			ds.log.Error("checkpoint write failed", "directory", d.path, "error", err)
		}
	}
}

// markedLogStart returns 0 without a mark. A directory that cannot be read fails when its log is opened.
func (ds *dirSet) markedLogStart(dir string) (start Offset) {
	entries, _ := ds.o.FS.ReadDir(dir)
	for _, e := range entries {
		digits, isMark := strings.CutPrefix(strings.TrimSuffix(e.Name(), logfile.CleanedSuffix), startMarkPrefix)
		if offset, err := strconv.ParseInt(digits, 10, 64); isMark && err == nil {
			start = max(start, Offset(offset))
		}
	}
	return start
}
