package wire

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

func limit(s *Server, change func(*ConnectionLimits)) {
	l := s.ConnectionLimits()
	change(&l)
	s.SetConnectionLimits(l)
}

func TestListenerQuotaAndOverrides(t *testing.T) {
	guardtest.Expect(t, guard.ConnectionLimit)
	s, address, _ := serve(t, echoAPIs, Limits{})
	limit(s, func(l *ConnectionLimits) {
		l.Max, l.Exempt = 0, []string{"PLAINTEXT"}
		l.PerIP, l.PerIPOverrides = 0, map[netip.Addr]int{netip.MustParseAddr("127.0.0.1"): 5}
		l.Listeners = map[string]ConnectionQuota{"PLAINTEXT": {1, Unlimited}}
	})
	a, b := dial(t, address), dial(t, address)
	b.Write(frame(metadata("t"), 1))
	a.Write(frame(metadata("t"), 1))
	readFrame(t, a)
	s.mu.Lock()
	if s.hasSlot("PLAINTEXT") || s.hasSlot("OTHER") || len(s.conns) != 1 {
		t.Errorf("a slot is free with %d connections", len(s.conns))
	}
	s.mu.Unlock()
	a.Close()
	readFrame(t, b)
}

func TestCreationRate(t *testing.T) {
	s, now := NewServer(nil, Limits{}, nil), time.Unix(1, 0)
	limit(s, func(l *ConnectionLimits) {
		l.CreationRate, l.Listeners = 4, map[string]ConnectionQuota{"A": {Unlimited, 2}}
	})
	var got []time.Duration
	for _, listener := range []string{"A", "A", "A", "B", "B"} {
		got = append(got, s.creationDelay(listener, now))
	}
	if want := []time.Duration{0, 0, time.Second / 2, 0, time.Second / 4}; !slices.Equal(got, want) {
		t.Errorf("delays %v, want %v", got, want)
	}
}
