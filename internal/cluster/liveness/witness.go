package liveness

import (
	"context"
	"errors"
	"io"
	"slices"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/oserror"
)

// A Probe sends a request to a broker's inter-broker listener.
type Probe func(ctx context.Context, broker int32) error

// An outcome is the result of a probe.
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

// A witness probes suspected brokers on behalf of one voter. Only one goroutine calls startProbes and takeReports.
type witness struct {
	probe    Probe
	finished chan struct{} // receives a value when a probe has failed
	running  sync.WaitGroup

	mu      lock.Mutex
	busy    []int32 // the brokers that are being probed, or whose report has not been taken
	reports []report
}

func newWitness(probe Probe) *witness {
	return &witness{probe: probe, finished: make(chan struct{}, 1)}
}

// startProbes starts a probe of each broker that is not being probed already.
func (w *witness) startProbes(ctx context.Context, brokers []int32, wait time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, id := range brokers {
		if !slices.Contains(w.busy, id) && len(w.busy) < suspectsMax {
			w.busy = append(w.busy, id)
			w.running.Go(func() { w.probeBroker(ctx, id, wait) })
		}
	}
}

func (w *witness) probeBroker(ctx context.Context, broker int32, wait time.Duration) {
	ctx, cancel := context.WithCancel(ctx) // the dialer would log a deadline as a failed login
	defer cancel()
	defer time.AfterFunc(wait, cancel).Stop()
	r := report{broker, unanswered}
	switch err := w.probe(ctx, broker); {
	case err == nil:
		r.outcome = reached
	case oserror.Refused(err), oserror.Reset(err), errors.Is(err, io.EOF):
		r.outcome = refused
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	w.reports = append(w.reports, r)
	if r.outcome != reached {
		select {
		case w.finished <- struct{}{}:
		default:
		}
	}
}

// takeReports returns the probe results that have arrived since the last call.
func (w *witness) takeReports() []report {
	w.mu.Lock()
	defer w.mu.Unlock()
	reports := w.reports
	for _, r := range reports {
		w.busy = slices.DeleteFunc(w.busy, func(id int32) bool { return id == r.broker })
	}
	w.reports = nil
	return reports
}
