package wire

import (
	"cmp"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

const (
	// A round with backlogPerCPU connections per processor shows a backlog. It is over after backlogRounds smaller rounds.
	backlogPerCPU = 4
	backlogRounds = 4
	// A busy server looks for a backlog every probeTurns turns.
	probeTurns = 64
)

// rounds order the turns of connections. A round takes all connections that wait, and admits first those whose last turn is
// oldest. It begins when every member of the previous round has started its turn, so a handler that blocks delays nobody.
// keeps I8
type rounds struct {
	turns   atomic.Uint64 // started so far
	probed  atomic.Int64  // server's clock at the last multiple of probeTurns
	backlog atomic.Int32  // rounds for which every request must join

	mu   lock.Mutex
	next []*turn // the first one leads that round

	// The rest belongs to the leader.
	unstarted sync.WaitGroup // members of the current round
	spare     []*turn
	poller    poller
}

// required reports whether a request must join a round even if its connection has just waited for it. The Go scheduler
// runs a backlog in no useful order, and leaves part of it with a thread that the kernel has suspended.
func (r *rounds) required(now time.Duration) bool {
	if r.backlog.Load() > 0 {
		return true
	}
	return r.turns.Load()%probeTurns == 0 && now-time.Duration(r.probed.Swap(int64(now))) < probeTurns*turnShared
}

// join returns when t may start. An error means that the round may lack connections whose requests have arrived.
func (r *rounds) join(t *turn) (err error) {
	if t.admitted == nil {
		t.admitted = make(chan struct{}, 1)
	}
	r.mu.Lock()
	r.next = append(r.next, t)
	leads := len(r.next) == 1
	r.mu.Unlock()
	if leads {
		err = r.lead()
	}
	<-t.admitted
	r.unstarted.Done()
	return err
}

func (r *rounds) lead() error {
	r.unstarted.Wait()
	err := r.poller.await()
	r.mu.Lock()
	members := r.next
	r.next, r.spare = r.spare[:0], members
	r.unstarted.Add(len(members))
	r.mu.Unlock()

	if len(members) >= backlogPerCPU*runtime.GOMAXPROCS(0) {
		r.backlog.Store(backlogRounds)
	} else if r.backlog.Load() > 0 {
		r.backlog.Add(-1)
	}
	slices.SortFunc(members, func(a, b *turn) int { return cmp.Compare(a.start, b.start) })
	for _, t := range members {
		t.admitted <- struct{}{}
	}
	clear(members)
	return err
}
