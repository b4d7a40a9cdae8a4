package vfs

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"sync/atomic"
)

// AfterCrash cuts the power, and returns the file system that the next start finds. Synced bytes and names survive.
// seed decides whether each unsynced change is kept, lost or torn. Where a file's size survives without its data, the
// file holds zeros or garbage. The result has the same capacity, but no locks, injected failures or scheduled crash.
// From now on m fails every operation with ErrCrashed. Calling AfterCrash again with another seed gives another outcome
// of the same crash.
func (m *Mem) AfterCrash(seed uint64) *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.crashed = true
	return m.survivor(&crash{rng: rand.New(rand.NewPCG(seed, 0x7175697265))})
}

// Synced returns what a power cut at this moment would leave if it lost every unsynced change. m goes on working, so a test can check
// a promise of durability when it is made.
func (m *Mem) Synced() *Mem {
	m.mu.Lock()
	defer m.mu.Unlock()
	return m.survivor(&crash{rng: rand.New(rand.NewPCG(0, 0)), losesAll: true})
}

// survivor returns one outcome of a power cut. mu is held.
func (m *Mem) survivor(c *crash) *Mem {
	c.names, c.at = map[*node]map[string]*node{}, map[*node]dirEntry{}
	after := NewMem()
	after.capacity, after.filled = m.capacity, m.filled

	mode := c.lossMode()
	cut := c.rng.IntN(len(m.nameOps) + 1)
	for i, op := range m.nameOps {
		switch {
		case op.done:
		case c.keeps(mode, i < cut):
			c.removeEntry(op.node)
			op.applyTo(c.disk)
			if op.setDir != nil {
				c.at[op.node] = dirEntry{op.setDir, op.setName}
			}
		case op.clearDir != nil && c.disk(op.clearDir)[op.clearName] == op.node:
			c.at[op.node] = dirEntry{op.clearDir, op.clearName}
		}
	}
	after.root = c.dir(m.root)
	after.used = c.used
	return after
}

// A crash is one outcome of a power cut.
type crash struct {
	rng      *rand.Rand
	losesAll bool
	// names holds the surviving entries of each directory that has been looked at.
	names map[*node]map[string]*node
	// at is each node's current entry, as far as the operations show it. If an earlier rename of a node is lost and a
	// later one kept, the node must not end up under both names.
	at   map[*node]dirEntry
	used int64
}

type dirEntry struct {
	dir  *node
	name string
}

// A lossMode says which pending changes survive, for one file or for all names. The two extremes are chosen often,
// because they find the most bugs.
type lossMode int

const (
	allLost lossMode = iota
	allKept
	eachAtRandom // each change is decided on its own
	firstKept    // the changes before a random one survive and that one is torn, as on a disk that writes in order
)

func (c *crash) lossMode() lossMode {
	if c.losesAll {
		return allLost
	}
	return lossMode(c.rng.IntN(4))
}

// keeps decides whether a change of names survives. beforeCut says whether it is one that firstKept keeps.
func (c *crash) keeps(mode lossMode, beforeCut bool) bool {
	switch mode {
	case allLost:
		return false
	case allKept:
		return true
	case firstKept:
		return beforeCut
	}
	return c.rng.IntN(2) == 0
}

func (c *crash) disk(dir *node) map[string]*node {
	names, ok := c.names[dir]
	if !ok {
		names = maps.Clone(dir.durable)
		c.names[dir] = names
	}
	return names
}

func (c *crash) removeEntry(n *node) {
	if p, ok := c.at[n]; ok {
		if names := c.disk(p.dir); names[p.name] == n {
			delete(names, p.name)
		}
		delete(c.at, n)
	}
}

// dir returns what survives of directory d.
func (c *crash) dir(d *node) *node {
	survivor := newDir(d.perm)
	survivor.mtime = d.mtime
	names := c.disk(d)
	for _, name := range slices.Sorted(maps.Keys(names)) { // sorted, so that a seed always gives the same outcome
		n := names[name]
		var child *node
		if n.dir {
			child = c.dir(n)
		} else {
			child = c.file(n)
		}
		survivor.entries[name], survivor.durable[name] = child, child
	}
	return survivor
}

// file returns what survives of file n.
func (c *crash) file(n *node) *node {
	disk := n.onDisk.clone()
	switch mode := c.lossMode(); {
	case len(n.writes) == 0 || mode == allLost:
	case mode == allKept:
		for _, op := range n.writes {
			disk.apply(op)
		}
	case mode == firstKept:
		cut := c.rng.IntN(len(n.writes))
		for _, op := range n.writes[:cut] {
			disk.apply(op)
		}
		c.tear(&disk, n.writes[cut])
	default:
		for _, op := range n.writes {
			switch c.rng.IntN(4) {
			case 0, 1:
				disk.apply(op)
			case 2:
				c.tear(&disk, op)
			default:
				c.loseData(&disk, op)
			}
		}
	}
	survivor := &node{perm: n.perm, mtime: n.mtime, links: 1, visible: disk, onDisk: disk.clone(), preallocated: n.preallocated}
	c.used += disk.bytes() + n.preallocated
	return survivor
}

// tear applies only a part of op: usually its beginning, sometimes its end.
func (c *crash) tear(disk *pages, op fileOp) {
	if op.data == nil {
		if c.rng.IntN(2) == 0 {
			disk.apply(op)
		}
		return
	}
	cut := c.rng.IntN(len(op.data) + 1)
	if c.rng.IntN(4) == 0 {
		if op.off+int64(cut) > disk.size {
			c.loseData(disk, fileOp{op.off, op.data[:cut]})
		}
		disk.apply(fileOp{op.off + int64(cut), op.data[cut:]})
		return
	}
	if cut > 0 {
		disk.apply(fileOp{op.off, op.data[:cut]})
	}
	c.loseData(disk, op)
}

// loseData drops the part of op that lies beyond the end of the file. The file may still grow to op's end, filled with
// zeros or with garbage that stands for the disk's old content.
func (c *crash) loseData(disk *pages, op fileOp) {
	from, to := max(disk.size, op.off), op.off+int64(len(op.data))
	if from >= to || op.data == nil {
		return
	}
	switch c.rng.IntN(3) {
	case 0:
		disk.truncate(to)
	case 1:
		garbage := make([]byte, to-from)
		for i := range garbage {
			garbage[i] = byte(c.rng.Uint32())
		}
		disk.apply(fileOp{from, garbage})
	}
}

// cacheIDs numbers the directories of all Mems.
var cacheIDs atomic.Uint64

// CacheID differs for each outcome of a power cut, and for a directory that was created again.
func (m *Mem) CacheID(dir string) (string, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	n, err := m.walk(split(dir))
	if err != nil {
		return "", pathError("stat", dir, err)
	}
	if n.cacheID == "" {
		n.cacheID = fmt.Sprintf("%016x", cacheIDs.Add(1))
	}
	return n.cacheID, nil
}
