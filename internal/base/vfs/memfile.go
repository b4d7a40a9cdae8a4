package vfs

import (
	"io"
	"io/fs"
	"slices"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A memFile is an open file of a Mem. Its node is guarded by the Mem's mu.
type memFile struct {
	m             *Mem
	name          string
	node          *node
	reads, writes bool
	closed        bool
}

func (f *memFile) Name() string { return f.name }

// begin is Mem.begin for an operation on f. The caller holds the Mem's mu.
func (f *memFile) begin(op string, writes bool) (crashes bool, err error) {
	switch {
	case f.closed:
		return false, pathError(op, f.name, fs.ErrClosed)
	case writes && !f.writes:
		if op == "truncate" { // Linux returns EINVAL for a read-only file
			return false, pathError(op, f.name, syscall.EINVAL)
		}
		return false, pathError(op, f.name, syscall.EBADF)
	}
	return f.m.begin(op, f.name, writes || op == "sync")
}

func (f *memFile) ReadAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if _, err := f.begin("read", false); err != nil {
		return 0, err
	}
	switch {
	case !f.reads:
		return 0, pathError("read", f.name, syscall.EBADF)
	case off < 0:
		return 0, pathError("read", f.name, syscall.EINVAL)
	}
	n := f.node.visible.readAt(p, off)
	if n < len(p) {
		return n, io.EOF
	}
	return n, nil
}

func (f *memFile) WriteAt(p []byte, off int64) (int, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if off < 0 {
		return 0, pathError("write", f.name, syscall.EINVAL)
	}
	crashes, err := f.begin("write", true)
	if err != nil || len(p) == 0 {
		return 0, err
	}
	room := f.m.free() + f.node.preallocated
	if page := f.node.visible.page[off/pageSize]; f.m.filled && len(page) > 0 {
		room = max(room, int64(pageSize-len(page)))
	}
	n, grown := f.node.visible.writeAt(p, off, room)
	owned := min(grown, f.node.preallocated)
	f.node.preallocated -= owned
	f.m.used += grown - owned
	if n > 0 {
		f.node.writes = append(f.node.writes, fileOp{off, slices.Clone(p[:n])})
		f.node.mtime = time.Now()
	}
	switch {
	case crashes:
		return 0, pathError("write", f.name, ErrCrashed)
	case n < len(p):
		return n, pathError("write", f.name, syscall.ENOSPC)
	}
	return n, nil
}

// Preallocate is durable at once, and meets no injected fault.
func (f *memFile) Preallocate(pos, n int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.usable("fallocate"); err != nil {
		return err
	}
	more := max(0, pos+n-f.node.visible.size-f.node.preallocated)
	if more > f.m.free() {
		return pathError("fallocate", f.name, syscall.ENOSPC)
	}
	f.node.preallocated += more
	f.m.used += more
	return nil
}

func (f *memFile) Truncate(size int64) error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	switch {
	case f.closed:
		return pathError("truncate", f.name, fs.ErrClosed)
	case size < 0 || !f.writes: // Linux returns EINVAL for both
		return pathError("truncate", f.name, syscall.EINVAL)
	}
	return f.m.truncate(f.node, f.name, size)
}

func (m *Mem) truncate(n *node, name string, size int64) error {
	crashes, err := m.begin("truncate", name, true)
	if err != nil {
		return err
	}
	m.resize(n, size)
	n.writes = append(n.writes, fileOp{off: size})
	n.mtime = time.Now()
	return crashedIf(crashes, "truncate", name)
}

func (f *memFile) Sync() error {
	lock.CheckFsync()
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.closed {
		return pathError("sync", f.name, fs.ErrClosed)
	}
	crashes, err := f.m.begin("sync", f.name, true)
	switch {
	case err != nil:
		if !f.m.crashed {
			f.node.writes = nil // see FailNth
		}
		return err
	case crashes: // AfterCrash decides which writes survive
		return pathError("sync", f.name, ErrCrashed)
	}
	f.node.persistWrites()
	return nil
}

