package vfs

import (
	"cmp"
	"container/list"
	"hash/maphash"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Cache is an FS that serves any number of open files from a bounded number of descriptors. It closes the descriptor of a
// file that was not used recently, and reopens the file by name on its next use. Files that are open through a Cache must
// therefore be renamed and removed through it, by their own name or that of their parent directory.
//
// A file with unsynced writes is fsynced before it loses its descriptor, because the kernel may forget the writeback
// error of a file that nobody has open. If that fsync fails, every later write, Sync and Close of the file returns its
// error.
//
// The bound is exceeded only while every cached descriptor is inside a system call.
//
// Lock order: a nameShard, then a cachedFile's mu, then the Cache's mu.
type Cache struct {
	FS
	limit  int
	pinned atomic.Int64 // descriptors held for an unbounded time: by sendfile, or for an unlinked file
	seed   maphash.Seed
	shards [256]nameShard

	sharedSyncs sync.Map // a *sharedSync for each directory of ShareSyncs

	mu   lock.Mutex // guards open
	open list.List  // each *cachedFile that has a descriptor, in the order of CLOCK (second-chance) eviction
}

// A nameShard tracks the open files of the directories that hash to it. Its lock keeps their names from changing.
type nameShard struct {
	lock.Mutex
	files map[string][]*cachedFile // by directory
}

// NewCache returns fsys with at most limit descriptors for its open files.
func NewCache(fsys FS, limit int) *Cache {
	return &Cache{FS: fsys, limit: max(limit, 2), seed: maphash.MakeSeed()}
}

var processCache = sync.OnceValue(func() *Cache { return NewCache(OS(), ProcessBudget().Files) })

// Cached returns the process's shared Cache if fsys is OS. Any other FS uses no descriptors of its own, and is returned
// unchanged.
func Cached(fsys FS) FS {
	if _, ok := fsys.(osFS); ok {
		return processCache()
	}
	return fsys
}

func (c *Cache) shardIndex(dir string) int {
	return int(maphash.String(c.seed, dir) % uint64(len(c.shards)))
}
func (c *Cache) shard(dir string) *nameShard { return &c.shards[c.shardIndex(dir)] }

// lockDirs locks the shards of several directories in a fixed order.
func (c *Cache) lockDirs(dirs ...string) (unlock func()) {
	order := make([]int, len(dirs))
	for i, dir := range dirs {
		order[i] = c.shardIndex(dir)
	}
	slices.Sort(order)
	order = slices.Compact(order)
	for _, i := range order {
		c.shards[i].Lock()
	}
	return func() {
		for _, i := range order {
			c.shards[i].Unlock()
		}
	}
}

// track records that f is open under name. The caller holds the lock of the directory's shard, as for untrack and
// filesAt.
func (c *Cache) track(f *cachedFile, name string) {
	f.name.Store(&name)
	dir := path.Dir(name)
	s := c.shard(dir)
	if s.files == nil {
		s.files = map[string][]*cachedFile{}
	}
	s.files[dir] = append(s.files[dir], f)
}

func (c *Cache) untrack(f *cachedFile) {
	dir := path.Dir(f.Name())
	s := c.shard(dir)
	if rest := slices.DeleteFunc(s.files[dir], func(g *cachedFile) bool { return g == f }); len(rest) > 0 {
		s.files[dir] = rest
	} else {
		delete(s.files, dir)
	}
}

// filesAt lists the open files that are called name or lie directly in the directory name.
func (c *Cache) filesAt(name string) []*cachedFile {
	files, dir := slices.Clone(c.shard(name).files[name]), path.Dir(name)
	for _, f := range c.shard(dir).files[dir] {
		if f.Name() == name {
			files = append(files, f)
		}
	}
	return files
}

func (c *Cache) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	name = path.Clean(name)
	c.evictForOpen()
	s := c.shard(path.Dir(name))
	s.Lock()
	defer s.Unlock()
	f := &cachedFile{cache: c, flag: flag &^ (os.O_CREATE | os.O_EXCL | os.O_TRUNC)}
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := f.open(name, flag, perm); err != nil {
		return nil, err
	}
	c.track(f, name)
	return f, nil
}

