package doctor

import (
	"cmp"
	"errors"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// droppedDirectories looks for data that the node had, and that the configured directories lack.
func (d *doctor) droppedDirectories(l config.Layers) {
	dirs := serverconfig.LogDirs(l)
	if len(dirs) == 0 {
		return
	}
	metadataDir := cmp.Or(l.Of("metadata.log.dir").Text, dirs[0])
	if _, err := os.Stat(filepath.Join(metadataDir, storage.MetadataPartition.String())); errors.Is(err, fs.ErrNotExist) && slices.ContainsFunc(dirs, holdsPartitions) {
		report := d.problem
		if l.Clustered() { // it may fetch the log from other controllers
			report = d.warn
		}
		report("directory", "list the directory with "+storage.MetadataPartition.String()+" first in log.dirs, or set metadata.log.dir to it", "the node has partitions, but %s has no metadata log", metadataDir)
	}
	known, err := logdir.KnownDirs(vfs.OS(), metadataDir)
	if err != nil {
		d.problem("directory", "", "%v", err)
		return
	}
	for _, dir := range dirs {
		if meta, formatted, err := logdir.Formatted(vfs.OS(), dir); err == nil && formatted { // directories reports the error
			delete(known, meta.DirectoryID.String())
		}
	}
	for _, id := range slices.Sorted(maps.Keys(known)) {
		dir := known[id]
		_, formatted, err := logdir.Formatted(vfs.OS(), dir)
		drained := dir != "" && err == nil && formatted && !holdsPartitions(dir)
		replaced := slices.ContainsFunc(dirs, func(other string) bool { return samePath(dir, other) })
		if !drained && !replaced && !slices.Contains(l.Of("log.dirs.lost").Items(), id) {
			d.problem("directory", "add it to log.dirs again, or set log.dirs.lost="+id+" to recreate its partitions empty",
				"%s is missing from log.dirs: its partitions go offline", cmp.Or(dir, "directory.id "+id))
		}
	}
}

// segmentFiles looks for segments that are missing, short or behind a broken link.
func (d *doctor) segmentFiles(l config.Layers) {
	const advice = "put the file back while the node is stopped, or start the node: it copies the records from another replica, " +
		"and reports those that none has as lost"
	for _, dir := range serverconfig.LogDirs(l) {
		faults, _ := logdir.SegmentFaults(vfs.OS(), dir) // directories reports a directory that cannot be read
		if len(faults) > 1 {
			d.problem("directory", advice, "%s; quire verify lists %d more", faults[0], len(faults)-1)
		} else if len(faults) == 1 {
			d.problem("directory", advice, "%s", faults[0])
		}
	}
}

func samePath(a, b string) bool {
	a, errA := filepath.Abs(a)
	b, errB := filepath.Abs(b)
	return errA == nil && errB == nil && a == b
}

// holdsPartitions reports whether a partition can be seen in a log directory.
func holdsPartitions(dir string) bool {
	entries, err := vfs.OS().ReadDir(dir)
	return err == nil && slices.ContainsFunc(entries, func(e fs.DirEntry) bool {
		partition, deleted := logdir.PartitionDirectory(e.Name())
		return e.IsDir() && partition && !deleted
	})
}
