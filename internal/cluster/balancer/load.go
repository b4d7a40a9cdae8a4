package balancer

import (
	"cmp"
	"math"
	"slices"
)

// A Load is a broker's report on its log directories.
type Load struct {
	Broker int32 `json:"broker"`
	// Offset is the metadata offset that the broker had applied when it made the report.
	Offset      int64       `json:"offset"`
	Directories []Directory `json:"directories"` // offline directories are left out
	Moving      bool        `json:"moving"`      // a replica is moving between directories
	// Failed lists, by topic, the partitions whose logs are offline. The broker does not create a second log for such a partition.
	Failed map[string][]int32 `json:"failed,omitempty"`
}

// A Directory is a log directory.
type Directory struct {
	Path string `json:"path"`
	// Volume is the same for directories that share their free space.
	Volume uint64 `json:"volume"`
	// Total and Free are the size and the free space of the volume, or 0 if they are unknown.
	Total int64 `json:"total"`
	Free  int64 `json:"free"`
	// Freeing is the size of the deleted replicas whose files are not removed yet.
	Freeing int64 `json:"freeing"`
	// Closed means that the directory takes no new replicas.
	Closed bool `json:"closed"`
	// Unwritable means that the directory's disk is full, stalled or refuses writes.
	Unwritable bool `json:"unwritable,omitempty"`
	// Sizes are the bytes of the directory's replicas, by topic and partition.
	Sizes map[string]map[int32]int64 `json:"sizes"`
}

// marginPercent is how far below balancer.disk.percent a rebalance stops filling a disk, so that the next rebalance need not empty it
// again.
const marginPercent = 5

// unlimited is the free space that is assumed for a disk of unknown size. It is small enough that sums do not overflow.
const unlimited = math.MaxInt64 >> 16

func (d *Directory) bytes() (sum int64) {
	for _, sizes := range d.Sizes {
		for _, size := range sizes {
			sum += size
		}
	}
	return sum
}

// roomOf returns how many bytes the logs may grow until they use that percentage of their space, which is held plus free. Other files
// on the volume do not count.
func roomOf(held, free, percent int64) int64 { return (held+free)/100*percent - held }

// Bytes is the size of the broker's replicas. l may be nil.
func (l *Load) Bytes() (sum int64) {
	for _, d := range cmp.Or(l, &Load{}).Directories {
		sum += d.bytes()
	}
	return sum
}

// Free is the free space of the broker's volumes, or -1 if it is unknown. l may be nil.
func (l *Load) Free() (sum int64) {
	if l == nil {
		return -1
	}
	for i, d := range l.Directories {
		switch {
		case d.Total <= 0:
			return -1
		case !slices.ContainsFunc(l.Directories[:i], func(o Directory) bool { return o.Volume == d.Volume }):
			sum += d.Free
		}
	}
	return sum
}

// room returns how many more bytes fit into the directories that take replicas. It is negative if they are more than percent full.
func (l *Load) room(percent int64) int64 {
	if l.Free() < 0 {
		return unlimited
	}
	open := &Load{Directories: slices.DeleteFunc(slices.Clone(l.Directories), func(d Directory) bool { return d.Closed })}
	return roomOf(open.Bytes(), open.Free(), percent)
}

// excess returns how many bytes the broker holds beyond that percentage of its space. Deleted replicas count as free space. Otherwise
// each plan would move more replicas away until the files are removed. keeps I4
func (l *Load) excess(percent int64) int64 {
	free := l.Free()
	if free < 0 {
		return 0
	}
	for _, d := range l.Directories {
		free += d.Freeing
	}
	return -roomOf(l.Bytes(), free, percent)
}

// logOffline reports whether a partition is in Failed. l may be nil.
func (l *Load) logOffline(p *Partition) bool {
	return l != nil && slices.Contains(l.Failed[p.Topic.Name], p.Number)
}

// lacksSpace reports whether the directory with a partition's replica has no space for that many more bytes. l may be nil.
func (l *Load) lacksSpace(p *Partition, bytes int64) bool {
	return l.Free() >= 0 && slices.ContainsFunc(l.Directories, func(d Directory) bool {
		_, has := d.Sizes[p.Topic.Name][p.Number]
		return has && bytes > d.Free+d.Freeing
	})
}

// largestRoom returns how many bytes the emptiest directory can take. The broker puts new replicas into that directory.
func (l *Load) largestRoom(percent int64) (room int64) {
	if l.Free() < 0 {
		return unlimited
	}
	for _, d := range l.Directories {
		if !d.Closed {
			room = max(room, roomOf(d.bytes(), d.Free, percent))
		}
	}
	return room
}

// replicaSize is the size of the broker's replica of a partition. l may be nil.
func (l *Load) replicaSize(p *Partition) (size int64) {
	for _, d := range cmp.Or(l, &Load{}).Directories {
		size = max(size, d.Sizes[p.Topic.Name][p.Number])
	}
	return size
}

// Overfull reports whether a log directory is more than percent full. l may be nil.
func (l *Load) Overfull(percent int64) bool {
	overfull := func(d Directory) bool { return roomOf(d.bytes(), d.Free+d.Freeing, percent) < 0 }
	return l.Free() >= 0 && slices.ContainsFunc(l.Directories, overfull)
}
