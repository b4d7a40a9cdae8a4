package segments

import (
	"github.com/quire-log/quire/internal/base/lock"
)

// A SyncGroup lets concurrent callers share an fsync. Those that arrive while one runs form the next round. When it
// ends, the first of them to wake runs that round's fsync, and the others wait for it.
type SyncGroup struct {
	// mu guards the fields below. It is a leaf.
	mu      lock.Mutex
	running bool
	next    *syncRound // nil if no caller waits
}

// A syncRound is one fsync and the callers that wait for it.
type syncRound struct {
	lead chan struct{} // the caller that takes its one token runs the fsync
	done chan struct{} // closed at the end
	all  bool          // a caller wants the active segment synced too
	err  error
}

// Do returns after a sync that began after Do was called. sync's argument is true if any caller in the round passed
// all. Only one sync runs at a time.
func (g *SyncGroup) Do(all bool, sync func(all bool) error) error {
	g.mu.Lock()
	if !g.running {
		g.running = true
		g.mu.Unlock()
		return g.run(nil, all, sync)
	}
	if g.next == nil {
		g.next = &syncRound{lead: make(chan struct{}, 1), done: make(chan struct{})}
	}
	r := g.next
	r.all = r.all || all
	g.mu.Unlock()
	select {
	case <-r.lead:
		return g.run(r, all, sync)
	case <-r.done:
		return r.err
	}
}

// run syncs for round r, or for this caller alone if r is nil, and then starts the next round.
func (g *SyncGroup) run(r *syncRound, all bool, sync func(all bool) error) error {
	if r != nil {
		g.mu.Lock()
		g.next = nil // later callers may have written after this sync began
		all = r.all
		g.mu.Unlock()
	}
	err := sync(all)
	if r != nil {
		r.err = err
		close(r.done)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.next != nil {
		g.next.lead <- struct{}{}
	} else {
		g.running = false
	}
	return err
}
