package node

import (
	"context"
	"errors"
	"slices"
	"sync"
	"sync/atomic"
)

// A lifetime is one run of a node. Any goroutine may ask for its end. Only the node's own goroutine adds parts and unwinds them. keeps I4
type lifetime struct {
	// stopAsked ends with the first request to stop. Its cause is a *stopCause.
	stopAsked context.Context
	askStop   context.CancelCauseFunc
	// running ends after the hand-over, or at a fatal error, and with it the goroutines of background.
	running    context.Context
	endTasks   context.CancelFunc
	background sync.WaitGroup
	ready      atomic.Bool // clients are served
	// firstFailure is logged also if it comes during a stop that has another cause.
	firstFailure atomic.Pointer[stopCause]

	parts []part
}

// A part says how to stop something that a step has started. A stop makes one pass over the parts for each function, from the last part
// to the first, so a part stops before those that it calls. Each function may be nil.
type part struct {
	// handOver gives the part's work to other nodes, while everything below it still runs. Only a graceful stop calls it.
	handOver func(context.Context) error
	// interrupt ends the part's contact with other nodes, and every wait for the part. It can still be called afterwards, and refuses.
	interrupt func()
	// close releases what the part holds. The background tasks have ended.
	close func(*unwinding)
}

// An unwinding is a stop in progress. The parts leave in it what the log directories, which close last, need to know.
type unwinding struct {
	mode     stopMode
	progress brokerProgress
	// brokerEpoch is that of the broker's registration, or -1.
	brokerEpoch int64
	// transactionsUnchecked means that the check for hanging transactions, which follows a crash, has not ended.
	transactionsUnchecked bool
	err                   error
}

func newLifetime() *lifetime {
	l := &lifetime{}
	l.stopAsked, l.askStop = context.WithCancelCause(context.Background())
	l.running, l.endTasks = context.WithCancel(context.Background())
	return l
}

// run starts a task that ends with the node, which waits for it.
func (l *lifetime) run(task func(context.Context)) {
	l.background.Go(func() { task(l.running) })
}

func (l *lifetime) add(p part) { l.parts = append(l.parts, p) }

// onClose adds a part that only has something to release.
func (l *lifetime) onClose(release func()) {
	l.add(part{close: func(*unwinding) { release() }})
}

// stop asks for the node's end, and does not wait. The first cause counts.
func (l *lifetime) stop(cause stopCause) { l.askStop(&cause) }

// fail stops the node after a fatal error. It also ends the background tasks of a node that is handing over.
func (l *lifetime) fail(err error) {
	cause := causeOfFailure(err)
	if l.running.Err() == nil { // later errors follow from the stop
		l.firstFailure.CompareAndSwap(nil, &cause)
	}
	l.askStop(&cause)
	l.endTasks()
}

// awaitStop returns the first cause, once there is one.
func (l *lifetime) awaitStop() *stopCause {
	<-l.stopAsked.Done()
	return context.Cause(l.stopAsked).(*stopCause)
}

// unwind stops all parts, and returns the errors of doing so. keeps I2
func (l *lifetime) unwind(cause *stopCause) error {
	l.ready.Store(false)
	u := &unwinding{mode: cause.mode, brokerEpoch: -1}
	if cause.mode == stopGracefully {
		u.err = l.handOverParts(cause.patience)
	}
	l.endTasks()
	for _, p := range slices.Backward(l.parts) {
		if p.interrupt != nil {
			p.interrupt()
		}
	}
	l.background.Wait()
	for _, p := range slices.Backward(l.parts) {
		if p.close != nil {
			p.close(u)
		}
	}
	return u.err
}

func (l *lifetime) handOverParts(patience context.Context) (err error) {
	if patience == nil {
		var cancel context.CancelFunc
		patience, cancel = context.WithTimeout(l.running, handOverTimeout)
		defer cancel()
	}
	for _, p := range slices.Backward(l.parts) {
		if p.handOver != nil {
			err = errors.Join(err, p.handOver(patience))
		}
	}
	return err
}
