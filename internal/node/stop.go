package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"

	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/guard"
)

// ErrStopRequested, as the cause of the context of Start, asks for a clean stop instead of an abort.
var ErrStopRequested = fmt.Errorf("%w: the node was asked to stop", context.Canceled)

// ErrDecommissioned ends the start of a node that the cluster has let go meanwhile. The node has stopped cleanly.
var ErrDecommissioned = errors.New("this node was decommissioned while it started")

// A stopMode says how much a stopping node still does.
type stopMode int8

const (
	stopAbruptly   stopMode = iota // it writes nothing, as if it were killed
	stopAlone                      // it closes its logs, and tells no other node
	stopGracefully                 // it hands its work over, and closes its logs
)

// A stopCause is why a node stops, and how.
type stopCause struct {
	mode stopMode
	// err is what Start returns, if the node did not get to serve.
	err error
	// fatal means that a node that has served logs err, and that Close returns it.
	fatal bool
	// patience bounds the hand-over. If it is nil, handOverTimeout does.
	patience context.Context
}

func (c *stopCause) Error() string { return "the node stops" }

var decommission = stopCause{mode: stopGracefully, err: ErrDecommissioned}

func causeOfFailure(err error) stopCause {
	if errors.Is(err, quorum.ErrSuperseded) { // nothing is wrong with its logs, which may be the only complete ones
		return stopCause{mode: stopAlone, err: err, fatal: true}
	}
	return stopCause{mode: stopAbruptly, err: err, fatal: true}
}

// causeOfFailedStep takes the error of a step that ran with ctx.
func causeOfFailedStep(ctx context.Context, err error) stopCause {
	switch cause := context.Cause(ctx); {
	case errors.Is(cause, ErrStopRequested):
		return stopCause{mode: stopGracefully, err: err}
	case errors.Is(cause, errSlowStart):
		err = fmt.Errorf("%w: %w", errSlowStart, err)
	}
	return causeOfFailure(err)
}

// report logs and returns the error of a fatal cause.
func (c *stopCause) report(log *slog.Logger) error {
	switch {
	case !c.fatal:
		return nil
	case errors.Is(c.err, quorum.ErrSuperseded):
		guard.SelfStop.Error(log, "stopping, because the controller quorum was replaced", "error", c.err)
	default:
		guard.SelfStop.Error(log, "stopping after a fatal error", "error", c.err)
	}
	return c.err
}

// An outcome is how a node's goroutine has ended.
type outcome struct {
	done chan struct{}
	err  error // valid once done is closed
}

// Close hands leaderships to other brokers, ends the requests, flushes the logs and marks the stop as clean.
// Requests that still run when ctx ends lose their connection. Only the first call of Close or Abort has an effect.
func (n *Node) Close(ctx context.Context) error {
	n.stop(stopCause{mode: stopGracefully, patience: ctx})
	<-n.Done()
	return n.outcome.err
}

// Abort stops at once and writes nothing, as a kill would, but leaves no goroutine.
func (n *Node) Abort() {
	n.stop(stopCause{mode: stopAbruptly})
	<-n.Done()
}

// Done is closed when the node has stopped. If it stopped by itself, Close returns why.
func (n *Node) Done() <-chan struct{} { return n.outcome.done }
