package sharefetch

import (
	"errors"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/coordinator/share"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/share/sharepartition"
	"github.com/quire-log/quire/internal/storage"
)

// A partition is a share partition on its leader.
type partition struct {
	m     *Manager
	key   share.Key
	users int // sessions and background work; guarded by Manager.mu

	// saving is held during a call to the share coordinator. The changes of all who wait for it share the next write.
	saving longLock

	// mu guards the fields below and the state machine. Batch headers are read under it, with a short wait for remote ones.
	mu      lock.Mutex
	state   *loadedState // nil until it is loaded
	waiters map[chan<- struct{}]struct{}

	// Nothing is delivered until a load has started after the last request for one.
	loadsWanted, loadsDone int
	loading                bool
	loadErr                error
	retryAt                time.Time // until then, loadErr stands

	timer   *time.Timer // ends locks and back-offs, and saves changes that no request waits for
	timerAt time.Time   // zero: not set
	ticking bool        // the timer's save is in progress

	archiving bool // a goroutine writes dead letters
}

// A loadedState lives for one leader epoch and one state epoch.
type loadedState struct {
	*sharepartition.Partition
	leaderEpoch replica.Epoch
	stateEpoch  int32
	savedStart  int64
	meter       storage.BacklogMeter
}

// leader returns the replica if this broker leads it, and discards the state of an earlier epoch. mu is held. keeps I1
func (p *partition) leader() (*replica.Partition, error) {
	r := p.m.options.Replica(p.key.TopicID, p.key.Partition)
	if r == nil || p.m.ctx.Err() != nil {
		p.unload()
		return nil, kerr.NotLeaderForPartition
	}
	if p.state != nil && r.CheckLeader(p.state.leaderEpoch) != nil {
		p.unload()
	}
	return r, r.CheckOpen()
}

// ready returns the replica if records can be acquired. Otherwise it starts a load, whose end wakes the waiters. mu is held.
func (p *partition) ready(now time.Time) (*replica.Partition, error) {
	r, err := p.leader()
	switch {
	case err != nil || p.loading:
		return nil, err
	case p.state != nil && p.loadsDone == p.loadsWanted:
		return r, nil
	case p.loadErr != nil && now.Before(p.retryAt):
		return nil, p.loadErr
	}
	p.loading = true
	p.m.use(p.key) // so that no second instance chooses a first start offset meanwhile
	p.m.background(func() {
		defer p.m.leave(p)
		p.load(r)
	})
	return nil, nil
}

// unload discards the state and its locks. mu is held.
func (p *partition) unload() {
	if p.state == nil {
		return
	}
	if p.timer != nil {
		p.timer.Stop()
	}
	p.state, p.timerAt = nil, time.Time{}
	p.wake()
}

// wake makes the waiting fetches look again. mu is held.
func (p *partition) wake() {
	for c := range p.waiters {
		signal(c)
	}
}

func signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// watch has c signalled when records may have become available, until stop is called.
func (p *partition) watch(c chan<- struct{}) (stop func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.waiters[c] = struct{}{}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		delete(p.waiters, c)
	}
}

// acquire locks records and collects their batches in v.cursor, which the caller releases if any were acquired.
func (p *partition) acquire(c groupConfig, d sharepartition.Demand, v *logView) ([]sharepartition.Range, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	now := time.Now()
	r, err := p.ready(now)
	if r == nil {
		return nil, err
	}
	s, end := p.state, visibleEnd(r, c)
	p.configure(c.Config)
	if next, ok := s.NextOffset(); !ok || next >= int64(end) {
		return nil, nil
	}
	v.log, v.readCommitted = r.Log(), c.readCommitted
	v.cursor = storage.NewCursor(v.log, end)
	v.cursor.RemoteDeadline = v.remoteDeadline
	version := s.Version()
	acquired := s.Acquire(now, d, v)
	if s.Version() != version { // it skipped offsets
		p.schedule(now.Add(saveDelay))
	}
	if len(acquired) > 0 {
		p.schedule(now.Add(c.LockDuration))
		return acquired, nil // the next fetch meets v.err again
	}
	v.cursor.Release()
	if errors.Is(v.err, storage.ErrRemotePending) {
		v.unfinished = true
		return nil, nil
	}
	if v.err != nil && !errors.As(v.err, new(*storage.RemoteError)) && r.CheckLeader(s.leaderEpoch) == nil {
		v.log.RequestScrub()
		p.m.options.Log.Error("a share fetch failed", "partition", r.TopicPartition().String(), "group", p.key.GroupID, "error", v.err)
	}
	return nil, v.err
}