func (f *memFile) Size() (int64, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.usable("stat"); err != nil {
		return 0, err
	}
	return f.node.visible.size, nil
}

func (f *memFile) ModTime() (time.Time, error) {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if err := f.usable("stat"); err != nil {
		return time.Time{}, err
	}
	return f.node.mtime, nil
}

func (f *memFile) usable(op string) error {
	switch {
	case f.closed:
		return pathError(op, f.name, fs.ErrClosed)
	case f.m.crashed:
		return pathError(op, f.name, ErrCrashed)
	}
	return nil
}

// Close succeeds after a crash too. A real process would be dead by then, and could not see an error.
func (f *memFile) Close() error {
	f.m.mu.Lock()
	defer f.m.mu.Unlock()
	if f.closed {
		return pathError("close", f.name, fs.ErrClosed)
	}
	f.closed = true
	f.node.opened--
	f.m.freeIfUnused(f.node)
	return nil
}

// pageSize is the unit in which file content is stored.
const pageSize = 4096

// A pages is the content of a file. Bytes that were never written are zero and take no memory. The zero value is an
// empty file.
type pages struct {
	size int64
	// page holds the written prefix of each page, by page number. The rest of a page is zero.
	page map[int64][]byte
}

func (c *pages) readAt(p []byte, off int64) int {
	if off >= c.size {
		return 0
	}
	p = p[:min(int64(len(p)), c.size-off)]
	for done := 0; done < len(p); {
		at := off + int64(done)
		inPage := int(at % pageSize)
		dst := p[done:min(len(p), done+pageSize-inPage)]
		var n int
		if page := c.page[at/pageSize]; inPage < len(page) {
			n = copy(dst, page[inPage:])
		}
		clear(dst[n:])
		done += len(dst)
	}
	return len(p)
}

// writeAt writes as much of p as fits in free bytes of additional space. grown is the additional space that it used.
func (c *pages) writeAt(p []byte, off, free int64) (n int, grown int64) {
	if c.page == nil {
		c.page = make(map[int64][]byte)
	}
	for n < len(p) {
		at := off + int64(n)
		inPage := int(at % pageSize)
		src := p[n:min(len(p), n+pageSize-inPage)]
		page := c.page[at/pageSize]
		need := inPage + len(src)
		if fits := int64(len(page)) + max(0, free-grown); int64(need) > fits {
			need = int(fits) // the disk is full in this page
		}
		if need <= inPage {
			break
		}
		full := need < inPage+len(src)
		src = src[:need-inPage]
		if need > len(page) {
			grown += int64(need - len(page))
			page = append(page, make([]byte, need-len(page))...)
			c.page[at/pageSize] = page
		}
		n += copy(page[inPage:], src)
		if full {
			break
		}
	}
	if n > 0 {
		c.size = max(c.size, off+int64(n))
	}
	return n, grown
}

// truncate sets the size, and returns the number of bytes that it freed.
func (c *pages) truncate(size int64) (freed int64) {
	if size < c.size {
		for i, page := range c.page {
			keep := min(int64(len(page)), max(0, size-i*pageSize))
			freed += int64(len(page)) - keep
			if keep == 0 {
				delete(c.page, i)
			} else {
				c.page[i] = page[:keep:keep]
			}
		}
	}
	c.size = size
	return freed
}

func (c *pages) apply(op fileOp) {
	if op.data == nil {
		c.truncate(op.off)
	} else {
		c.writeAt(op.data, op.off, 1<<62)
	}
}

func (c *pages) clone() pages {
	d := pages{size: c.size, page: make(map[int64][]byte, len(c.page))}
	for i, page := range c.page {
		d.page[i] = slices.Clone(page)
	}
	return d
}

// bytes returns the disk space that the content takes.
func (c *pages) bytes() (n int64) {
	for _, page := range c.page {
		n += int64(len(page))
	}
	return n
}
