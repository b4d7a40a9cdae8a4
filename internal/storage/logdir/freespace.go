package logdir

import "slices"

// PreferFreeSpace says whether new logs go only to the directories with about the most free space. That suits replicas
// which arrive with all their records. Otherwise only the number of logs counts, as in Kafka.
func (m *Manager) PreferFreeSpace(prefer bool) { m.preferFree.Store(prefer) }

// freeSpace returns the usable bytes of the online directories, or nil if they do not matter.
func (m *Manager) freeSpace() map[*dataDir]int64 {
	if !m.preferFree.Load() || len(m.o.Dirs) < 2 {
		return nil
	}
	free := map[*dataDir]int64{}
	for _, d := range m.dirs[:len(m.o.Dirs)] {
		if d.offline() == nil {
			if usage, err := m.o.FS.Usage(d.path); err == nil && usage.Known() { // Dirs logs the error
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
