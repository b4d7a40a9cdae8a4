package vfs

import (
	"io"
	"io/fs"
	"maps"
	"math"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
)

// ErrCrashed is returned by a Mem after a simulated power cut.
const ErrCrashed = constError("file system has crashed")

// A Mem is an in-memory file system that can inject crashes and I/O errors. It is safe for concurrent use.
//
// It keeps two copies of all names and bytes: the visible one that programs read, and the durable one that stands for
// the disk. Changes that are visible but not yet durable are pending. One list holds the pending changes of names, and
// each file has a list of pending writes. SyncDir and Sync make theirs durable, and AfterCrash decides at random about
// the rest. As POSIX allows, Sync of a file does not make its name durable.
type Mem struct {
	mu           sync.Mutex // guards the fields below and all nodes; match functions run under it
	root         *node
	nameOps      []*nameOp // pending changes, in order; those that have become durable are removed lazily
	pendingNames int       // how many of nameOps are still pending
	used         int64     // bytes of all files that are linked or open
	capacity     int64     // the limit of used
	filled       bool      // see SetFilled
	crashIn      int       // mutating operations until the crash; negative if no crash is scheduled
	crashed      bool
	rules        []*failRule
}

// A node is a file or a directory.
type node struct {
	dir   bool
	perm  fs.FileMode
	mtime time.Time

	// These are set for a directory.
	entries map[string]*node // visible
	durable map[string]*node // what survives a crash
	ops     []*nameOp        // those of Mem.nameOps that touch this directory
	cacheID string           // empty until it is asked for

	// These are set for a file.
	visible      pages
	onDisk       pages
	writes       []fileOp // pending: what visible has and onDisk lacks, in order
	preallocated int64    // bytes beyond the end that count as used
	links        int      // 1, or 0 once the file is unlinked
	opened       int      // open handles
	locked       bool
}

// A nameOp is an atomic change of directory entries. A create or mkdir sets an entry, a remove clears one, and a rename
// does both.
type nameOp struct {
	clearDir, setDir   *node // nil if the operation clears or sets no entry
	clearName, setName string
	node               *node // the file or directory whose name changes
	done               bool  // the change is durable
}

// A fileOp is a write of data at off. If data is nil, it is a truncation to off.
type fileOp struct {
	off  int64
	data []byte
}

type failRule struct {
	left  int // matching operations until the one that fails; -1 if all fail
	err   error
	match func(op, name string) bool
}

// NewMem returns an empty file system with unlimited capacity.
func NewMem() *Mem {
	return &Mem{root: newDir(0o755), capacity: math.MaxInt64, crashIn: -1}
}

// NewBoundedMem returns an empty file system for one of several nodes in this process. Their files may fill an eighth of the memory
// limit, since a Mem keeps each byte twice and the garbage collector lets the heap double. Beyond that the disk is full.
func NewBoundedMem(nodes int) *Mem {
	m := NewMem()
	const keptFree = 80 << 20 // by the defaults of disk.watermark.bytes and disk.reserve.bytes
	m.SetCapacity(keptFree + memory.Limit()/8/int64(nodes))
	return m
}

func newDir(perm fs.FileMode) *node {
	return &node{
		dir: true, perm: perm, links: 1, mtime: time.Now(),
		entries: map[string]*node{}, durable: map[string]*node{},
	}
}

// CrashAfter schedules a power cut during the n-th next mutating operation (write, truncate, sync, rename, create,
// remove, mkdir). That operation and all later ones fail with ErrCrashed. Only AfterCrash shows whether it took effect.
// If n is negative, no crash is scheduled. RemoveAll and MkdirAll count once for each name that they remove or create.
func (m *Mem) CrashAfter(n int) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.crashIn = n
	if n == 0 {
		m.crashed = true
	}
}

// FailNth makes the n-th next operation for which match is true fail with err, counting from 1. op is "write", "sync",
// "read", "truncate", "rename", "create", "remove", "mkdir", "syncdir", "syncfs" or "open". The failed operation has no
// effect, with one exception that follows Linux: after a failed sync, the pending writes never reach the disk, even if a
// later sync succeeds. match must not call the Mem.
func (m *Mem) FailNth(n int, err error, match func(op, name string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = append(m.rules, &failRule{left: n, err: err, match: match})
}

// FailEvery is like FailNth, but fails every operation for which match is true.
func (m *Mem) FailEvery(err error, match func(op, name string) bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.rules = append(m.rules, &failRule{left: -1, err: err, match: match})
}

// SetCapacity limits the total size of all files. A write beyond it stores what fits and returns ENOSPC. A negative
// value removes the limit. Bytes that Truncate added take no space until they are written.
func (m *Mem) SetCapacity(bytes int64) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if bytes < 0 {
		bytes = math.MaxInt64
	}
	m.capacity = bytes
}

