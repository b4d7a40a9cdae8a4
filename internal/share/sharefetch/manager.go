package sharefetch

import (
	"context"
	"log/slog"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

// States reaches the share coordinators.
type States interface {
	Do(ctx context.Context, op share.Op, requests ...share.Request) []share.Result
}

// Options are what a Manager needs from its broker.
type Options struct {
	Image func() *metadata.Image
	// Settings are the broker's. Those that are used here cannot change while it runs.
	Settings config.Layers
	// Replica returns nil if the broker has no replica of a partition.
	Replica func(topic kmeta.UUID, partition int32) *replica.Partition
	States  States
	// DeadLetters writes the records that groups with a dead-letter topic give up.
	DeadLetters *deadletter.Writer
	// OnDeliveryLimit is told of records that are given up. It must not block.
	OnDeliveryLimit func(Undelivered)
	Log             *slog.Logger
}

// Undelivered are records that reached the delivery limit. Member had the last attempt.
type Undelivered struct {
	Group, Member, Topic string
	Partition            int32
	sharepartition.Range
}

// Stats are counts of this broker. Those from Acquired on are of records, since its start.
type Stats struct {
	Sessions, Partitions, Locked   int64
	Archiving                      int64 // records that wait for their dead letter
	BackingOff                     int64 // records that wait for their next delivery
	Acquired, Expired, Undelivered int64
	Acknowledged                   [sharepartition.Renew + 1]int64 // by type
}

// callsAtOnce bounds the loads of a broker, and the writes of a request, that wait for share coordinators at one time.
const callsAtOnce = 16

// A Manager holds a broker's share sessions and share partitions. It runs no goroutine while it has none.
type Manager struct {
	options Options
	limits  limits

	ctx    context.Context
	cancel context.CancelFunc
	work   sync.WaitGroup
	loads  chan struct{} // a semaphore

	resumer resumer
	givenUp givenUpTally

	acquired, expired, undelivered atomic.Int64
	acknowledged                   [sharepartition.Renew + 1]atomic.Int64

	// mu guards the maps and partition.users, and orders additions to work before Close.
	mu         lock.Mutex
	sessions   map[sessionKey]*session
	partitions map[share.Key]*partition
}

// NewManager returns a manager without sessions.
func NewManager(o Options) *Manager {
	m := &Manager{
		options: o, limits: limitsOf(o.Settings), loads: make(chan struct{}, callsAtOnce),
		sessions: map[sessionKey]*session{}, partitions: map[share.Key]*partition{},
	}
	m.ctx, m.cancel = context.WithCancel(context.Background())
	return m
}

// Close ends waiting fetches and background work. Records that are still acquired are available at the next leader.
func (m *Manager) Close() {
	m.mu.Lock()
	m.cancel()
	m.mu.Unlock()
	m.work.Wait()
	for _, p := range m.all() {
		p.mu.Lock()
		p.unload()
		p.mu.Unlock()
	}
}

// background runs f on a new goroutine, unless the manager is closed.
func (m *Manager) background(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	if m.ctx.Err() == nil {
		m.work.Go(f)
	}
}

func (m *Manager) all() []*partition {
	m.mu.Lock()
	defer m.mu.Unlock()
	return slices.Collect(maps.Values(m.partitions))
}

// use returns a share partition for a session or background work, which must call leave. keeps I4
func (m *Manager) use(key share.Key) *partition {
	m.mu.Lock()
	p := m.partitions[key]
	if p == nil {
		p = &partition{m: m, key: key, saving: newLongLock(), waiters: map[chan<- struct{}]struct{}{}}
		m.partitions[key] = p
	}
	p.users++
	m.mu.Unlock()
	return p
}

func (m *Manager) leave(p *partition) {
	p.mu.Lock()
	defer p.mu.Unlock()
	m.mu.Lock()
	defer m.mu.Unlock()
	p.users--
	m.forgetUnused(p)
}

// forgetUnused removes a share partition that nothing needs. p.mu and mu are held. keeps I4, I7
func (m *Manager) forgetUnused(p *partition) {
	if p.users == 0 && !p.backsOff() && m.partitions[p.key] == p {
		delete(m.partitions, p.key)
		p.unload()
	}
}

// Stats returns the current counts.
func (m *Manager) Stats() Stats {
	s := Stats{Acquired: m.acquired.Load(), Expired: m.expired.Load(), Undelivered: m.undelivered.Load()}
	for i := range s.Acknowledged {
		s.Acknowledged[i] = m.acknowledged[i].Load()
	}
	for _, p := range m.all() {
		p.mu.Lock()
		if p.state != nil {
			locked, _ := p.state.Locks()
			s.Partitions, s.Locked = s.Partitions+1, s.Locked+locked
			waiting, _ := p.state.Backoffs()
			s.BackingOff += waiting
			for _, l := range p.state.DeadLetters() {
				s.Archiving += l.Len()
			}
		}
		p.mu.Unlock()
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	s.Sessions = int64(len(m.sessions))
	return s
}
