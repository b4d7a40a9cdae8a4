package index

import (
	"encoding/binary"
	"errors"
	"os"
	"sort"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An offset index entry is 8 bytes, big-endian; a time index entry 12:
//
//	0         4         8
//	+---------+---------+             delta  the last offset of a batch, minus the segment's base offset
//	|  delta  |   pos   |             pos    where that batch begins in the .log file
//	+---------+---------+
//
//	0                   8        12
//	+-------------------+---------+   time   the largest timestamp up to delta, in ms
//	|       time        |  delta  |   delta  its batch's last offset, minus the segment's base offset
//	+-------------------+---------+
//
// In both indexes, both fields increase strictly. An active segment's file is sparse and as long as segment.index.bytes
// allows. A closed segment's file ends with its last entry.
const (
	OffsetEntrySize = 8
	TimeEntrySize   = 12
	entrySizeMax    = TimeEntrySize

	// indexPageSize is the read size of a lookup. Only the first entry of each page stays in memory.
	indexPageSize = 4096
)

func appendOffsetEntry(dst []byte, delta, pos int32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(dst, uint32(delta)), uint32(pos))
}

func appendTimeEntry(dst []byte, ms int64, delta int32) []byte {
	return binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint64(dst, uint64(ms)), uint32(delta))
}

// An entry is the two fields of an offset or time index entry.
type entry struct{ key, value int64 }

func (e entry) isBetween(low, high entry) bool {
	return low.key <= e.key && e.key <= high.key && low.value <= e.value && e.value <= high.value
}

// A field of an entry to search by.
type field int

const (
	byKey field = iota
	byValue
)

// An indexFile is one .index or .timeindex file. Memory holds the first entry of each page, and the entries after the
// last page on disk. A closed segment's file is loaded on first use, and reopened for each lookup.
//
//	pageHeads  |p0|p1|p2|       the first entry of each page on disk; those pages hold `paged` entries
//	tail                |....|  the later entries; the first `written` of all entries are on disk
type indexFile struct {
	dir       *logfile.Dir
	name      string
	entrySize int
	max       int // entries that fit segment.index.bytes

	// mu guards the fields below, and is held over reads and writes of the file. It is a leaf.
	mu        lock.Mutex
	file      vfs.File // open while the segment is active and entries were written
	dirty     bool     // the file on disk may be longer than its entries, or not synced
	active    bool     // entries may have been added or cut since the last finish
	finishes  int      // how often finish has changed the file
	pageHeads []byte
	paged     int
	tail      []byte
	written   int
	last      entry // the last entry; only when count() > 0
}

func newIndexFile(dir *logfile.Dir, name string, entrySize int, bytesMax int32) *indexFile {
	return &indexFile{dir: dir, name: name, entrySize: entrySize, max: int(bytesMax) / entrySize}
}

func (x *indexFile) perPage() int { return indexPageSize / x.entrySize }
func (x *indexFile) count() int   { return x.paged + len(x.tail)/x.entrySize }

func (x *indexFile) decode(e []byte) entry {
	if x.entrySize == TimeEntrySize {
		return entry{int64(binary.BigEndian.Uint64(e)), int64(int32(binary.BigEndian.Uint32(e[8:])))}
	}
	return entry{int64(int32(binary.BigEndian.Uint32(e))), int64(int32(binary.BigEndian.Uint32(e[4:])))}
}

// full reports whether at most reserve more entries fit.
func (x *indexFile) full(reserve int) bool {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.count() >= x.max-reserve
}

// lastEntry returns the last entry, if there is one.
func (x *indexFile) lastEntry() (entry, bool) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.last, x.count() > 0
}

// create creates or empties the file of a new active segment, and extends it to its full length.
func (x *indexFile) create() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	f, err := x.dir.Create(x.name)
	if err != nil {
		return err
	}
	x.dirty, x.active = true, true
	return errors.Join(f.Truncate(int64(x.max*x.entrySize)), f.Close())
}

// add appends an entry in memory, and writes each full page. A page that cannot be written stays in memory and is
// retried with the next entry. An index can be rebuilt, so no append fails because of it (I2).
func (x *indexFile) add(e []byte) {
	x.mu.Lock()
	defer x.mu.Unlock()
	x.tail = append(x.tail, e...)
	x.last, x.dirty, x.active = x.decode(e), true, true
	if len(x.tail) >= x.perPage()*x.entrySize {
		_ = x.write() // finish writes the page again and reports the error
	}
}

// open opens the file for writing, unless it is open. mu is held.
func (x *indexFile) open() error {
	if x.file != nil {
		return nil
	}
	f, err := x.dir.FS.OpenFile(x.dir.Path(x.name), logfile.CreateFlags, 0o644)
	if err == nil {
		x.file = f
	}
	return err
}