// SetFilled starts or ends the work of another program that takes every free block at once. A file can then grow only within its last
// page and what it has preallocated.
func (m *Mem) SetFilled(filled bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.filled = filled
}

// free returns the bytes that no file has. mu is held.
func (m *Mem) free() int64 {
	if m.filled {
		return 0
	}
	return max(0, m.capacity-m.used)
}

// resize truncates the visible content of a file. mu is held.
func (m *Mem) resize(n *node, size int64) {
	m.used -= n.visible.truncate(size) + n.preallocated
	n.preallocated = 0
}

// begin applies the injected faults to an operation. crashes means that the power fails during it: the caller carries
// the operation out and returns ErrCrashed.
func (m *Mem) begin(op, name string, mutates bool) (crashes bool, err error) {
	if m.crashed {
		return false, pathError(op, name, ErrCrashed)
	}
	for i, r := range m.rules {
		if r.match(op, name) {
			if r.left < 0 {
				return false, pathError(op, name, r.err)
			}
			if r.left--; r.left == 0 {
				m.rules = slices.Delete(m.rules, i, i+1)
				return false, pathError(op, name, r.err)
			}
		}
	}
	if mutates && m.crashIn > 0 {
		m.crashIn--
		if m.crashIn == 0 {
			m.crashed = true
			return true, nil
		}
	}
	return false, nil
}

func crashedIf(crashes bool, op, name string) error {
	if crashes {
		return pathError(op, name, ErrCrashed)
	}
	return nil
}

func pathError(op, name string, err error) error {
	return &fs.PathError{Op: op, Path: name, Err: err}
}

// split returns the elements of a path. The root has none.
func split(name string) []string {
	name = strings.TrimPrefix(path.Clean(name), "/")
	if name == "" || name == "." {
		return nil
	}
	return strings.Split(name, "/")
}

func (m *Mem) walk(names []string) (*node, error) {
	n := m.root
	for _, s := range names {
		if !n.dir {
			return nil, syscall.ENOTDIR
		}
		if n = n.entries[s]; n == nil {
			return nil, syscall.ENOENT
		}
	}
	return n, nil
}

// parent returns the directory that holds name, name's last element, and its node. The node is nil if it does not
// exist.
func (m *Mem) parent(name string) (dir *node, base string, n *node, err error) {
	names := split(name)
	if len(names) == 0 {
		return nil, "", nil, syscall.EINVAL
	}
	base = names[len(names)-1]
	if len(base) > 255 {
		return nil, "", nil, syscall.ENAMETOOLONG
	}
	dir, err = m.walk(names[:len(names)-1])
	if err != nil {
		return nil, "", nil, err
	}
	if !dir.dir {
		return nil, "", nil, syscall.ENOTDIR
	}
	return dir, base, dir.entries[base], nil
}

// apply makes op visible, and records it as pending.
func (m *Mem) apply(op *nameOp) {
	now := time.Now()
	if op.clearDir != nil {
		delete(op.clearDir.entries, op.clearName)
		op.clearDir.mtime = now
		op.clearDir.ops = append(op.clearDir.ops, op)
	}
	if op.setDir != nil {
		op.setDir.entries[op.setName] = op.node
		op.setDir.mtime = now
		if op.setDir != op.clearDir {
			op.setDir.ops = append(op.setDir.ops, op)
		}
	}
	if m.pendingNames*2 < len(m.nameOps)-64 {
		m.nameOps = slices.DeleteFunc(m.nameOps, func(o *nameOp) bool { return o.done })
	}
	m.nameOps = append(m.nameOps, op)
	m.pendingNames++
}

// freeIfUnused frees a file's space once it is unlinked and closed.
func (m *Mem) freeIfUnused(n *node) {
	if !n.dir && n.links == 0 && n.opened == 0 {
		m.resize(n, 0)
	}
}

func (m *Mem) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.open(name, flag, perm)
	if err != nil {
		return nil, err
	}
	n.opened++
	access := flag & (os.O_RDONLY | os.O_WRONLY | os.O_RDWR)
	return &memFile{m: m, name: name, node: n, reads: access != os.O_WRONLY, writes: access != os.O_RDONLY}, nil
}

