package balancer

import (
	"cmp"
	"slices"
)

// A DirectoryMove moves a replica to another log directory of its broker.
type DirectoryMove struct {
	Broker    int32  `json:"broker"`
	Topic     string `json:"topic"`
	Partition int32  `json:"partition"`
	Bytes     int64  `json:"bytes"`
	To        string `json:"to"`
}

// A plannedDirectory is the state of a log directory after the moves that are planned so far.
type plannedDirectory struct {
	path        string
	bytes, room int64
	weight      float64         // its share of the broker's space
	replicas    []DirectoryMove // the largest first
}

// fill is the directory's bytes divided by its share of the broker's space. Balanced directories have the same value.
func (s *plannedDirectory) fill() float64 { return float64(s.bytes) / s.weight }

// PlanDirectories returns the moves that fill a broker's log directories in proportion to their space. l may be nil. keeps I4
func (l *Load) PlanDirectories(percent int64) (moves []DirectoryMove) {
	dirs := l.plannedDirectories(percent)
	if len(dirs) < 2 {
		return nil
	}
	var total int64
	for _, s := range dirs {
		total += s.bytes
	}
	within := max(float64(total)*tolerance, float64(bytesNegligible*len(dirs)))
	for {
		m, ok := planDirectoryMove(dirs, within)
		if !ok {
			return moves
		}
		moves = append(moves, m)
	}
}

// planDirectoryMove plans one move from a fuller directory to an emptier one, and updates both. It finds none once the directories
// differ by at most within, or if no replica has a suitable size.
func planDirectoryMove(dirs []*plannedDirectory, within float64) (DirectoryMove, bool) {
	slices.SortStableFunc(dirs, func(a, b *plannedDirectory) int { return cmp.Compare(a.fill(), b.fill()) })
	largestFirst := func(m DirectoryMove, bytes int64) int { return cmp.Compare(bytes, m.Bytes) }
	for _, from := range slices.Backward(dirs) {
		for _, to := range dirs {
			gap := from.fill() - to.fill()
			if gap <= within {
				break
			}
			// Moving idealBytes would make the two directories equally full. A replica of up to 1.5 times that still gains much.
			idealBytes := int64(gap / (1/from.weight + 1/to.weight))
			i, _ := slices.BinarySearchFunc(from.replicas, min(idealBytes+idealBytes/2, to.room), largestFirst)
			if i == len(from.replicas) || from.replicas[i].Bytes <= idealBytes/1000 {
				continue
			}
			m := from.replicas[i]
			m.To = to.path
			from.replicas = slices.Delete(from.replicas, i, i+1)
			from.bytes -= m.Bytes
			to.bytes += m.Bytes
			to.room -= m.Bytes
			return m, true
		}
	}
	return DirectoryMove{}, false
}

// plannedDirectories returns the log directories that take replicas and whose size is known.
func (l *Load) plannedDirectories(percent int64) (dirs []*plannedDirectory) {
	if l == nil || len(l.Directories) < 2 {
		return nil
	}
	// The space of a volume is the size of its logs, including deleted ones, plus its free space. Directories on one volume share that
	// space.
	held, freeing, sharing := map[uint64]int64{}, map[uint64]int64{}, map[uint64]int64{}
	space := 0.0
	for _, d := range l.Directories {
		if !d.Closed {
			held[d.Volume] += d.bytes()
			sharing[d.Volume]++
			freeing[d.Volume] += d.Freeing
		}
	}
	for _, d := range l.Directories {
		if d.Closed || d.Total <= 0 {
			continue
		}
		s := &plannedDirectory{
			path: d.Path, bytes: d.bytes(), room: roomOf(held[d.Volume], d.Free, percent-marginPercent),
			weight: float64((held[d.Volume]+freeing[d.Volume]+d.Free)/sharing[d.Volume] + 1),
		}
		for topic, sizes := range d.Sizes {
			for n, size := range sizes {
				s.replicas = append(s.replicas, DirectoryMove{Broker: l.Broker, Topic: topic, Partition: n, Bytes: size})
			}
		}
		slices.SortFunc(s.replicas, func(a, b DirectoryMove) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		dirs = append(dirs, s)
		space += s.weight
	}
	for _, s := range dirs {
		s.weight /= space
	}
	return dirs
}
