//go:build invariants

package lock

import "sync"

// A condLock behaves like sync.RWMutex. A waiting writer keeps new readers out, so the same misuse deadlocks both.
// Waiters are served in order, because one that holds the lock in a loop would otherwise starve the others.
type condLock struct {
	mu      sync.Mutex
	changed sync.Cond
	writer  bool
	readers int
	// writersWaiting lets TryRLock fail only because of a writer.
	writersWaiting int
	// arrived numbers the callers of Lock and RLock, and admitted counts those that have got the lock.
	arrived, admitted uint64
}

// await waits for the caller's turn. m.mu is held.
func (m *condLock) await(exclusive bool) {
	if m.changed.L == nil {
		m.changed.L = &m.mu
	}
	turn := m.arrived
	m.arrived++
	for turn != m.admitted || m.writer || (exclusive && m.readers > 0) {
		m.changed.Wait()
	}
	m.admitted++
}

func (m *condLock) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writersWaiting++
	m.await(true)
	m.writersWaiting--
	m.writer = true
}

func (m *condLock) TryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer || m.readers > 0 || m.arrived != m.admitted {
		return false
	}
	m.writer = true
	return true
}

func (m *condLock) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.writer {
		panic("lock: Unlock of an unlocked mutex")
	}
	m.writer = false
	m.changed.Broadcast()
}

func (m *condLock) RLock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.await(false)
	m.readers++
	m.changed.Broadcast() // the next in turn may be a reader too
}

func (m *condLock) TryRLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer || m.writersWaiting > 0 {
		return false
	}
	m.readers++
	return true
}

func (m *condLock) RUnlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readers == 0 {
		panic("lock: RUnlock of an unlocked mutex")
	}
	m.readers--
	m.changed.Broadcast()
}