// write writes all entries to the file, and drops the full pages from memory. mu is held.
func (x *indexFile) write() error {
	total := x.count()
	if x.written < total {
		if err := x.open(); err != nil {
			return err
		}
		x.dirty = true
		if _, err := x.file.WriteAt(x.tail[(x.written-x.paged)*x.entrySize:], int64(x.written*x.entrySize)); err != nil {
			return err
		}
		x.written = total
	}
	page := x.perPage() * x.entrySize
	for len(x.tail) >= page {
		x.pageHeads = append(x.pageHeads, x.tail[:x.entrySize]...)
		x.paged += x.perPage()
		x.tail = append(x.tail[:0], x.tail[page:]...)
	}
	return nil
}

// finish writes all entries, trims the file and closes it; with sync, durably. Lookups still work. An empty index needs
// no fsync: if a crash undoes the trim, Load or a lookup rejects what comes back.
func (x *indexFile) finish(sync bool) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if !x.dirty {
		return nil
	}
	x.finishes++
	if err := x.write(); err != nil {
		return err
	}
	if err := x.open(); err != nil {
		return err
	}
	err := x.file.Truncate(int64(x.count() * x.entrySize))
	x.active = err != nil
	if sync && err == nil && x.count() > 0 {
		if err = x.file.Sync(); err == nil {
			x.dirty = false
		}
	}
	err = errors.Join(err, x.file.Close())
	x.file = nil
	return err
}

// sync makes the finished file durable. If a truncation has made its segment active again, the next finish is still due.
// Lookups go on meanwhile.
func (x *indexFile) sync() error {
	x.mu.Lock()
	due, finishes := x.dirty && x.count() > 0, x.finishes
	x.mu.Unlock()
	if !due {
		return nil
	}
	if err := logfile.Sync(x.dir.FS, x.dir.Path(x.name)); err != nil {
		return err
	}
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.finishes == finishes {
		x.dirty = x.active
	}
	return nil
}

// reset forgets every entry and gives the file its full length.
func (x *indexFile) reset(bytesMax int32) error {
	x.close()
	x.mu.Lock()
	x.pageHeads, x.paged, x.tail, x.written, x.last = nil, 0, nil, 0, entry{}
	x.max = int(bytesMax) / x.entrySize
	x.mu.Unlock()
	return x.create()
}

// close closes the file without writing, as for a failed or deleted log.
func (x *indexFile) close() {
	x.mu.Lock()
	defer x.mu.Unlock()
	if x.file != nil {
		_ = x.file.Close()
		x.file = nil
	}
}

// load reads the file and checks every entry: both fields increase, none is negative, and each is below its limit. The
// zeros of an untrimmed file fail that check too. logfile.NeedsRebuild tells such damage from an error of the disk.
func (x *indexFile) load(keyLimit, valueLimit int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	f, err := x.dir.FS.OpenFile(x.dir.Path(x.name), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return err
	}
	if size%int64(x.entrySize) != 0 {
		return logfile.Malformed("%d bytes are not a whole number of entries", size)
	}
	x.pageHeads, x.paged, x.tail, x.written = nil, 0, nil, 0
	buf := logfile.GetBuffer(logfile.ScanChunk)
	defer logfile.PutBuffer(buf)
	chunk := (*buf)[:len(*buf)/(x.perPage()*x.entrySize)*(x.perPage()*x.entrySize)] // whole pages
	prev := entry{-1, -1}
	n := 0
	for pos := int64(0); pos < size; {
		got := chunk[:min(int64(len(chunk)), size-pos)]
		if err := logfile.ReadFull(f, got, pos); err != nil {
			return err
		}
		for at := 0; at < len(got); at += x.entrySize {
			e := x.decode(got[at:])
			if e.key <= prev.key || e.value <= prev.value || e.key >= keyLimit || e.value >= valueLimit {
				return logfile.Malformed("entry %d is (%d, %d) after (%d, %d)", n, e.key, e.value, prev.key, prev.value)
			}
			if n%x.perPage() == 0 {
				x.pageHeads = append(x.pageHeads, got[at:at+x.entrySize]...)
			}
			prev = e
			n++
		}
		pos += int64(len(got))
	}
	x.paged, x.written, x.last = n, n, prev
	return nil
}

// prepareAppend prepares a loaded index for more entries: it reads the last page into memory.
func (x *indexFile) prepareAppend() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.cut(x.count())
}

