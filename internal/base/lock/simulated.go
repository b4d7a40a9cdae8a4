//go:build invariants

package lock

import (
	"sync"

	"github.com/quire-log/quire/internal/base/invariants"
)

// Mutex behaves like sync.Mutex.
type Mutex struct {
	simulated condLock
	release   sync.Mutex
}

func (m *Mutex) Lock()         { m.inUse().Lock() }
func (m *Mutex) TryLock() bool { return m.inUse().TryLock() }
func (m *Mutex) Unlock()       { m.inUse().Unlock() }

func (m *Mutex) inUse() mutex {
	if invariants.Enabled {
		return &m.simulated
	}
	return &m.release
}

// RWMutex behaves like sync.RWMutex.
type RWMutex struct {
	simulated condLock
	release   sync.RWMutex
}

func (m *RWMutex) Lock()          { m.inUse().Lock() }
func (m *RWMutex) TryLock() bool  { return m.inUse().TryLock() }
func (m *RWMutex) Unlock()        { m.inUse().Unlock() }
func (m *RWMutex) RLock()         { m.inUse().RLock() }
func (m *RWMutex) TryRLock() bool { return m.inUse().TryRLock() }
func (m *RWMutex) RUnlock()       { m.inUse().RUnlock() }

func (m *RWMutex) inUse() rwMutex {
	if invariants.Enabled {
		return &m.simulated
	}
	return &m.release
}

type mutex interface {
	sync.Locker
	TryLock() bool
}

type rwMutex interface {
	mutex
	RLock()
	TryRLock() bool
	RUnlock()
}
