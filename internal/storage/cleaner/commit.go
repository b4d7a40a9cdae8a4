package cleaner

import (
	"context"
	"sync"
	"sync/atomic"

	"golang.org/x/sync/semaphore"
)

// A committer fsyncs the output of each group of segments and swaps it into the log, while the next groups are copied.
// One goroutine seals and another swaps, so that their waits for the disk overlap.
//
// Groups are swapped in order, and none after a failure. Otherwise a later group could lose a tombstone while an
// earlier one still has the deleted record.
//
// A waiting output keeps its files open and its indexes (1/200 of its size) in memory. So at most commitQueueLength
// groups wait, with commitQueueBytes in total. A larger group waits alone.
type committer struct {
	queuedBytes *semaphore.Weighted // nil if add commits synchronously
	queue       chan *copyPass
	running     sync.WaitGroup
	failed      atomic.Bool
	committed   []*copyPass // written by the swapping goroutine, as is err
	err         error
}

const (
	commitQueueLength = 8
	commitQueueBytes  = 256 << 20
)

func newCommitter(background bool) *committer {
	k := &committer{}
	if !background {
		return k
	}
	k.queuedBytes = semaphore.NewWeighted(commitQueueBytes)
	k.queue = make(chan *copyPass, commitQueueLength)
	sealed := make(chan *copyPass)
	k.running.Go(func() {
		defer close(sealed)
		for p := range k.queue {
			if !k.failed.Load() {
				p.failed = p.seal()
			}
			sealed <- p
		}
	})
	k.running.Go(func() {
		for p := range sealed {
			k.swap(p)
			k.queuedBytes.Release(p.queuedBytes)
		}
	})
	return k
}

// add takes ownership of a finished pass. It reports false if a commit has failed; wait returns the error.
func (k *committer) add(p *copyPass) bool {
	if k.queuedBytes == nil {
		p.failed = p.seal()
		k.swap(p)
		return k.err == nil
	}
	for _, o := range p.outs {
		p.queuedBytes += o.Size()
	}
	p.queuedBytes = min(p.queuedBytes, commitQueueBytes)
	_ = k.queuedBytes.Acquire(context.Background(), p.queuedBytes) // waits only for the disk
	k.queue <- p
	return !k.failed.Load()
}

// swap swaps a sealed pass into the log, unless an earlier one failed.
func (k *committer) swap(p *copyPass) {
	switch {
	case k.err != nil:
		p.remove()
		return
	case p.failed == nil:
		p.failed = p.swap()
	}
	if p.failed != nil {
		k.failed.Store(true)
		k.err = p.failed
		p.remove()
		return
	}
	k.committed = append(k.committed, p)
}

// wait waits for all commits, and adds them to stats.
func (k *committer) wait(stats *Stats) error {
	if k.queuedBytes != nil {
		close(k.queue)
		k.running.Wait()
	}
	for _, p := range k.committed {
		stats.add(p)
	}
	return k.err
}
