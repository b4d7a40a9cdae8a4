package logdir

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// CheckTextFile validates an epoch or offset checkpoint or a partition.metadata, as its name says. known is false for
// any other file. An error names the file and the fault.
func CheckTextFile(fsys vfs.FS, name string) (known bool, err error) {
	switch path.Base(name) {
	case logfile.LeaderEpochs:
		_, err = checkpoint.ReadEpochs(fsys, name)
	case checkpoint.LogStartFile, checkpoint.RecoveryPointFile, checkpoint.HighWatermarkFile, checkpoint.CleanerFile:
		_, err = checkpoint.ReadOffsets(fsys, name)
	case logfile.PartitionMetadata:
		_, err = storage.ReadPartitionMetadata(fsys, name)
	default:
		return false, nil
	}
	return true, err
}

// SegmentFaults returns what a start would find wrong with the segment files of a log directory: those that are missing, have
// another size than they had, or cannot be reached. It reads no segment, and a node may be running.
func SegmentFaults(fsys vfs.FS, logDir string) (faults []string, _ error) {
	entries, err := fsys.ReadDir(logDir)
	for _, e := range entries {
		if _, kind, ok := logfile.ParseDirName(e.Name()); !ok || kind != logfile.DirLive || e.Type().IsRegular() {
			continue
		}
		dir := logfile.NewDir(fsys, path.Join(logDir, e.Name()))
		if _, err := e.Info(); err != nil && !errors.Is(err, fs.ErrNotExist) {
			faults = append(faults, fmt.Sprintf("%s: %v", logDir, err))
		} else if found := faultsIn(dir); len(found) > 0 {
			again := faultsIn(dir) // a running node may have been changing the files
			faults = append(faults, slices.DeleteFunc(found, func(fault string) bool { return !slices.Contains(again, fault) })...)
		}
	}
	return faults, err
}

func faultsIn(dir *logfile.Dir) (faults []string) {
	inventory, err := logfile.TakeInventory(dir)
	if err != nil && !errors.Is(err, fs.ErrNotExist) { // the partition was just deleted
		return []string{fmt.Sprintf("%s: %v", dir.Name(), err)}
	}
	for _, f := range inventory.Faults() {
		faults = append(faults, fmt.Sprintf("%s: %v", dir.Path(f.Name), f.Err))
	}
	return faults
}

// PartitionDirectory reports whether name is that of a partition's directory, and whether it is marked for deletion.
func PartitionDirectory(name string) (partition, deleted bool) {
	_, kind, ok := logfile.ParseDirName(name)
	return ok, kind == logfile.DirDeleted
}

// CheckpointedLogStart returns the log start offset that is stored for the partition in dir, or 0 if there is none.
func CheckpointedLogStart(fsys vfs.FS, dir string) (Offset, error) {
	return checkpointed(fsys, dir, checkpoint.LogStartFile)
}

func checkpointed(fsys vfs.FS, dir, file string) (Offset, error) {
	tp, _, _ := logfile.ParseDirName(path.Base(dir))
	offsets, err := checkpoint.ReadOffsets(fsys, path.Join(dir, "..", file))
	if errors.Is(err, fs.ErrNotExist) {
		return 0, nil
	}
	return offsets[tp], err
}

// DurableOffset returns the offset below which the files of the partition in dir are complete: the recovery point,
// or the highest offset if the node stopped cleanly.
func DurableOffset(fsys vfs.FS, dir string) (Offset, error) {
	if _, clean, err := readCleanMark(fsys, path.Join(dir, "..")); clean || err != nil {
		return math.MaxInt64, err
	}
	return checkpointed(fsys, dir, checkpoint.RecoveryPointFile)
}

// ForgetRecoveryPoint removes a partition from the checkpoint of a stopped node's log directory, before another log takes its name.
func ForgetRecoveryPoint(fsys vfs.FS, logDir string, tp TopicPartition) error {
	name := path.Join(logDir, checkpoint.RecoveryPointFile)
	offsets, err := checkpoint.ReadOffsets(fsys, name)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	delete(offsets, tp)
	return vfs.WriteFile(fsys, name, checkpoint.AppendOffsets(nil, offsets))
}

// A StoredPartition is a partition's directory.
type StoredPartition struct {
	TopicPartition
	TopicID kmeta.UUID
	Path    string
}

// Check makes the checks of OpenManager without locking or changing anything, so a node may be running. A negative
// o.NodeID accepts the stored one. It also returns the partitions that LoadLogs would ask about.
func Check(o ManagerOptions) (Meta, []StoredPartition, error) {
	ds := &dirSet{o: o, log: o.Log}
	ds.o.FS = unlocked{o.FS}
	if err := ds.openDirs(func() {}); err != nil {
		return Meta{}, nil, err
	}
	if o.NodeID < 0 {
		ds.o.NodeID = ds.metadataDir.meta.NodeID
	}
	if err := ds.checkDirs(); err != nil {
		return Meta{}, nil, err
	}
	var stored []StoredPartition
	for _, d := range ds.dirs {
		for _, f := range d.found.live {
			dir := path.Join(d.path, f.name)
			if id, err := ds.topicIDIn(d, dir); err == nil { // otherwise a start takes only this partition offline
				stored = append(stored, StoredPartition{f.tp, id, dir})
			}
		}
	}
	return ds.meta, stored, nil
}

// unlocked is a file system on which taking a lock does nothing.
type unlocked struct{ vfs.FS }

func (unlocked) Lock(string) (io.Closer, error) { return io.NopCloser(nil), nil }
