package logdir

import (
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"path"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
)

// knownDirsFile, in the metadata directory, is a JSON object that maps the id of each log directory this node has used to
// its last path. It exists only once there was a second directory. While a listed directory is not configured, a partition
// without a log may be there, and is not recreated.
const knownDirsFile = ".quire-log-dirs"

// A DirsMissingError refuses to recreate a partition that may be in a directory which log.dirs no longer lists.
type DirsMissingError struct {
	Partition TopicPartition
	Dirs      map[string]string // directory id to its last path, "" if unknown
}

func (e *DirsMissingError) Error() string {
	ids := slices.Sorted(maps.Keys(e.Dirs))
	names := make([]string, len(ids))
	for i, id := range ids {
		names[i] = cmp.Or(e.Dirs[id], "directory.id "+id)
	}
	return fmt.Sprintf("%s: its log may be in a directory that is missing from log.dirs (%s): "+
		"add the directory again, or set log.dirs.lost=%s to recreate its partitions empty",
		e.Partition, strings.Join(names, ", "), strings.Join(ids, ","))
}

// knownDirs is the content of knownDirsFile.
type knownDirs struct {
	mu           lock.Mutex // guards the fields below; taken before a directory's mu
	paths, saved map[string]string
	lost         []string // ids that the operator gave up
}

// KnownDirs maps the ids of the log directories that a node has used to their last paths. It is nil if there was only one.
func KnownDirs(fsys vfs.FS, metadataDir string) (dirs map[string]string, err error) {
	name := path.Join(metadataDir, knownDirsFile)
	b, err := vfs.ReadFile(fsys, name)
	if err == nil {
		err = json.Unmarshal(b, &dirs)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return nil, fmt.Errorf("%s: %w: check that log.dirs is complete, then remove the file", name, err)
	}
	return dirs, nil
}

// loadKnownDirs reads the file and adds the configured directories.
func (ds *dirSet) loadKnownDirs() (err error) {
	k := &ds.known
	if k.saved, err = KnownDirs(ds.o.FS, ds.metadataDir.path); err != nil {
		return err
	}
	k.paths, k.lost = map[string]string{}, slices.Clone(ds.o.LostDirs)
	maps.Copy(k.paths, k.saved)
	for id, dir := range ds.configuredDirs() {
		if _, known := k.saved[id]; known {
			continue
		}
		for old, was := range k.saved {
			if was == dir { // the operator formatted a replacement disk
				k.lost = append(k.lost, old)
			}
		}
	}
	return ds.saveKnownDirs()
}

// configuredDirs maps the ids of log.dirs, as far as they could be read, to their paths.
func (ds *dirSet) configuredDirs() map[string]string {
	dirs := map[string]string{}
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		if id := d.id(); id != (kmeta.UUID{}) {
			dirs[id.String()] = d.path
		}
	}
	return dirs
}

// saveKnownDirs writes the file if it has changed. known.mu is held, or the Manager is not shared yet.
func (ds *dirSet) saveKnownDirs() error {
	k := &ds.known
	for _, id := range k.lost {
		delete(k.paths, id)
	}
	maps.Copy(k.paths, ds.configuredDirs())
	neverHadOthers := k.saved == nil && len(k.paths) == 1 && len(ds.dirs) == 1
	if maps.Equal(k.paths, k.saved) || neverHadOthers {
		return nil
	}
	b, err := json.Marshal(k.paths)
	if err == nil {
		err = vfs.WriteFile(ds.o.FS, path.Join(ds.metadataDir.path, knownDirsFile), b)
	}
	if err == nil {
		k.saved = maps.Clone(k.paths)
	}
	return err
}

// missingDirs returns the known directories that are not configured.
func (ds *dirSet) missingDirs() map[string]string {
	ds.known.mu.Lock()
	defer ds.known.mu.Unlock()
	missing := maps.Clone(ds.known.paths)
	for id := range ds.configuredDirs() {
		delete(missing, id)
	}
	return missing
}

// CheckAssignments compares the directories with the metadata of the last run: the directory ids in the broker's
// registration, and each of its replicas with its assigned directory id. Call it before the broker registers again. If
// a replica has no log, these ids count as known directories. If all have one, directories that are no longer
// configured are forgotten.
func (ds *dirSet) CheckAssignments(registered []kmeta.UUID, replicas map[TopicPartition]kmeta.UUID) error {
	absent := maps.Clone(replicas)
	for _, d := range ds.dirs {
		for _, f := range d.found.live {
			delete(absent, f.tp)
		}
	}
	k := &ds.known
	k.mu.Lock()
	defer k.mu.Unlock()
	if len(absent) > 0 {
		for _, id := range slices.AppendSeq(slices.Clone(registered), maps.Values(absent)) {
			if _, known := k.paths[id.String()]; !known && !id.IsReserved() {
				k.paths[id.String()] = ""
			}
		}
	} else if len(replicas) > 0 {
		maps.DeleteFunc(k.paths, func(_, dir string) bool { return !slices.Contains(ds.o.Dirs, dir) })
	}
	return ds.saveKnownDirs()
}
