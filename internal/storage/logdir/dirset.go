package logdir

import (
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/segments"
)

// A dirSet is the node's directories without the logs in them: their locks, their identity, and the state of their disks.
// Its list of directories does not change after OpenManager.
type dirSet struct {
	o       ManagerOptions
	owner   atomic.Pointer[Owner] // one without callbacks until LoadLogs
	log     *slog.Logger
	watched *vfs.Watched // behind o.FS

	dirs          []*dataDir // those of o.Dirs and, last, a metadata directory that is not among them
	metadataDir   *dataDir
	meta          Meta
	previousEpoch int64
	known         knownDirs
	preferFree    atomic.Bool // see PreferFreeSpace
}

func newDirSet(o ManagerOptions) *dirSet {
	watched := vfs.Watch(vfs.Cached(o.FS), append(slices.Clone(o.Dirs), o.MetadataDir)...)
	o.FS = segments.CachedFS(watched)
	ds := &dirSet{o: o, log: o.Log, watched: watched}
	ds.owner.Store(Owner{}.withDefaults())
	ds.o.Events = func(e storage.Event) {
		ds.owner.Load().Events(e)
		o.Events(e)
	}
	return ds
}

// openDirs locks and reads the directories. onFailure is called whenever one goes offline.
func (ds *dirSet) openDirs(onFailure func()) error {
	paths := slices.Clone(ds.o.Dirs)
	if !slices.Contains(paths, ds.o.MetadataDir) {
		paths = append(paths, ds.o.MetadataDir)
	}
	for i, p := range paths {
		if slices.Contains(paths[:i], p) {
			return dirErrorf(p, "is listed twice in log.dirs")
		}
		d, err := openDir(ds.o.FS, ds.log, p, ds.o.Locks)
		if err != nil {
			return err
		}
		d.onFailure = onFailure
		if ds.watched != nil { // Check makes no call that needs watching
			d.calls = ds.watched.Disk(p)
		}
		d.recoverySlots = make(chan struct{}, max(1, ds.o.RecoveryThreads))
		if i >= len(ds.o.Dirs) {
			d.metadataOnly = true
			d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool {
				return f.tp.Topic != logfile.MetadataTopic
			})
			d.found.deleted = nil
		}
		ds.dirs = append(ds.dirs, d)
		if p == ds.o.MetadataDir {
			ds.metadataDir = d
		}
	}
	return nil
}

// checkDirs finds the conditions that must stop a start, before anything is changed.
func (ds *dirSet) checkDirs() (err error) {
	if err := ds.metadataDir.offline(); err != nil {
		return dirErrorf(ds.metadataDir.path, "the metadata directory cannot be used: %w", err)
	}
	if ds.fewestPartitions(nil) == nil {
		return dirErrorf(ds.dirs[0].path, "no directory of log.dirs can be used: %w", ds.dirs[0].offline())
	}
	if ds.meta, err = checkMetas(ds.dirs, ds.o.NodeID, ds.o.ClusterID); err != nil {
		return err
	}
	holders := make(map[TopicPartition]*dataDir)
	for _, d := range ds.dirs {
		for _, f := range d.found.live {
			if f.tp.Topic == logfile.MetadataTopic {
				if d != ds.metadataDir || f.tp != logfile.MetadataPartition {
					return dirErrorf(d.path, "found %s, which belongs only in the metadata directory %s: "+
						"set metadata.log.dir to where the metadata log is, or move the other away",
						f.name, ds.metadataDir.path)
				}
				continue
			}
			if other := holders[f.tp]; other != nil {
				return dirErrorf(d.path, "found %s, and in %s too: move one of them away", f.name, other.path)
			}
			holders[f.tp] = d
		}
		d.found.live = slices.DeleteFunc(d.found.live, func(f foundDir) bool { return f.tp == logfile.MetadataPartition })
	}
	check := storage.MetadataCheck{
		FS: ds.o.FS, Dir: path.Join(ds.metadataDir.path, logfile.MetadataPartition.String()),
		Clean: ds.metadataDir.clean, Required: ds.o.MetadataRequired, SomePartition: ds.firstPartition(),
		RemotePartitions: ds.o.RemotePartitions, Copy: ds.o.MetadataIsCopy,
	}
	if err := check.Run(); err != nil {
		if ds.metadataDir.leftByZooKeeper() {
			return dirErrorf(ds.metadataDir.path, "meta.properties has version=0 and there is no metadata log, "+
				"so this broker used ZooKeeper: migrate to KRaft with Kafka 3.9 first")
		}
		return &DirError{check.Dir, err}
	}
	return nil
}

// markDirsInUse removes the clean shutdown files, and returns the data directories that are still online afterwards.
func (ds *dirSet) markDirsInUse() ([]*dataDir, error) {
	ds.previousEpoch = -1
	first := true
	var usable []*dataDir
	for _, d := range ds.dirs {
		if d.offline() != nil {
			continue
		}
		d.releaseReserveAtStart(ds.o.Disk)
		err := d.markInUse()
		if err == nil && d.meta.DirectoryID == (kmeta.UUID{}) {
			meta := Meta{ClusterID: ds.meta.ClusterID, NodeID: ds.meta.NodeID, DirectoryID: kmeta.RandomUUID()}
			if err = writeMeta(ds.o.FS, d.path, meta); err == nil {
				d.setMeta(meta)
			}
		}
		if err != nil {
			if d == ds.metadataDir {
				return nil, dirErrorf(d.path, "the metadata directory cannot be used: %w", err)
			}
			d.fail(err)
			continue
		}
		if d.metadataOnly {
			continue
		}
		if first {
			ds.previousEpoch, first = d.brokerEpoch, false
		} else if d.brokerEpoch != ds.previousEpoch {
			ds.previousEpoch = -1
		}
		usable = append(usable, d)
	}
	ds.meta.DirectoryID = ds.metadataDir.meta.DirectoryID
	return usable, nil
}

// Meta is what meta.properties says; its DirectoryID is the metadata directory's.
func (ds *dirSet) Meta() Meta { return ds.meta }

// PreviousBrokerEpoch is the broker epoch in the clean shutdown files, or -1 if the last shutdown was unclean.
func (ds *dirSet) PreviousBrokerEpoch() int64 { return ds.previousEpoch }

// HasPartitions reports whether the directories held any partition at the start. Call it before LoadLogs.
func (ds *dirSet) HasPartitions() bool { return ds.firstPartition() != "" }

// firstPartition returns the directory of any partition other than the metadata log, or "".
func (ds *dirSet) firstPartition() string {
	for _, d := range ds.dirs {
		for _, f := range d.found.live {
			if f.tp.Topic != logfile.MetadataTopic {
				return path.Join(d.path, f.name)
			}
		}
	}
	return ""
}

// event passes an event without an offset to ManagerOptions.Events. tp is zero for an event of a directory.
func (ds *dirSet) event(tp TopicPartition, kind storage.EventKind, format string, args ...any) {
	ds.o.Events(storage.Event{Partition: tp, Kind: kind, Offset: -1, Cause: fmt.Sprintf(format, args...)})
}

func (ds *dirSet) unlock() error {
	var errs []error
	for _, d := range ds.dirs {
		ds.abandonJournal(d)
		errs = append(errs, d.unlock())
	}
	return errors.Join(errs...)
}
