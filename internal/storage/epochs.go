package storage

import (
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An EpochEntry says where a leader epoch begins.
type EpochEntry = checkpoint.EpochEntry

// An EpochHistory lists leader epochs in ascending order. It is immutable.
type EpochHistory []EpochEntry

// An epochCache holds the leader epochs of a log. It changes under the log's mu, and is read and saved without it.
//
// The checkpoint is written lazily: an entry need not be durable before the recovery point passes its offset (I8).
// Until then recovery reads the epoch from the batches. An epoch without batches holds nothing that a follower could
// ask for, and OpenLog drops its entry anyway. So a new leader epoch costs no fsync, and an idle log needs none however
// often its leader changes. See docs/decisions/0002.
type epochCache struct {
	dir     *logfile.Dir
	entries atomic.Pointer[EpochHistory] // immutable

	// mu guards the fields below, and is held while the checkpoint is written. Each write takes the entries of its own time.
	mu           lock.Mutex
	saved        EpochHistory // the durable content of the checkpoint
	savedUnknown bool         // the checkpoint is unreadable or malformed, or a write of it failed
	closed       bool         // the directory may belong to another Log
}

func newEpochCache(dir *logfile.Dir) *epochCache {
	c := &epochCache{dir: dir}
	c.entries.Store(&EpochHistory{})
	return c
}

// load reads the checkpoint. Besides the errors of checkpoint.ReadEpochs, it rejects entries that do not increase.
func (c *epochCache) load() error {
	name := c.dir.Path(logfile.LeaderEpochs)
	l, err := checkpoint.ReadEpochs(c.dir.FS, name)
	if err != nil {
		c.savedUnknown = true
		return err
	}
	for i, e := range l {
		if e.Epoch < 0 || e.StartOffset < 0 || i > 0 && (e.Epoch <= l[i-1].Epoch || e.StartOffset <= l[i-1].StartOffset) {
			c.savedUnknown = true
			err := fmt.Errorf("epoch %d at %d is not increasing", e.Epoch, e.StartOffset)
			return &checkpoint.Error{File: name, Line: i + 3, Err: err}
		}
	}
	c.entries.Store(new(EpochHistory(l)))
	c.saved = l
	return nil
}

func (c *epochCache) list() EpochHistory { return *c.entries.Load() }

func (c *epochCache) latest() Epoch { return c.list().Latest() }

// Latest returns the newest leader epoch, or -1.
func (l EpochHistory) Latest() Epoch {
	if len(l) > 0 {
		return l[len(l)-1].Epoch
	}
	return -1
}

// withEpoch returns the list once offset start is in epoch e, and whether it changed. Entries of later epochs or offsets
// are dropped. An epoch that began earlier keeps its start: a replica that led without writing may fetch more of it.
func withEpoch(l EpochHistory, e Epoch, start Offset) (EpochHistory, bool) {
	n := len(l)
	for n > 0 && (l[n-1].Epoch > e || l[n-1].StartOffset > start || l[n-1].StartOffset == start && l[n-1].Epoch != e) {
		n--
	}
	if n > 0 && l[n-1].Epoch == e {
		return l[:n:n], n < len(l)
	}
	return append(l[:n:n], EpochEntry{Epoch: e, StartOffset: start}), true
}

// assign records that epoch e begins at start.
func (c *epochCache) assign(e Epoch, start Offset) {
	if l, changed := withEpoch(c.list(), e, start); changed {
		c.entries.Store(&l)
	}
}

// Below returns the entries that begin before offset.
func (l EpochHistory) Below(offset Offset) EpochHistory {
	n := len(l)
	for n > 0 && l[n-1].StartOffset >= offset {
		n--
	}
	return l[:n:n]
}

// truncateFromEnd drops the epochs that begin at or beyond end.
func (c *epochCache) truncateFromEnd(end Offset) {
	l := c.list().Below(end)
	c.entries.Store(&l)
}

// truncateFromStart drops the offsets below start.
func (c *epochCache) truncateFromStart(start Offset) {
	if l := c.list(); len(l) > 0 && l[0].StartOffset < start {
		l = startingAt(l, start)
		c.entries.Store(&l)
	}
}

// startingAt returns the entries from start on. The epoch that covers start begins there.
func startingAt(l EpochHistory, start Offset) EpochHistory {
	n := sort.Search(len(l), func(i int) bool { return l[i].StartOffset > start })
	if n == 0 {
		return l
	}
	return append([]EpochEntry{{Epoch: l[n-1].Epoch, StartOffset: start}}, l[n:]...)
}

// save durably writes the checkpoint, unless it already has the entries that begin below offset. After an error, such
// as a full disk, the next save tries again.
func (c *epochCache) save(offset Offset) error {
	lock.CheckFsync()
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.list()
	if !c.savedUnknown && slices.Equal(l.Below(offset), c.saved.Below(offset)) {
		return nil
	}
	if c.closed {
		return errClosed
	}
	if err := checkpoint.WriteEpochs(c.dir.FS, c.dir.Path(logfile.LeaderEpochs), l); err != nil {
		c.savedUnknown = true
		return err
	}
	c.saved, c.savedUnknown = l, false
	return nil
}

// extendInPlace spares save its work if the checkpoint only lacks new entries. After a crash in between, OpenLog may have to read all
// epochs from the batches.
func (c *epochCache) extendInPlace(offset Offset) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	l := c.list()
	if c.closed || c.savedUnknown || len(l.Below(offset)) <= len(c.saved) || !slices.Equal(l[:len(c.saved)], c.saved) {
		return nil
	}
	written, err := checkpoint.ExtendEpochs(c.dir.FS, c.dir.Path(logfile.LeaderEpochs), l)
	if err != nil {
		c.savedUnknown = true
	} else if written {
		c.saved = l
	}
	if vfs.Exhausted(err) { // save tries again
		return nil
	}
	return err
}