// backlog estimates the bytes that a fetch could get, without reading records. An older segment counts as enough.
// So does a failure, so that acquire reports it.
func (p *partition) backlog(c groupConfig, enough int64) int64 {
	p.mu.Lock()
	defer p.mu.Unlock()
	r, err := p.ready(time.Now())
	if err != nil {
		return enough
	} else if r == nil {
		return 0
	}
	next, ok := p.state.NextOffset()
	end := visibleEnd(r, c)
	if !ok || next >= int64(end) {
		return 0
	}
	backlog, err := p.state.meter.Measure(r.Log(), storage.Offset(next), end)
	if err != nil || backlog.Older {
		return enough
	}
	return backlog.Bytes
}

// acknowledge applies valid acknowledgements and waits until they are saved. keeps I3
func (p *partition) acknowledge(c groupConfig, member string, acks []sharepartition.Ack) error {
	return p.change(func(s *loadedState) error {
		p.configure(c.Config)
		now := time.Now()
		p.schedule(now.Add(c.LockDuration)) // for renewals
		counts, err := s.Acknowledge(now, member, acks)
		for kind, n := range counts {
			p.m.acknowledged[kind].Add(n)
		}
		return err
	})
}

var errNotLoaded = &sharepartition.Error{Code: kerr.InvalidRecordState, Reason: "The member holds no records of the partition on this leader."}

// change calls f on the state machine and saves all changes up to then.
func (p *partition) change(f func(*loadedState) error) error {
	p.mu.Lock()
	_, err := p.leader()
	s := p.state
	if err == nil && s == nil {
		err = errNotLoaded
	}
	if err == nil {
		err = f(s)
	}
	if err != nil {
		p.mu.Unlock()
		return err
	}
	if _, ok := s.NextOffset(); ok {
		p.wake()
	}
	p.startArchiving()
	p.scheduleBackoffs()
	version := s.Version()
	p.mu.Unlock()
	return p.save(s, version)
}

// release frees a member's records. A failure loses only delivery counts: locks are not stored, and they expire. keeps I5
func (p *partition) release(member string) {
	err := p.change(func(s *loadedState) error {
		p.configure(p.m.configOf(p.key.GroupID).Config)
		s.ReleaseMember(time.Now(), member)
		return nil
	})
	if err != nil && err != errNotLoaded {
		p.m.options.Log.Debug("failed to save released records", "share_partition", p.key.String(), "error", err)
	}
}

func (p *partition) holds(member string) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.state != nil && p.state.Holds(member)
}

// configure applies the group's present configs, which may end a back-off sooner. mu is held, and the state is loaded.
func (p *partition) configure(c sharepartition.Config) {
	if p.state.Config != c {
		p.state.Config = c
		p.scheduleBackoffs()
	}
}

// scheduleBackoffs has tick run when the first back-off ends. mu is held, and the state is loaded.
func (p *partition) scheduleBackoffs() {
	if waiting, end := p.state.Backoffs(); waiting > 0 {
		p.schedule(end)
	}
}

// backsOff reports whether a record waits for its next delivery. mu is held.
func (p *partition) backsOff() bool {
	if p.state == nil {
		return false
	}
	waiting, _ := p.state.Backoffs()
	return waiting > 0
}

// schedule has tick run no later than at. mu is held.
func (p *partition) schedule(at time.Time) {
	if !p.timerAt.IsZero() && !at.Before(p.timerAt) {
		return
	}
	if p.timerAt = at; p.timer == nil {
		p.timer = time.AfterFunc(time.Until(at), func() { p.m.background(p.tick) })
	} else {
		p.timer.Reset(time.Until(at))
	}
}

func (p *partition) tick() {
	p.mu.Lock()
	defer p.mu.Unlock()
	defer func() { // a back-off may have kept the partition after its last session
		p.m.mu.Lock()
		defer p.m.mu.Unlock()
		p.m.forgetUnused(p)
	}()
	p.timerAt = time.Time{}
	_, notLeading := p.leader()
	s, now := p.state, time.Now()
	if s == nil {
		return
	}
	s.Config = p.m.configOf(p.key.GroupID).Config
	if n := s.Expire(now); n > 0 {
		p.m.expired.Add(n)
		p.startArchiving()
	}
	if _, ok := s.NextOffset(); ok {
		p.wake()
	}
	p.scheduleBackoffs()
	if locked, expiry := s.Locks(); locked > 0 {
		p.schedule(expiry)
	}
	version := s.Version()
	if s.IsSaved(version) {
		return
	}
	if p.schedule(now.Add(retryDelay)); p.ticking || notLeading != nil {
		return
	}
	p.ticking = true
	p.mu.Unlock()
	if err := p.save(s, version); err != nil && p.m.ctx.Err() == nil {
		p.m.options.Log.Warn("failed to save share state", "share_partition", p.key.String(), "error", err)
	}
	p.mu.Lock()
	p.ticking = false
}
