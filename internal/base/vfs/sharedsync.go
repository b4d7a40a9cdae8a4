package vfs

import (
	"io/fs"
	"path"

	"github.com/quire-log/quire/internal/base/lock"
)

// A volume is a file system that can make all its changes durable in one call.
type volume interface {
	// holds reports whether name is on the volume.
	holds(name string) bool
	// sync makes every change durable that was made before the call.
	sync() error
	// writeError returns the error that f.Sync would report for the writes that sync has covered.
	writeError(f File) error
	Close() error
}

// A volumeFS can open the volume that holds a directory. It returns nil if that volume's sync is not as good as fsyncs.
type volumeFS interface {
	openVolume(dir string) volume
}

// ShareSyncs serves the fsyncs of files and directories below dir with syncs of the whole volume, until end is called.
// Each fsync keeps its meaning: it waits for a sync that began after it was called, and returns its own file's error.
// That pays only if hundreds of fsyncs wait at once. end is nil if the system cannot do it.
//
// If a sync of the volume fails, each file is fsynced by itself again, and end returns the error.
func (c *Cache) ShareSyncs(dir string) (end func() error) {
	fsys, ok := c.FS.(volumeFS)
	if !ok {
		return nil
	}
	v := fsys.openVolume(dir)
	if v == nil {
		return nil
	}
	dir = path.Clean(dir)
	s := &sharedSync{volume: v}
	c.sharedSyncs.Store(dir, s)
	return func() error {
		c.sharedSyncs.CompareAndDelete(dir, s)
		return s.end()
	}
}

// syncShared makes name durable by a sync of its volume, which it returns. It returns nil if name needs its own fsync.
func (c *Cache) syncShared(name string) volume {
	for dir := name; ; dir = path.Dir(dir) {
		if found, ok := c.sharedSyncs.Load(dir); ok {
			if s := found.(*sharedSync); s.volume.holds(name) && s.wait() {
				return s.volume
			}
			return nil
		}
		if dir == path.Dir(dir) {
			return nil
		}
	}
}

// syncFile makes the open file that is now called name durable.
func (c *Cache) syncFile(name string, f File) error {
	if v := c.syncShared(name); v != nil {
		return v.writeError(f)
	}
	return f.Sync()
}

// A sharedSync runs one sync of a volume at a time. All who arrive during one share the next.
type sharedSync struct {
	volume volume

	running lock.Mutex // held during a sync, and guards err; taken before mu
	err     error      // why no more syncs run

	mu   lock.Mutex // guards next
	next *syncRound // the one that has not begun yet, or nil
}

type syncRound struct {
	done chan struct{}
	ok   bool
}

// wait reports whether a sync that began after the call has succeeded.
func (s *sharedSync) wait() bool {
	s.mu.Lock()
	first := s.next == nil
	if first {
		s.next = &syncRound{done: make(chan struct{})}
	}
	round := s.next
	s.mu.Unlock()
	if first {
		s.run(round)
	}
	<-round.done
	return round.ok
}

func (s *sharedSync) run(round *syncRound) {
	s.running.Lock()
	defer s.running.Unlock()
	s.mu.Lock()
	s.next = nil
	s.mu.Unlock()
	if s.err == nil {
		s.err = s.volume.sync()
	}
	round.ok = s.err == nil
	close(round.done)
}

func (s *sharedSync) end() error {
	s.running.Lock()
	defer s.running.Unlock()
	err := s.err
	s.err = fs.ErrClosed
	_ = s.volume.Close() // it was only read
	return err
}
