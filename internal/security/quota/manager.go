package quota

import (
	"fmt"
	"hash/crc32"
	"maps"
	"math"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/metadata"
)

// keeps I3
const (
	sensorsMax    = 100_000 // further client ids share their user's sensor, and further addresses one sensor
	nameBytesMax  = 256
	sensorIdleMax = time.Hour
	sweepInterval = time.Minute
)

// A Manager enforces the quotas on one node. It is safe for concurrent use.
type Manager struct {
	image                    func() *metadata.Image
	windows, mutationWindows Windows
	limits                   atomic.Pointer[limits]
	hosts                    atomic.Pointer[map[string]string] // the host name of an ip entity, by address

	mu      sync.Mutex
	sensors map[Subject]*sensor
	swept   time.Time
}

// A Subject is a client under one quota.
type Subject struct {
	Kind Kind
	Client
}

// NewManager returns a Manager that follows image.
func NewManager(image func() *metadata.Image, windows, mutationWindows Windows) *Manager {
	return &Manager{image: image, windows: windows, mutationWindows: mutationWindows, sensors: map[Subject]*sensor{}}
}

// Enabled reports whether any quota is set.
func (m *Manager) Enabled() bool { return m != nil && m.image().HasQuotas() }

func (m *Manager) find(kind Kind, c Client) (float64, Client, bool) {
	if !m.Enabled() {
		return 0, c, false
	}
	l, img := m.limits.Load(), m.image()
	if l == nil || l.version != img.QuotasVersion() {
		l = newLimits(img)
		m.limits.Store(l)
	}
	if kind == Connections {
		limit, ok := l.findAddress(c.IP, m.hostOf(c.IP))
		return limit, c, ok
	}
	return l.find(kind, c)
}

// measure runs use on the client's sensor, if it has a quota, and returns the throttle time. keeps I1
func (m *Manager) measure(kind Kind, c Client, now time.Time, use func(s *sensor, limit float64) time.Duration) time.Duration {
	limit, c, ok := m.find(kind, c)
	if !ok {
		return 0
	}
	key := Subject{kind, Client{shorten(c.User), shorten(c.ID), c.IP}}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweep(now)
	if m.sensors[key] == nil && len(m.sensors) >= sensorsMax {
		key.ID, key.IP = "", ""
	}
	s := m.sensors[key]
	if s == nil {
		s = &sensor{}
		m.sensors[Subject{kind, Client{strings.Clone(key.User), strings.Clone(key.ID), key.IP}}] = s
	}
	wait := use(s, limit)
	s.used, s.throttled = now, s.throttled+wait
	if wait > 0 {
		s.held.add(wait, limit, now)
	}
	return wait
}

func shorten(name string) string {
	if len(name) <= nameBytesMax {
		return name
	}
	return fmt.Sprintf("%s...%08x", name[:nameBytesMax], crc32.ChecksumIEEE([]byte(name)))
}

func (m *Manager) sweep(now time.Time) {
	if now.Sub(m.swept) >= sweepInterval {
		m.swept = now
		maps.DeleteFunc(m.sensors, func(_ Subject, s *sensor) bool { return now.Sub(s.used) > sensorIdleMax })
	}
}

// Produced counts the bytes of a produce request and returns its throttle time.
func (m *Manager) Produced(c Client, bytes int64, now time.Time) time.Duration {
	return m.measure(Produce, c, now, func(s *sensor, limit float64) time.Duration {
		return s.record(m.windows, limit, float64(bytes), now)
	})
}

// Fetch counts the bytes of a connection's fetch response. If it returns a throttle time, they are not counted and must not be sent.
func (m *Manager) Fetch(c Client, conn uint64, bytes int64, now time.Time) time.Duration {
	return m.measure(Fetch, c, now, func(s *sensor, limit float64) time.Duration {
		return s.fetch(m.windows, limit, float64(bytes), conn, now)
	})
}

// Fetched counts the bytes of a response that is sent whatever the quota, and returns its throttle time.
func (m *Manager) Fetched(c Client, bytes int64, now time.Time) time.Duration {
	return m.measure(Fetch, c, now, func(s *sensor, limit float64) time.Duration {
		return s.record(m.windows, limit, float64(bytes), now)
	})
}

// FetchBytesMax is the largest fetch response that the client's quota can admit.
func (m *Manager) FetchBytesMax(c Client) int32 {
	limit, _, ok := m.find(Fetch, c)
	if !ok {
		return math.MaxInt32
	}
	return int32(min(limit*m.windows.seconds(m.windows.Count-1), math.MaxInt32))
}

// Handled counts the time spent on a request and returns its throttle time, which is at most one window.
func (m *Manager) Handled(c Client, busy time.Duration, now time.Time) time.Duration {
	return m.measure(RequestTime, c, now, func(s *sensor, limit float64) time.Duration {
		return min(s.record(m.windows, limit, 100*busy.Seconds(), now), m.windows.Size)
	})
}

// Mutate counts created or deleted partitions and returns the throttle time. If strict, a throttle time means that
// they are not counted and the mutation must be refused.
func (m *Manager) Mutate(c Client, partitions int, strict bool, now time.Time) time.Duration {
	return m.measure(Mutations, c, now, func(s *sensor, limit float64) time.Duration {
		return s.take(m.mutationWindows, limit, float64(partitions), strict, now)
	})
}

// Connect counts a new connection. If it returns a time, the connection is not counted and must be closed after it.
func (m *Manager) Connect(ip netip.Addr, now time.Time) time.Duration {
	return m.measure(Connections, Client{IP: ip.String()}, now, func(s *sensor, limit float64) time.Duration {
		return min(s.admit(m.windows, limit, 1, now), m.windows.Size)
	})
}

// Throttled returns the total throttle time of each recently active client that has any.
func (m *Manager) Throttled(now time.Time) map[Subject]time.Duration {
	if m == nil {
		return nil
	}
	m.mu.Lock()
	defer m.mu.Unlock()
	m.sweep(now)
	all := map[Subject]time.Duration{}
	for key, s := range m.sensors {
		if s.throttled > 0 {
			all[key] = s.throttled
		}
	}
	return all
}
