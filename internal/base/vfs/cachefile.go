package vfs

import (
	"container/list"
	"errors"
	"io/fs"
	"path"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// ErrEvicted means that an open file was deleted and the Cache had no descriptor to keep it readable.
const ErrEvicted = constError("the file was deleted and evicted from the file cache")

// A cachedFile is a File of a Cache.
type cachedFile struct {
	cache *Cache
	flag  int                    // the flags to reopen the file with
	name  atomic.Pointer[string] // changes under the lock of its directory's shard

	mu           lock.Mutex // guards the fields below
	file         File       // nil while the file has no descriptor
	element      *list.Element
	users        int   // calls in progress
	recentlyUsed bool  // used since the eviction scan last passed it
	pinned       bool  // keeps its descriptor until Close
	dirty        bool  // written since the last Sync began
	evictErr     error // the error of an eviction's fsync or close
	reopenErr    error // why the file cannot be reopened, or nil
}

func (f *cachedFile) Name() string { return *f.name.Load() }

// lockName locks the shard that keeps f's name stable.
func (f *cachedFile) lockName() *nameShard {
	for {
		name := f.name.Load()
		s := f.cache.shard(path.Dir(*name))
		s.Lock()
		if f.name.Load() == name {
			return s
		}
		s.Unlock()
	}
}

// open opens the underlying file. The caller holds f.mu and the lock of the name's shard.
func (f *cachedFile) open(name string, flag int, perm fs.FileMode) error {
	if f.reopenErr != nil {
		return &fs.PathError{Op: "reopen", Path: name, Err: f.reopenErr}
	}
	c := f.cache
	return c.retry(func() error {
		file, err := c.FS.OpenFile(name, flag, perm)
		if err != nil {
			return err
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		f.file, f.element, f.recentlyUsed = file, c.open.PushBack(f), true
		return nil
	})
}

// An access is what a call does with a file.
type access int

const (
	reading access = iota
	writing
	syncing
)

// acquire returns the underlying file, which stays open until release.
func (f *cachedFile) acquire(a access) (File, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if f.file == nil {
		f.mu.Unlock()
		f.cache.evictForOpen()
		defer f.lockName().Unlock()
		f.mu.Lock()
	}
	if a != reading && f.evictErr != nil {
		return nil, f.evictErr
	}
	if f.file == nil {
		if err := f.open(f.Name(), f.flag, 0); err != nil {
			return nil, err
		}
	}
	f.users++
	f.recentlyUsed, f.dirty = true, f.dirty && a != syncing
	return f.file, nil
}

func (f *cachedFile) release(a access) {
	f.mu.Lock()
	f.users--
	f.dirty = f.dirty || a == writing
	f.mu.Unlock()
}

func (f *cachedFile) Close() error {
	s := f.lockName()
	f.cache.untrack(f)
	f.mu.Lock()
	defer f.mu.Unlock()
	s.Unlock()
	if f.reopenErr == fs.ErrClosed {
		return &fs.PathError{Op: "close", Path: f.Name(), Err: fs.ErrClosed}
	}
	file := f.file
	f.file, f.reopenErr = nil, fs.ErrClosed
	if f.pinned {
		f.cache.unpin()
	}
	if file == nil {
		return f.evictErr
	}
	f.cache.mu.Lock()
	f.cache.open.Remove(f.element)
	f.cache.mu.Unlock()
	return errors.Join(f.evictErr, file.Close())
}

func (f *cachedFile) ReadAt(b []byte, pos int64) (int, error) {
	file, err := f.acquire(reading)
	if err != nil {
		return 0, err
	}
	defer f.release(reading)
	return file.ReadAt(b, pos)
}

func (f *cachedFile) WriteAt(b []byte, pos int64) (int, error) {
	file, err := f.acquire(writing)
	if err != nil {
		return 0, err
	}
	defer f.release(writing)
	return file.WriteAt(b, pos)
}

func (f *cachedFile) Truncate(size int64) error {
	file, err := f.acquire(writing)
	if err != nil {
		return err
	}
	defer f.release(writing)
	return file.Truncate(size)
}

func (f *cachedFile) Sync() error {
	return f.sync(func(file File) error { return f.cache.syncFile(f.Name(), file) })
}

func (f *cachedFile) syncData() error { return f.sync(SyncData) }

func (f *cachedFile) sync(sync func(File) error) error {
	file, err := f.acquire(syncing)
	if err != nil {
		return err
	}
	defer f.release(syncing)
	return sync(file)
}

func (f *cachedFile) Size() (int64, error) {
	file, err := f.acquire(reading)
	if err != nil {
		return 0, err
	}
	defer f.release(reading)
	return file.Size()
}

func (f *cachedFile) ModTime() (time.Time, error) {
	file, err := f.acquire(reading)
	if err != nil {
		return time.Time{}, err
	}
	defer f.release(reading)
	return file.ModTime()
}