func (m *Mem) open(name string, flag int, perm fs.FileMode) (*node, error) {
	if _, err := m.begin("open", name, false); err != nil {
		return nil, err
	}
	dir, base, n, err := m.parent(name)
	switch {
	case err != nil:
		return nil, pathError("open", name, err)
	case n == nil && flag&os.O_CREATE == 0:
		return nil, pathError("open", name, syscall.ENOENT)
	case n == nil:
		crashes, err := m.begin("create", name, true)
		if err != nil {
			return nil, err
		}
		n = &node{perm: perm, links: 1, mtime: time.Now()}
		m.apply(&nameOp{setDir: dir, setName: base, node: n})
		return n, crashedIf(crashes, "create", name)
	case flag&os.O_CREATE != 0 && flag&os.O_EXCL != 0:
		return nil, pathError("open", name, syscall.EEXIST)
	case n.dir:
		return nil, pathError("open", name, syscall.EISDIR)
	case flag&os.O_TRUNC != 0 && n.visible.size > 0:
		return n, m.truncate(n, name, 0)
	}
	return n, nil
}

func (m *Mem) MkdirAll(name string, perm fs.FileMode) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return pathError("mkdir", name, ErrCrashed)
	}
	dir := m.root
	for _, s := range split(name) {
		if len(s) > 255 {
			return pathError("mkdir", name, syscall.ENAMETOOLONG)
		}
		next := dir.entries[s]
		if next == nil {
			crashes, err := m.begin("mkdir", name, true)
			if err != nil {
				return err
			}
			next = newDir(perm)
			m.apply(&nameOp{setDir: dir, setName: s, node: next})
			if crashes {
				return pathError("mkdir", name, ErrCrashed)
			}
		}
		if !next.dir {
			return pathError("mkdir", name, syscall.ENOTDIR)
		}
		dir = next
	}
	return nil
}

func (m *Mem) ReadDir(name string) ([]fs.DirEntry, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, err := m.begin("read", name, false); err != nil {
		return nil, err
	}
	dir, err := m.walk(split(name))
	if err == nil && !dir.dir {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return nil, pathError("open", name, err)
	}
	list := make([]fs.DirEntry, 0, len(dir.entries))
	for _, s := range slices.Sorted(maps.Keys(dir.entries)) {
		list = append(list, fs.FileInfoToDirEntry(dir.entries[s].info(s)))
	}
	return list, nil
}

func (m *Mem) Stat(name string) (fs.FileInfo, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return nil, pathError("stat", name, ErrCrashed)
	}
	n, err := m.walk(split(name))
	if err != nil {
		return nil, pathError("stat", name, err)
	}
	return n.info(path.Base(name)), nil
}

func (m *Mem) Rename(oldname, newname string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	crashes, err := m.begin("rename", oldname, true)
	if err != nil {
		return err
	}
	from, oldbase, n, err := m.parent(oldname)
	if err == nil && n == nil {
		err = syscall.ENOENT
	}
	if err != nil {
		return pathError("rename", oldname, err)
	}
	to, newbase, replaced, err := m.parent(newname)
	switch {
	case err != nil:
		return pathError("rename", oldname, err)
	case replaced != nil && replaced.dir: // as os.Rename does
		return pathError("rename", oldname, syscall.EEXIST)
	case replaced != nil && n.dir:
		return pathError("rename", oldname, syscall.ENOTDIR)
	case n.dir && strings.HasPrefix(path.Clean(newname)+"/", path.Clean(oldname)+"/"):
		return pathError("rename", oldname, syscall.EINVAL)
	case replaced == n:
		return crashedIf(crashes, "rename", oldname)
	}
	m.apply(&nameOp{clearDir: from, clearName: oldbase, setDir: to, setName: newbase, node: n})
	if replaced != nil {
		replaced.links = 0
		m.freeIfUnused(replaced)
	}
	return crashedIf(crashes, "rename", oldname)
}

func (m *Mem) Remove(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return pathError("remove", name, ErrCrashed)
	}
	dir, base, n, err := m.parent(name)
	switch {
	case err != nil:
		return pathError("remove", name, err)
	case n == nil:
		return pathError("remove", name, syscall.ENOENT)
	case n.dir && len(n.entries) > 0:
		return pathError("remove", name, syscall.ENOTEMPTY)
	}
	return m.remove(dir, base, n, name)
}

func (m *Mem) RemoveAll(name string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return pathError("remove", name, ErrCrashed)
	}
	dir, base, n, err := m.parent(name)
	if err == syscall.ENOENT || err == nil && n == nil {
		return nil
	}
	if err != nil {
		return pathError("remove", name, err)
	}
	return m.removeAll(dir, base, n, name)
}

