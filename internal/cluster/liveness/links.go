package liveness

import (
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Each broker keeps asking each other one for an empty answer. Coordinators need links over which nothing is replicated, and the links of
// an unfit broker carry nothing else that would show their repair.

const (
	linkCheckInterval = 400 * time.Millisecond
	// linkBrokenAfter is how long a check must be without an answer for the link to be reported.
	linkBrokenAfter = 500 * time.Millisecond
)

// A link leads to another broker's inter-broker listener.
type link struct {
	stop      context.CancelFunc
	askedAt   atomic.Pointer[time.Time] // the first check since the last answer, or nil
	roundTrip atomic.Int64              // see roundTrips.distance
	neededAt  time.Time                 // see NoteUnanswered; guarded by Sensor.mu
}

func (l *link) broken() bool {
	at := l.askedAt.Load()
	return at != nil && time.Since(*at) >= linkBrokenAfter
}

// Reaches reports whether the link to a broker is watched, and works.
func (s *Sensor) Reaches(broker int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[broker] != nil && !s.links[broker].broken()
}

// Misses reports whether the link to a broker is watched, and broken.
func (s *Sensor) Misses(broker int32) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.links[broker] != nil && s.links[broker].broken()
}

// WatchLinks checks the links to all other active or unfit brokers, until ctx ends.
func (s *Sensor) WatchLinks(ctx context.Context, self int32, images *watch.Value[*metadata.Image], brokers *peer.Brokers) {
	var checks sync.WaitGroup
	defer checks.Wait()
	for ctx.Err() == nil {
		img, changed := images.Watch()
		s.published.Store(int64(img.Offset()))
		judged := img.JudgesFitness()
		wanted := func(id int32) bool { return judged && id != self && (img.Broker(id).Active() || img.IsUnfit(id)) }
		s.mu.Lock()
		for id, l := range s.links {
			if !wanted(id) {
				l.stop()
				delete(s.links, id)
			}
		}
		for b := range img.Brokers() {
			if wanted(b.ID) && s.links[b.ID] == nil {
				checking, stop := context.WithCancel(ctx)
				l := &link{stop: stop}
				s.links[b.ID] = l
				checks.Go(func() { l.check(checking, self, b.ID, brokers) })
			}
		}
		s.mu.Unlock()
		select {
		case <-changed:
		case <-ctx.Done():
		}
	}
}

// check runs until ctx ends. The dialer bounds each wait.
func (l *link) check(ctx context.Context, self, other int32, brokers *peer.Brokers) {
	var conn *peer.Conn
	var took roundTrips
	for timing.Sleep(ctx, timing.UntilTick(self, linkCheckInterval)) {
		l.askedAt.CompareAndSwap(nil, new(time.Now()))
		var err error
		if conn == nil {
			conn, err = brokers.Connect(ctx, other)
		} else if _, err = conn.Request(ctx, &private.Message{APIKey: private.LinkKey}); err != nil {
			conn = nil // Request has closed it
		}
		if err == nil {
			took = took.with(time.Since(*l.askedAt.Swap(nil)))
			l.roundTrip.Store(int64(took.distance()))
		}
	}
	if conn != nil {
		conn.Close()
	}
}
