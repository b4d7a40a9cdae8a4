package producer

import (
	"slices"
	"sort"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/lock"
)

// A txnSet is the transactions that hold back the last stable offset.
type txnSet struct {
	nonEmpty atomic.Bool // while false, lastStable need not take mu

	// mu guards the fields below. It is a leaf: nothing is locked under it.
	mu   lock.Mutex
	open []openTxn      // by first offset
	done []completedTxn // in marker order; kept until the high watermark passes the marker
}

type openTxn struct {
	producerID int64
	first      Offset
}

func (t *txnSet) begin(id int64, first Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	i := sort.Search(len(t.open), func(i int) bool { return t.open[i].first > first })
	t.open = slices.Insert(t.open, i, openTxn{id, first})
	t.nonEmpty.Store(true)
}

func (t *txnSet) complete(c completedTxn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open = slices.DeleteFunc(t.open, func(o openTxn) bool { return o.producerID == c.producerID && o.first == c.first })
	t.done = append(t.done, c)
}

// forgetBelow drops completed transactions that lie wholly before the log's start.
func (t *txnSet) forgetBelow(start Offset) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.done = slices.DeleteFunc(t.done, func(c completedTxn) bool { return c.last < start })
	t.nonEmpty.Store(len(t.open)+len(t.done) > 0)
}

func (t *txnSet) clear() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.open, t.done = nil, nil
	t.nonEmpty.Store(false)
}

// stableAfter returns the last stable offset right after c's marker, for its .txnindex entry.
func (t *txnSet) stableAfter(c completedTxn) Offset {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, o := range t.open {
		if o.producerID != c.producerID {
			return o.first
		}
	}
	return c.last + 1
}

// lastStable is the first offset of the earliest transaction that is open, or whose marker is not below hw; at most hw.
func (t *txnSet) lastStable(hw Offset) Offset {
	if !t.nonEmpty.Load() {
		return hw
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	for len(t.done) > 0 && t.done[0].last < hw {
		t.done = t.done[1:]
	}
	t.nonEmpty.Store(len(t.open)+len(t.done) > 0)
	stable := hw
	if len(t.open) > 0 {
		stable = min(stable, t.open[0].first)
	}
	for _, c := range t.done {
		stable = min(stable, c.first)
	}
	return stable
}
