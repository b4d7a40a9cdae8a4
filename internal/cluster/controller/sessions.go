package controller

import (
	"context"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
)

// sessions tracks the last heartbeat of each broker, since this controller became active.
type sessions struct {
	changed *watch.Value[struct{}]

	mu      lock.Mutex
	now     time.Duration // advanced by ticks, so that a pause of the controller expires no session
	brokers map[int32]session
}

type session struct {
	heardAt   time.Duration
	published metadata.Offset // the broker's metadata offset
}

func (s *sessions) reset() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.now = 0
	clear(s.brokers)
}

func (s *sessions) tick() {
	s.mu.Lock()
	s.now += liveness.Tick
	s.mu.Unlock()
	s.changed.Store(struct{}{})
}

func (s *sessions) touch(id int32, published metadata.Offset) {
	s.mu.Lock()
	s.brokers[id] = session{s.now, published}
	s.mu.Unlock()
	s.changed.Store(struct{}{})
}

func (s *sessions) end(id int32) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.brokers, id)
}

// valid reports whether a broker has an unexpired session. An unfenced broker gets a new session when the controller becomes active.
func (s *sessions) valid(b *metadata.Broker, timeout time.Duration) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	last, heard := s.brokers[b.ID]
	return (heard || !b.Fenced) && s.now-last.heardAt < timeout
}

func (s *sessions) published(id int32) metadata.Offset {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.brokers[id].published
}

func (c *Controller) sessionTimeout() time.Duration {
	return c.static("broker.session.timeout.ms").Duration(time.Millisecond)
}

// publishWaitMax bounds how long one slow broker delays the answer to an admin request.
const publishWaitMax = 2 * time.Second

// awaitBrokers waits until the live Quire brokers have published the newest image, so that a client
// finds its change on whichever broker it asks next.
func (c *Controller) awaitBrokers(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, publishWaitMax)
	defer cancel()
	offset := c.Image().Offset()
	// The change is committed, whether the wait times out or not.
	_, _ = c.sessions.changed.Await(ctx, func(struct{}) bool {
		for b := range c.Image().Brokers() {
			live := b.Active() && !c.Image().IsUnfit(b.ID) && c.options.Liveness.Contact(b) == liveness.Alive
			if live && c.sessions.published(b.ID) < offset {
				return !c.active()
			}
		}
		return true
	})
}

func (c *Controller) hasRemoteBrokers(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if !c.options.Liveness.Local(b) {
			return true
		}
	}
	return false
}

// pause waits for d, and then until a broker of another process is registered. It reports whether the controller is still open.
func (c *Controller) pause(d time.Duration) bool {
	timing.Sleep(c.ctx, d)
	_, err := c.quorum.Log().State().Await(c.ctx, func(s metalog.State) bool { return c.hasRemoteBrokers(s.Image) })
	return err == nil && c.ctx.Err() == nil
}

// runSessions fences dead brokers, one at a time, so that each fencing is decided on the result of the previous one.
func (c *Controller) runSessions() {
	defer c.options.Liveness.Wait()
	timeout := c.sessionTimeout()
	reach := &reachability{c: c, timeout: timeout}
	for ticks, retryAt := 0, 0; c.pause(timing.UntilTick(c.options.NodeID, liveness.Tick)); ticks++ {
		if ticks%10 == 0 {
			reach.review()
			c.ballots.forgetDecided(c.Image())
		}
		c.options.Liveness.Tick(c.ctx)
		c.sessions.tick()
		c.fenceDeadBrokers(timeout, reach)
		if v, due := c.options.Liveness.DueVerdict(); due && ticks >= retryAt && c.active() && !c.storeVerdict(v, reach) {
			retryAt = ticks + 10
		}
	}
}

// fenceDeadBrokers fences brokers until none is dead, a write fails, or another voter takes over.
func (c *Controller) fenceDeadBrokers(timeout time.Duration, reach *reachability) {
	for c.active() {
		dead, why := c.findDead(c.Image(), timeout)
		if dead == nil {
			return
		}
		sessionExpired := !c.sessions.valid(dead, timeout)
		if sessionExpired && reach.yieldsBeforeFencing() {
			return
		}
		err := c.write(c.ctx, func(d draft) ([]kmeta.Record, error) {
			dead, why = c.findDead(d.img, timeout)
			if dead == nil {
				return nil, nil
			}
			c.options.Liveness.Fenced(dead)
			c.fencedAt.Store(int64(d.next))
			return c.fence(d.img, dead), nil
		})
		if err != nil {
			c.fencedAt.Store(int64(c.Image().Offset())) // the offset that the decision stored may never be written
			c.logger.Warn("cannot fence a broker", "error", err)
			timing.Sleep(c.ctx, 10*liveness.Tick)
			return
		}
		if dead != nil {
			guard.Fence.Warn(c.logger, "fenced a broker", "broker", dead.ID, "cause", why)
		}
	}
}

// findDead returns an unfenced broker that should be fenced, and why.
func (c *Controller) findDead(img *metadata.Image, timeout time.Duration) (*metadata.Broker, string) {
	for b := range img.Brokers() {
		if b.Fenced || c.options.Liveness.Local(b) {
			continue
		}
		if cause := c.options.Liveness.Dead(b); cause != "" {
			return b, cause
		}
		if !c.sessions.valid(b, timeout) {
			return b, "no heartbeat within broker.session.timeout.ms"
		}
	}
	return nil, ""
}