func (c *Cache) Rename(oldname, newname string) error {
	oldname, newname = path.Clean(oldname), path.Clean(newname)
	defer c.lockDirs(oldname, path.Dir(oldname), newname, path.Dir(newname))()
	if err := c.unlink(newname, func() error { return c.FS.Rename(oldname, newname) }); err != nil {
		return err
	}
	for _, f := range c.filesAt(oldname) {
		c.untrack(f)
		c.track(f, newname+strings.TrimPrefix(f.Name(), oldname))
	}
	return nil
}

func (c *Cache) Remove(name string) error {
	name = path.Clean(name)
	defer c.lockDirs(name, path.Dir(name))()
	return c.unlink(name, func() error { return c.FS.Remove(name) })
}

// RemoveAll detaches open files first, so that no lock is held while a large directory is removed.
func (c *Cache) RemoveAll(name string) error {
	name = path.Clean(name)
	unlock := c.lockDirs(name, path.Dir(name))
	err := c.unlink(name, func() error { return nil })
	unlock()
	if err != nil {
		return err
	}
	return c.retry(func() error { return c.FS.RemoveAll(name) })
}

// unlink runs remove, which deletes or replaces name. A file that is open under that name cannot be reopened
// afterwards, so it is pinned: it keeps its descriptor until Close. If no pin is left, the file fails with ErrEvicted
// once it has been evicted.
func (c *Cache) unlink(name string, remove func() error) error {
	files := c.filesAt(name)
	for _, f := range files {
		f.mu.Lock()
		defer f.mu.Unlock()
		if !f.pinned && c.pin() {
			if f.pinned = f.file != nil || f.open(f.Name(), f.flag, 0) == nil; !f.pinned {
				c.unpin()
			}
		}
	}
	if err := remove(); err != nil {
		return err
	}
	for _, f := range files {
		f.reopenErr = ErrEvicted
		c.untrack(f)
	}
	return nil
}

func (c *Cache) ReadDir(name string) (entries []fs.DirEntry, err error) {
	err = c.retry(func() error {
		entries, err = c.FS.ReadDir(name)
		return err
	})
	return entries, err
}

func (c *Cache) SyncDir(name string) error {
	if c.syncShared(path.Clean(name)) != nil {
		return nil
	}
	return c.retry(func() error { return c.FS.SyncDir(name) })
}

// pin reserves a descriptor that may be held for an unbounded time. It returns false if half of the cache is pinned
// already.
func (c *Cache) pin() bool {
	if c.pinned.Add(1) > int64(c.limit/2) {
		c.unpin()
		return false
	}
	return true
}

func (c *Cache) unpin() { c.pinned.Add(-1) }

// retry repeats do while the process is out of descriptors and the cache can close one of its own.
func (c *Cache) retry(do func() error) error {
	for {
		if err := do(); !NoDescriptor(err) || !c.evict(0) {
			return err
		}
	}
}

func (c *Cache) evictForOpen() {
	for c.evict(c.limit - 1) {
	}
}

// forEviction is the excuse of whoever opens a file while the cache is full, whatever locks it holds.
const forEviction lock.Excuse = "a written file loses its descriptor"

// evict closes one descriptor if more than keep are open, and reports whether it did.
func (c *Cache) evict(keep int) bool {
	f := c.nextToEvict(keep)
	if f == nil {
		return false
	}
	defer f.mu.Unlock()
	if f.dirty {
		forEviction.Begin()
		defer forEviction.End()
		f.evictErr, f.dirty = cmp.Or(f.evictErr, c.syncFile(f.Name(), f.file)), false
	}
	f.evictErr, f.file = cmp.Or(f.evictErr, f.file.Close()), nil
	return true
}

// nextToEvict removes an idle file from c.open and returns it locked, or returns nil. It never waits for a file's lock,
// so the caller may hold such locks.
func (c *Cache) nextToEvict(keep int) *cachedFile {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.open.Len() <= keep {
		return nil
	}
	for range 2 * c.open.Len() {
		e := c.open.Front()
		if f := e.Value.(*cachedFile); f.mu.TryLock() {
			if !f.recentlyUsed && !f.pinned && f.users == 0 {
				c.open.Remove(e)
				return f
			}
			f.recentlyUsed = false
			f.mu.Unlock()
		}
		c.open.MoveToBack(e)
	}
	return nil
}
