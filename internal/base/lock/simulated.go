//go:build invariants

package lock

import "sync"

// Mutex behaves like sync.Mutex.
type Mutex struct{ rw RWMutex }

func (m *Mutex) Lock()         { m.rw.Lock() }
func (m *Mutex) TryLock() bool { return m.rw.TryLock() }
func (m *Mutex) Unlock()       { m.rw.Unlock() }

// RWMutex behaves like sync.RWMutex. A waiting writer keeps new readers out, so the same misuse deadlocks both.
// Waiters are served in order, because one that holds the lock in a loop would otherwise starve the others.
type RWMutex struct {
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
func (m *RWMutex) await(exclusive bool) {
	if m.changed.L == nil {
		m.changed.L = &m.mu
	}
	turn := m.arrived
	m.arrived++
	for turn != m.admitted || m.writer || exclusive && m.readers > 0 {
		m.changed.Wait()
	}
	m.admitted++
}

func (m *RWMutex) Lock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.writersWaiting++
	m.await(true)
	m.writersWaiting--
	m.writer = true
}

func (m *RWMutex) TryLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer || m.readers > 0 || m.arrived != m.admitted {
		return false
	}
	m.writer = true
	return true
}

func (m *RWMutex) Unlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if !m.writer {
		panic("lock: Unlock of an unlocked mutex")
	}
	m.writer = false
	m.changed.Broadcast()
}

func (m *RWMutex) RLock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.await(false)
	m.readers++
	m.changed.Broadcast() // the next in turn may be a reader too
}

func (m *RWMutex) TryRLock() bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.writer || m.writersWaiting > 0 {
		return false
	}
	m.readers++
	return true
}

func (m *RWMutex) RUnlock() {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.readers == 0 {
		panic("lock: RUnlock of an unlocked mutex")
	}
	m.readers--
	m.changed.Broadcast()
}
