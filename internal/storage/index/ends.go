package index

import (
	"errors"
	"os"
	"sort"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// Ends are the last entries of a closed segment's indexes. Nothing has checked them.
type Ends struct {
	Time    TimeEntry
	TimePos int64 // where the search for the batch of Time begins
	LastPos int64 // of the last batch in the offset index
}

// ReadEnds reads a few entries instead of both indexes. If logfile.NeedsRebuild holds for the error, use Load.
func ReadEnds(dir *logfile.Dir, base Offset) (ends Ends, _ error) {
	x := newSet(dir, base, 0)
	lastTime, _, err := x.times.searchFile(func(entry) bool { return false })
	if err != nil {
		return ends, err
	}
	last, floor, err := x.offsets.searchFile(func(e entry) bool { return e.key > lastTime.value })
	return Ends{x.timeEntry(lastTime), floor.value, last.value}, err
}

// searchFile returns the last entry on disk, and the last one that is not beyond. Each is zero if there is none.
func (x *indexFile) searchFile(beyond func(entry) bool) (last, floor entry, err error) {
	f, err := x.dir.FS.OpenFile(x.dir.Path(x.name), os.O_RDONLY, 0)
	if err != nil {
		return last, floor, err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	size, err := f.Size()
	if size%int64(x.entrySize) != 0 {
		return last, floor, logfile.Malformed("%d bytes are not a whole number of entries", size)
	}
	buf := make([]byte, x.entrySize)
	at := func(i int) entry {
		if i < 0 || err != nil {
			return entry{}
		}
		err = logfile.ReadFull(f, buf, int64(i*x.entrySize))
		return x.decode(buf)
	}
	count := int(size) / x.entrySize
	last = at(count - 1)
	floor = last
	if beyond(last) {
		floor = at(sort.Search(count, func(i int) bool { return beyond(at(i)) }) - 1)
	}
	return last, floor, err
}