func (m *Mem) removeAll(dir *node, base string, n *node, name string) error {
	for _, s := range slices.Sorted(maps.Keys(n.entries)) {
		if err := m.removeAll(n, s, n.entries[s], name+"/"+s); err != nil {
			return err
		}
	}
	return m.remove(dir, base, n, name)
}

func (m *Mem) remove(dir *node, base string, n *node, name string) error {
	crashes, err := m.begin("remove", name, true)
	if err != nil {
		return err
	}
	m.apply(&nameOp{clearDir: dir, clearName: base, node: n})
	n.links = 0
	m.freeIfUnused(n)
	return crashedIf(crashes, "remove", name)
}

func (m *Mem) Chtimes(name string, mtime time.Time) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return pathError("chtimes", name, ErrCrashed)
	}
	n, err := m.walk(split(name))
	if err != nil {
		return pathError("chtimes", name, err)
	}
	if !mtime.IsZero() {
		n.mtime = mtime
	}
	return nil
}

func (m *Mem) SyncDir(name string) error {
	lock.CheckFsync()
	m.mu.Lock()
	defer m.mu.Unlock()
	crashes, err := m.begin("syncdir", name, true)
	if err != nil {
		return err
	}
	dir, err := m.walk(split(name))
	if err == nil && !dir.dir {
		err = syscall.ENOTDIR
	}
	if err != nil {
		return pathError("syncdir", name, err)
	}
	if crashes {
		return pathError("syncdir", name, ErrCrashed)
	}
	for _, op := range dir.ops {
		if op.clearDir != nil && op.setDir != nil && op.clearDir != op.setDir {
			// op moves the node between directories. The earlier operations that put it in the source directory must
			// become durable first.
			for _, earlier := range m.nameOps {
				if earlier == op {
					break
				}
				if earlier.node == op.node {
					m.persist(earlier)
				}
			}
		}
		m.persist(op)
	}
	dir.ops = nil
	return nil
}

func (m *Mem) persist(op *nameOp) {
	if !op.done {
		op.done = true
		m.pendingNames--
		op.applyTo(func(dir *node) map[string]*node { return dir.durable })
	}
}

// applyTo applies op to the durable directory entries that disk returns. Earlier operations on the same node may be
// pending or lost, so an entry is cleared only if it refers to that node.
func (op *nameOp) applyTo(disk func(dir *node) map[string]*node) {
	if op.clearDir != nil {
		if names := disk(op.clearDir); names[op.clearName] == op.node {
			delete(names, op.clearName)
		}
	}
	if op.setDir != nil {
		disk(op.setDir)[op.setName] = op.node
	}
}

func (m *Mem) Lock(name string) (io.Closer, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.open(name, os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return nil, err
	}
	if n.locked {
		return nil, pathError("lock", name, ErrLocked)
	}
	n.locked = true
	return &memLock{m: m, node: n}, nil
}

type memLock struct {
	m    *Mem
	node *node // nil once closed
}

func (l *memLock) Close() error {
	l.m.mu.Lock()
	defer l.m.mu.Unlock()
	if l.node == nil {
		return fs.ErrClosed
	}
	l.node.locked = false
	l.node = nil
	return nil
}

// memTotal is the size that Usage reports for a Mem with unlimited capacity.
const memTotal = 1 << 40

func (m *Mem) Usage(name string) (Usage, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.crashed {
		return Usage{}, pathError("statfs", name, ErrCrashed)
	}
	if _, err := m.walk(split(name)); err != nil {
		return Usage{}, pathError("statfs", name, err)
	}
	total := min(m.capacity, memTotal)
	return Usage{Total: total, Usable: min(m.free(), max(0, total-m.used))}, nil
}

// A memInfo is the fs.FileInfo of a node at one moment.
type memInfo struct {
	name  string
	size  int64
	mode  fs.FileMode
	mtime time.Time
}

func (n *node) info(name string) fs.FileInfo {
	mode := n.perm
	if n.dir {
		mode |= fs.ModeDir
	}
	return memInfo{name, n.visible.size, mode, n.mtime}
}

func (i memInfo) Name() string       { return i.name }
func (i memInfo) Size() int64        { return i.size }
func (i memInfo) Mode() fs.FileMode  { return i.mode }
func (i memInfo) ModTime() time.Time { return i.mtime }
func (i memInfo) IsDir() bool        { return i.mode.IsDir() }
func (i memInfo) Sys() any           { return nil }

// LinkTarget returns "", because a Mem has no links.
func (m *Mem) LinkTarget(string) (string, error) { return "", nil }
