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

// A shelf is a directory as it is after the moves that are planned so far.
type shelf struct {
	path        string
	bytes, room int64
	weight      float64         // its share of the broker's space
	replicas    []DirectoryMove // the largest first
}

func (s *shelf) level() float64 { return float64(s.bytes) / s.weight }

// PlanDirectories fills a broker's directories in proportion to their space. l may be nil. keeps I4
func (l *Load) PlanDirectories(percent int64) (moves []DirectoryMove) {
	shelves := l.shelves(percent)
	if len(shelves) < 2 {
		return nil
	}
	var total int64
	for _, s := range shelves {
		total += s.bytes
	}
	within := max(float64(total)*tolerance, float64(bytesNegligible*len(shelves)))
next:
	for {
		slices.SortStableFunc(shelves, func(a, b *shelf) int { return cmp.Compare(a.level(), b.level()) })
		for _, from := range slices.Backward(shelves) {
			for _, to := range shelves {
				gap := from.level() - to.level()
				if gap <= within {
					break
				}
				// Moving even bytes would make the two level. A larger replica is taken only if it still gains much.
				even := int64(gap / (1/from.weight + 1/to.weight))
				i, _ := slices.BinarySearchFunc(from.replicas, min(even+even/2, to.room), func(m DirectoryMove, most int64) int { return cmp.Compare(most, m.Bytes) })
				if i == len(from.replicas) || from.replicas[i].Bytes <= even/1000 {
					continue
				}
				m := from.replicas[i]
				m.To, from.replicas = to.path, slices.Delete(from.replicas, i, i+1)
				from.bytes, to.bytes, to.room = from.bytes-m.Bytes, to.bytes+m.Bytes, to.room-m.Bytes
				moves = append(moves, m)
				continue next
			}
		}
		return moves
	}
}

func (l *Load) shelves(percent int64) (shelves []*shelf) {
	if l == nil || len(l.Directories) < 2 {
		return nil
	}
	// The space of a volume is what its logs hold, deleted ones too, and what is free. Directories on one volume share it.
	held, freeing, sharing, space := map[uint64]int64{}, map[uint64]int64{}, map[uint64]int64{}, 0.0
	for _, d := range l.Directories {
		if !d.Closed {
			held[d.Volume], sharing[d.Volume] = held[d.Volume]+d.bytes(), sharing[d.Volume]+1
			freeing[d.Volume] += d.Freeing
		}
	}
	for _, d := range l.Directories {
		if d.Closed || d.Total <= 0 {
			continue
		}
		s := &shelf{path: d.Path, bytes: d.bytes(), room: roomOf(held[d.Volume], d.Free, percent-marginPercent), weight: float64((held[d.Volume]+freeing[d.Volume]+d.Free)/sharing[d.Volume] + 1)}
		for topic, sizes := range d.Sizes {
			for n, size := range sizes {
				s.replicas = append(s.replicas, DirectoryMove{Broker: l.Broker, Topic: topic, Partition: n, Bytes: size})
			}
		}
		slices.SortFunc(s.replicas, func(a, b DirectoryMove) int {
			return cmp.Or(cmp.Compare(b.Bytes, a.Bytes), cmp.Compare(a.Topic, b.Topic), cmp.Compare(a.Partition, b.Partition))
		})
		shelves, space = append(shelves, s), space+s.weight
	}
	for _, s := range shelves {
		s.weight /= space
	}
	return shelves
}