// saveUnlessFull is save, but ignores a full disk. It is for truncations, which OpenLog repeats from the log's own
// offsets.
func (c *epochCache) saveUnlessFull(offset Offset) error {
	if err := c.save(offset); err != nil && !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// close waits for a running write of the checkpoint, and refuses later ones.
func (c *epochCache) close() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.closed = true
}

// storeEpochs is saveUnlessFull for a log whose files are locked. Appends go on meanwhile.
func (l *Log) storeEpochs(offset Offset) error {
	return l.diskError(l.unlocked(func() error { return l.epochs.saveUnlessFull(offset) }))
}

// unsavedFrom returns the start of the first entry that the checkpoint may lack, at most offset.
func (c *epochCache) unsavedFrom(offset Offset) Offset {
	c.mu.Lock()
	defer c.mu.Unlock()
	for i, e := range c.list() {
		if c.savedUnknown || i >= len(c.saved) || c.saved[i] != e {
			return min(e.StartOffset, offset)
		}
	}
	return offset
}

// At returns the epoch in which offset was written, or -1 if that is not known.
func (l EpochHistory) At(offset Offset) Epoch {
	n := sort.Search(len(l), func(i int) bool { return l[i].StartOffset > offset })
	if n == 0 {
		return -1
	}
	return l[n-1].Epoch
}

// endOf answers OffsetForLeaderEpoch; the latest epoch ends at logEnd.
func (c *epochCache) endOf(e Epoch, logEnd Offset) (Epoch, Offset) {
	l := c.list()
	if e < 0 || len(l) == 0 {
		return -1, -1
	}
	n := sort.Search(len(l), func(i int) bool { return l[i].Epoch > e }) // the first later leader epoch
	switch {
	case n == len(l) && l[n-1].Epoch == e:
		return e, logEnd
	case n == len(l):
		return -1, -1
	case n == 0:
		return e, l[0].StartOffset
	}
	return l[n-1].Epoch, l[n].StartOffset
}
