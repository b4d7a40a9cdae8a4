package logdir

import (
	"cmp"
	"path"
	"slices"
)

// Cordon keeps new logs out of the directories at paths, and returns their ids.
func (m *Manager) Cordon(paths []string) (ids [][16]byte) {
	named := func(dir string) bool {
		return slices.ContainsFunc(paths, func(p string) bool { return path.Clean(p) == dir })
	}
	for _, d := range m.Dirs() {
		if d.Err == nil && named(d.Path) {
			ids = append(ids, d.ID)
		}
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.cordoned = slices.DeleteFunc(slices.Clone(m.dirs), func(d *dataDir) bool { return !named(d.path) })
	return ids
}

// preferredMax bounds the partitions for which Prefer remembers a directory. Beyond it, all earlier ones are forgotten.
const preferredMax = 100_000

// Prefer has the next log of a partition created in dir, one of log.dirs, unless that is offline or cordoned by then.
func (m *Manager) Prefer(tp TopicPartition, dir string) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.preferred == nil || len(m.preferred) >= preferredMax {
		m.preferred = map[TopicPartition]*dataDir{}
	}
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if d.path == path.Clean(dir) {
			m.preferred[tp] = d
		}
	}
}

// pickDir chooses the directory for a new log, and counts the log in its creating field. It returns nil if every
// directory outside avoid is offline.
func (m *Manager) pickDir(tp TopicPartition, avoid []*dataDir) *dataDir {
	free := m.freeSpace()
	m.mu.Lock()
	defer m.mu.Unlock()
	closed := slices.Concat(avoid, m.cordoned)
	// A replica that was assigned just before the last directory was cordoned still needs one.
	d := cmp.Or(m.fewestPartitions(slices.Concat(closed, fuller(free, closed))), m.fewestPartitions(closed), m.fewestPartitions(avoid))
	if named := m.preferred[tp]; named != nil && named.offline() == nil && !slices.Contains(closed, named) {
		d = named
	}
	delete(m.preferred, tp)
	if d != nil {
		d.creating = append(d.creating, tp)
	}
	return d
}

// fewestPartitions returns the online directory outside avoid with the fewest logs, or nil. mu is held, or the Manager
// is not shared yet.
func (ds *dirSet) fewestPartitions(avoid []*dataDir) *dataDir {
	usable := slices.DeleteFunc(slices.Clone(ds.dirs[:len(ds.o.Dirs)]), func(d *dataDir) bool {
		return d.offline() != nil || slices.Contains(avoid, d)
	})
	if len(usable) == 0 {
		return nil
	}
	return slices.MinFunc(usable, func(a, b *dataDir) int {
		return cmp.Compare(a.partitions+len(a.creating), b.partitions+len(b.creating))
	})
}

// PreferFreeSpace says whether new logs go only to the directories with about the most free space. That suits replicas
// which arrive with all their records. Otherwise only the number of logs counts, as in Kafka.
func (ds *dirSet) PreferFreeSpace(prefer bool) { ds.preferFree.Store(prefer) }

// freeSpace returns the usable bytes of the online directories, or nil if they do not matter.
func (ds *dirSet) freeSpace() map[*dataDir]int64 {
	if !ds.preferFree.Load() || len(ds.o.Dirs) < 2 {
		return nil
	}
	free := map[*dataDir]int64{}
	for _, d := range ds.dirs[:len(ds.o.Dirs)] {
		if d.offline() == nil {
			if usage, err := ds.o.FS.Usage(d.path); err == nil && usage.Known() { // Dirs logs the error
				free[d] = usage.Usable
			}
		}
	}
	return free
}

// fuller returns the directories that have clearly less free space than the best one that is not closed.
func fuller(free map[*dataDir]int64, closed []*dataDir) (dirs []*dataDir) {
	var most int64
	for d, bytes := range free {
		if !slices.Contains(closed, d) {
			most = max(most, bytes)
		}
	}
	for d, bytes := range free {
		if bytes < most-most/20 {
			dirs = append(dirs, d)
		}
	}
	return dirs
}
