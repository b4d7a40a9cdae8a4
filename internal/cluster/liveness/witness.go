package liveness

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
)

// A Probe sends a request to a broker's inter-broker listener.
type Probe func(ctx context.Context, broker int32) error

// An outcome is what a probe found.
type outcome int8

const (
	reached    outcome = iota + 1
	refused            // the host, or a proxy, says that nothing listens
	unanswered         // a timeout, or any other failure
)

type report struct {
	broker  int32
	outcome outcome
}

// A witness probes brokers for one voter. Its methods belong to one goroutine.
type witness struct {
	probe    Probe
	finished chan struct{} // ready when a broker was not reached
	running  sync.WaitGroup

	mu      lock.Mutex
	busy    []int32 // being probed, or in reports
	reports []report
}

func newWitness(probe Probe) *witness {
	return &witness{probe: probe, finished: make(chan struct{}, 1)}
}

// ask starts a probe of each broker that has none.
func (w *witness) ask(ctx context.Context, brokers []int32, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range brokers {
		if !slices.Contains(w.busy, id) && len(w.busy) < suspectsMax {
			w.busy = append(w.busy, id)
			w.running.Go(func() { w.run(ctx, id, wait) })
		}
	}
}

func (w *witness) run(ctx context.Context, broker int32, wait time.Duration) {
	ctx, cancel := context.WithCancel(ctx) // the dialer would log a deadline as a failed login
	defer cancel()
	defer time.AfterFunc(wait, cancel).Stop()
	r := report{broker, unanswered}
	switch err := w.probe(ctx, broker); {
	case err == nil:
		r.outcome = reached
	case errors.Is(err, syscall.ECONNREFUSED), errors.Is(err, syscall.ECONNRESET), errors.Is(err, io.EOF):
		r.outcome = refused
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.reports = append(w.reports, r); r.outcome != reached {
		select {
		case w.finished <- struct{}{}:
		default:
		}
	}
}

// take returns the reports since its last call.
func (w *witness) take() []report {
	w.mu.Lock()
	defer w.mu.Unlock()
	reports := w.reports
	for _, r := range reports {
		w.busy = slices.DeleteFunc(w.busy, func(id int32) bool { return id == r.broker })
	}
	w.reports = nil
	return reports
}