// cut keeps the first n entries. mu is held.
func (x *indexFile) cut(n int) error {
	pages := n / x.perPage()
	if from := pages * x.perPage(); from >= x.paged {
		x.tail = x.tail[:(n-x.paged)*x.entrySize]
	} else {
		tail := make([]byte, (n-from)*x.entrySize)
		if len(tail) > 0 {
			if err := x.readAt(tail, int64(from*x.entrySize)); err != nil {
				return err
			}
		}
		x.tail, x.paged, x.pageHeads = tail, from, x.pageHeads[:pages*x.entrySize]
	}
	if n < x.written {
		x.written, x.dirty, x.active = n, true, true
	}
	switch {
	case len(x.tail) > 0:
		x.last = x.decode(x.tail[len(x.tail)-x.entrySize:])
	case n > 0:
		var e [entrySizeMax]byte
		if err := x.readAt(e[:x.entrySize], int64((n-1)*x.entrySize)); err != nil {
			return err
		}
		x.last = x.decode(e[:])
	default:
		x.last = entry{}
	}
	return nil
}

// cutFrom drops every entry whose field f is at or beyond v.
func (x *indexFile) cutFrom(f field, v int64) error {
	x.mu.Lock()
	defer x.mu.Unlock()
	n, _, _, err := x.floorLocked(f, v-1)
	if err != nil {
		return err
	}
	return x.cut(n)
}

// floor returns the last entry whose field f is at most v, the entry after it, and the number n of entries up to v. It
// reads at most one page.
func (x *indexFile) floor(f field, v int64) (n int, last, next entry, err error) {
	x.mu.Lock()
	defer x.mu.Unlock()
	return x.floorLocked(f, v)
}

// floorLocked is floor with mu held.
func (x *indexFile) floorLocked(f field, v int64) (n int, last, next entry, err error) {
	return x.search(func(e entry) bool {
		if f == byKey {
			return e.key > v
		}
		return e.value > v
	})
}

// search finds the first entry for which isAbove holds. mu is held.
func (x *indexFile) search(isAbove func(entry) bool) (n int, last, next entry, err error) {
	above := func(b []byte, i int) bool { return isAbove(x.decode(b[i*x.entrySize:])) }
	pick := func(b []byte, i int) entry { return x.decode(b[i*x.entrySize:]) }
	inTail := len(x.tail) / x.entrySize
	if inTail > 0 && (x.paged == 0 || !above(x.tail, 0)) {
		i := sort.Search(inTail, func(i int) bool { return above(x.tail, i) })
		if i > 0 {
			last = pick(x.tail, i-1)
		}
		if i < inTail {
			next = pick(x.tail, i)
		}
		return x.paged + i, last, next, nil
	}
	pages := len(x.pageHeads) / x.entrySize
	p := sort.Search(pages, func(i int) bool { return above(x.pageHeads, i) })
	if p == 0 {
		if pages > 0 {
			next = pick(x.pageHeads, 0)
		}
		return 0, last, next, nil
	}
	p--
	from := p * x.perPage()
	inPage := min(x.perPage(), x.paged-from)
	buf := logfile.GetBuffer(indexPageSize)
	defer logfile.PutBuffer(buf)
	page := (*buf)[:inPage*x.entrySize]
	if err := x.readAt(page, int64(from*x.entrySize)); err != nil {
		return 0, last, next, err
	}
	i := sort.Search(inPage, func(i int) bool { return above(page, i) })
	if i == 0 { // the file changed after it was loaded
		return 0, last, next, logfile.Malformed("page %d no longer begins with the entry it began with", p)
	}
	last = pick(page, i-1)
	if !last.isBetween(pick(x.pageHeads, p), x.last) { // it could point outside the segment
		return 0, entry{}, next, logfile.Malformed("page %d has changed, and now has the entry (%d, %d)", p, last.key, last.value)
	}
	switch {
	case i < inPage:
		next = pick(page, i)
	case p+1 < pages:
		next = pick(x.pageHeads, p+1)
	case inTail > 0:
		next = pick(x.tail, 0)
	}
	return from + i, last, next, nil
}

// readAt reads from the file, opening it for the moment unless it is open. mu is held.
func (x *indexFile) readAt(b []byte, pos int64) error {
	if x.file != nil {
		return logfile.ReadFull(x.file, b, pos)
	}
	f, err := x.dir.FS.OpenFile(x.dir.Path(x.name), os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	return logfile.ReadFull(f, b, pos)
}

// seal writes, trims and fsyncs a staged index, and leaves its file open. See Builder.Stage.
func (x *indexFile) seal() error {
	x.mu.Lock()
	defer x.mu.Unlock()
	if err := x.write(); err != nil {
		return err
	}
	if err := x.file.Truncate(int64(x.count() * x.entrySize)); err != nil {
		return err
	}
	if err := x.file.Sync(); err != nil {
		return err
	}
	x.dirty, x.active = false, false
	return nil
}

func (x *indexFile) size() int64 {
	x.mu.Lock()
	defer x.mu.Unlock()
	return int64(x.count() * x.entrySize)
}
