package balancer

import (
	"cmp"
	"math"
	"slices"
)

// A Load is what a broker says of its log directories.
type Load struct {
	Broker int32 `json:"broker"`
	// Offset is that of the metadata that the broker had applied.
	Offset      int64       `json:"offset"`
	Directories []Directory `json:"directories"` // without those that are offline
	Moving      bool        `json:"moving"`      // a replica is moving between them
	// Failed are the partitions, by topic, whose logs are offline. The broker makes no second log of those.
	Failed map[string][]int32 `json:"failed,omitempty"`
}

// A Directory is a log directory.
type Directory struct {
	Path string `json:"path"`
	// Volume is the same for directories that share their free space.
	Volume uint64 `json:"volume"`
	// Total and Free are those of its volume, or 0 if they are unknown.
	Total int64 `json:"total"`
	Free  int64 `json:"free"`
	// Freeing is what its deleted replicas take until their files are removed.
	Freeing int64 `json:"freeing"`
	// Closed means that it takes no replicas.
	Closed bool `json:"closed"`
	// Unwritable means that its disk is full, stalled or refuses writes.
	Unwritable bool `json:"unwritable,omitempty"`
	// Sizes are the bytes of its replicas, by topic and partition.
	Sizes map[string]map[int32]int64 `json:"sizes"`
}

// marginPercent is how far below balancer.disk.percent a rebalance stops filling a disk, so that it does not have to relieve it next.
const marginPercent = 5

// unlimited is the room of a disk of unknown size. Sums of it do not overflow.
const unlimited = math.MaxInt64 >> 16

func (d *Directory) bytes() (sum int64) {
	for _, sizes := range d.Sizes {
		for _, size := range sizes {
			sum += size
		}
	}
	return sum
}

// roomOf is what logs may grow by until they take that share of their space. Other files on the volume are not part of that space.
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

// room is how many bytes the directories that take replicas can take now. It is negative if they have too many.
func (l *Load) room(percent int64) int64 {
	if l.Free() < 0 {
		return unlimited
	}
	open := &Load{Directories: slices.DeleteFunc(slices.Clone(l.Directories), func(d Directory) bool { return d.Closed })}
	return roomOf(open.Bytes(), open.Free(), percent)
}

// excess is how many bytes the broker has beyond that share of its space. Replicas that have left do not count, or each plan
// would move more until their files are removed. keeps I4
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

// failed reports whether a partition is in Failed. l may be nil.
func (l *Load) failed(p *Partition) bool {
	return l != nil && slices.Contains(l.Failed[p.Topic.Name], p.Number)
}

// lacks reports whether the directory with a partition's replica has no space for that many more bytes. l may be nil.
func (l *Load) lacks(p *Partition, bytes int64) bool {
	return l.Free() >= 0 && slices.ContainsFunc(l.Directories, func(d Directory) bool {
		_, has := d.Sizes[p.Topic.Name][p.Number]
		return has && bytes > d.Free+d.Freeing
	})
}

// largestRoom is how many bytes the emptiest directory can take. The replicas of a batch go there.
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

// size is the size of the broker's replica of a partition. l may be nil.
func (l *Load) size(p *Partition) (size int64) {
	for _, d := range cmp.Or(l, &Load{}).Directories {
		size = max(size, d.Sizes[p.Topic.Name][p.Number])
	}
	return size
}

// Overfull reports whether one of the directories is beyond that share. l may be nil.
func (l *Load) Overfull(percent int64) bool {
	return l.Free() >= 0 && slices.ContainsFunc(l.Directories, func(d Directory) bool { return roomOf(d.bytes(), d.Free+d.Freeing, percent) < 0 })
}
