package coordinator

import (
	"context"
	"fmt"
	"maps"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator/txn"
)

const (
	// PauseMax is how long a pause of commits lasts at most, so that a backup that dies does not block producers for longer.
	PauseMax  = 5 * time.Second
	drainMax  = time.Second // so that one commit which is stuck does not hold up the others for long
	pausesMax = 16
	pausePoll = time.Millisecond
)

// A commitGate holds back EndTxn requests that commit while a backup reads its offsets. Aborts and writes go on. keeps I8
type commitGate struct {
	mu      lock.Mutex
	inside  int                  // commits that have passed the gate and are not answered yet
	pauses  map[string]time.Time // when each expires
	resumed chan struct{}        // closed when a pause is ended; nil if nobody waits
}

// expiry forgets the expired pauses, and returns when one of the others expires. mu is held.
func (g *commitGate) expiry() (at time.Time, paused bool) {
	maps.DeleteFunc(g.pauses, func(_ string, end time.Time) bool { return !time.Now().Before(end) })
	for _, at = range g.pauses {
		return at, true
	}
	return at, false
}

// enter waits until no pause is in effect. It returns false if ctx ends first. Otherwise the caller calls leave.
func (g *commitGate) enter(ctx context.Context) bool {
	for {
		g.mu.Lock()
		at, paused := g.expiry()
		if !paused {
			g.inside++
			g.mu.Unlock()
			return true
		}
		if g.resumed == nil {
			g.resumed = make(chan struct{})
		}
		resumed := g.resumed
		g.mu.Unlock()
		select {
		case <-resumed:
		case <-time.After(time.Until(at)):
		case <-ctx.Done():
			return false
		}
	}
}

func (g *commitGate) leave() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.inside--
}

func (g *commitGate) empty() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.inside == 0
}

func (g *commitGate) pause(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expiry()
	if _, again := g.pauses[name]; again || len(g.pauses) >= pausesMax {
		return false
	}
	if g.pauses == nil {
		g.pauses = map[string]time.Time{}
	}
	g.pauses[name] = time.Now().Add(PauseMax)
	return true
}

// resume ends a pause, and reports whether it was still in effect.
func (g *commitGate) resume(name string) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.expiry()
	_, held := g.pauses[name]
	delete(g.pauses, name)
	if g.resumed != nil {
		close(g.resumed)
		g.resumed = nil
	}
	return held
}

// PauseCommits begins a pause, and returns when every commit that this broker has decided is complete. If that takes more than
// drainMax, it ends the pause and fails.
func (t *Transactions) PauseCommits(ctx context.Context, name string) error {
	if !t.commits.pause(name) {
		return fmt.Errorf("too many pauses, or one of that name: %w", kerr.ConcurrentTransactions)
	}
	ctx, cancel := context.WithTimeout(ctx, drainMax)
	defer cancel()
	for {
		cause := "a commit is not decided yet"
		if t.commits.empty() {
			prepared, err := queryComplete(ctx, t.shards, func(m *txnMachine, now time.Time) []txn.Listed {
				return m.List(now, txn.Filter{States: []txn.State{txn.PrepareCommit}, LongerThanMs: -1})
			})
			switch {
			case err != nil:
				cause = "the transaction coordinator answers " + err.Message
			case len(prepared) > 0:
				cause = fmt.Sprintf("the commit of transactional id %q still lacks markers", prepared[0].TransactionalID)
			default:
				return nil
			}
		}
		if !timing.Sleep(ctx, pausePoll) {
			t.commits.resume(name)
			return fmt.Errorf("%s: %w", cause, kerr.RequestTimedOut)
		}
	}
}

// ResumeCommits ends a pause. It fails if the pause has expired, or began before this process did.
func (t *Transactions) ResumeCommits(name string) error {
	if !t.commits.resume(name) {
		return fmt.Errorf("the pause of commits did not last; it expires after %v: %w", PauseMax, kerr.RequestTimedOut)
	}
	return nil
}
