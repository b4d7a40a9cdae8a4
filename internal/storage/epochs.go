package storage

import (
	"fmt"
	"slices"
	"sort"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/checkpoint"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An EpochEntry says where a leader epoch begins.
type EpochEntry = checkpoint.EpochEntry

// An EpochHistory lists leader epochs in ascending order. It is immutable.
type EpochHistory []EpochEntry

// An epochCache knows the leader epochs of a log. One goroutine at a time changes it (the log's mu), any number reads.
//
// It is written behind: a line need not be durable before the recovery point passes its offset (I8). Until then the batches
// at and after that offset tell the same, each by its own epoch, and a recovery reads them; if there are none, the leader epoch left
// nothing that anybody could ask for, and Open drops its line anyhow. So to begin a leader epoch costs no fsync, and a log that
// nobody writes to none at all, however often its leader changes. See docs/decisions/0002.
type epochCache struct {
	at      *logfile.Dir
	entries atomic.Pointer[EpochHistory] // immutable
	file    EpochHistory                 // what the file says, durably
	unknown bool                         // what the file says is not known, or makes no sense
}

func newEpochCache(at *logfile.Dir) *epochCache {
	c := &epochCache{at: at}
	c.entries.Store(&EpochHistory{})
	return c
}

// load reads the file. Errors are as ReadEpochs's; entries that do not rise are an error, too.
func (c *epochCache) load() error {
	name := c.at.Path(logfile.LeaderEpochs)
	l, err := checkpoint.ReadEpochs(c.at.FS, name)
	if err != nil {
		c.unknown = true
		return err
	}
	for i, e := range l {
		if e.Epoch < 0 || e.StartOffset < 0 || i > 0 && (e.Epoch <= l[i-1].Epoch || e.StartOffset <= l[i-1].StartOffset) {
			c.unknown = true
			return &checkpoint.Error{File: name, Line: i + 3, Err: fmt.Errorf("epoch %d at %d is not increasing", e.Epoch, e.StartOffset)}
		}
	}
	c.entries.Store(new(EpochHistory(l)))
	c.file = l
	return nil
}

func (c *epochCache) list() EpochHistory { return *c.entries.Load() }

func (c *epochCache) latest() Epoch {
	if l := c.list(); len(l) > 0 {
		return l[len(l)-1].Epoch
	}
	return -1
}

// assigned returns the list once offset start is in epoch e, and whether it changed. Entries of later epochs or offsets
// are dropped. An epoch that began earlier keeps its start: a replica that led without writing may fetch more of it.
func assigned(l EpochHistory, e Epoch, start Offset) (EpochHistory, bool) {
	n := len(l)
	for n > 0 && (l[n-1].Epoch > e || l[n-1].StartOffset > start || l[n-1].StartOffset == start && l[n-1].Epoch != e) {
		n--
	}
	if n > 0 && l[n-1].Epoch == e {
		return l[:n:n], n < len(l)
	}
	return append(l[:n:n], EpochEntry{Epoch: e, StartOffset: start}), true
}

// assign begins a leader epoch at start, or finds out while recovering that it began there.
func (c *epochCache) assign(e Epoch, start Offset) {
	if l, changed := assigned(c.list(), e, start); changed {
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

// cutEnd forgets the leader epochs that begin at or beyond end.
func (c *epochCache) cutEnd(end Offset) {
	l := c.list().Below(end)
	c.entries.Store(&l)
}

// cutStart forgets the offsets below start.
func (c *epochCache) cutStart(start Offset) {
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

// save makes the file right, and durable, as far as lines that begin below offset are concerned: nothing is written if it is.
// After an error, of a full disk above all, the next save tries again.
func (c *epochCache) save(offset Offset) error {
	l := c.list()
	if !c.unknown && slices.Equal(l.Below(offset), c.file.Below(offset)) {
		return nil
	}
	if err := checkpoint.WriteEpochs(c.at.FS, c.at.Path(logfile.LeaderEpochs), l); err != nil {
		c.unknown = true
		return err
	}
	c.file, c.unknown = l, false
	return nil
}

// saveIfRoom is save for cuts, which Open would make again from the log itself: a full disk doesn't keep them from happening.
func (c *epochCache) saveIfRoom(offset Offset) error {
	if err := c.save(offset); err != nil && !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// unsavedFrom is where the first line begins that the file may lack, at most offset.
func (c *epochCache) unsavedFrom(offset Offset) Offset {
	for i, e := range c.list() {
		if c.unknown || i >= len(c.file) || c.file[i] != e {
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

// endOf answers OffsetForLeaderEpoch; logEnd is where the latest leader epoch ends for now.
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
