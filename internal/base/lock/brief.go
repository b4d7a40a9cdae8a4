package lock

import (
	"sync"

	"github.com/quire-log/quire/internal/base/invariants"
)

// A Brief is a Mutex whose holder must not wait for an fsync. Builds with invariants check that. The goroutine that locks it unlocks it.
type Brief struct{ mu Mutex }

func (b *Brief) Lock() {
	b.mu.Lock()
	if invariants.Enabled {
		holders.add(counts{held: 1})
	}
}

func (b *Brief) TryLock() bool {
	locked := b.mu.TryLock()
	if invariants.Enabled && locked {
		holders.add(counts{held: 1})
	}
	return locked
}

func (b *Brief) Unlock() {
	if invariants.Enabled {
		holders.add(counts{held: -1})
	}
	b.mu.Unlock()
}

// CheckFsync precedes an fsync, or a wait for a lock that is held during fsyncs. It fails if the caller holds a Brief without an Excuse.
func CheckFsync() {
	if invariants.Enabled && holders.unexcused() {
		invariants.Fail("storage I42: a goroutine waits for an fsync while it holds a lock that appends or reads need")
	}
}

// An Excuse names a reason to fsync with a Brief held.
type Excuse string

// Begin lets the calling goroutine do that until End. Excuses may nest.
func (Excuse) Begin() {
	if invariants.Enabled {
		holders.add(counts{excuses: 1})
	}
}

// End undoes Begin.
func (Excuse) End() {
	if invariants.Enabled {
		holders.add(counts{excuses: -1})
	}
}

// holders has the goroutines that hold a Brief or have an Excuse.
var holders holderTable

type holderTable struct {
	mu          sync.Mutex
	byGoroutine map[uintptr]counts
}

type counts struct{ held, excuses int }

// add changes the counts of the calling goroutine.
func (t *holderTable) add(change counts) {
	id := goroutine()
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.byGoroutine == nil {
		t.byGoroutine = map[uintptr]counts{}
	}
	was := t.byGoroutine[id]
	if now := (counts{was.held + change.held, was.excuses + change.excuses}); now == (counts{}) {
		delete(t.byGoroutine, id)
	} else {
		t.byGoroutine[id] = now
	}
}

func (t *holderTable) unexcused() bool {
	id := goroutine()
	t.mu.Lock()
	defer t.mu.Unlock()
	c := t.byGoroutine[id]
	return id != 0 && c.held > 0 && c.excuses == 0
}
