package node

import (
	"context"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/guard"
)

// Close hands leaderships to other brokers, ends the requests, flushes the logs and marks the stop as clean.
// Requests that still run when ctx ends lose their connection. Only the first call of Close or Abort has an effect.
func (n *Node) Close(ctx context.Context) error {
	n.stopOnce(func() {
		n.ready.Store(false)
		n.http.stop()
		if n.broker.registered() {
			n.stopErr = n.broker.shutDown(ctx)
		}
		n.quorum.Resign(ctx)
		n.stopParts()
		n.stopErr = errors.Join(n.stopErr, n.logs.Close(n.broker.cleanEpoch()))
	})
	return n.stopErr
}

// stopOnce runs the first caller's stop, and makes the others wait for it. A sync.Once would halt a test's simulated clock meanwhile.
func (n *Node) stopOnce(stop func()) {
	if n.stopping.Swap(true) {
		<-n.stopped
		return
	}
	defer close(n.stopped)
	stop()
}

// Abort stops at once and writes nothing, as a kill would, but leaves no goroutine.
func (n *Node) Abort() { n.abort(nil) }

func (n *Node) abort(cause error) {
	n.stopOnce(func() {
		n.stopErr = cause
		n.stopParts()
		n.logs.Abort()
	})
}

// Done is closed when the node has stopped. If it stopped by itself, Close returns why.
func (n *Node) Done() <-chan struct{} { return n.stopped }

func (n *Node) stopIfFailed() {
	switch cause := context.Cause(n.running); {
	case cause == context.Canceled:
	case errors.Is(cause, quorum.ErrSuperseded): // nothing is wrong with its logs, which may be the only complete ones
		guard.SelfStop.Error(n.log, "stopping, because the controller quorum was replaced", "error", cause)
		n.stopOnce(func() {
			n.stopParts()
			n.stopErr = errors.Join(cause, n.logs.Close(n.broker.cleanEpoch()))
		})
	default:
		guard.SelfStop.Error(n.log, "stopping after a fatal error", "error", cause)
		n.abort(cause)
	}
}

// stopIfDecommissioned stops the node cleanly once the cluster has let it go.
func (n *Node) stopIfDecommissioned(ctx context.Context) {
	if n.broker.balancer.AwaitDecommission(ctx) != nil {
		return
	}
	n.broker.removeLastRecords()
	n.log.Info("this node was decommissioned and stops")
	go func() { // Close waits for the calling goroutine
		ctx, cancel := context.WithTimeout(context.Background(), handOverTimeout)
		defer cancel()
		if err := n.Close(ctx); err != nil { // the node's owner gets it from its own call too
			n.log.Debug("the decommissioned node did not stop cleanly", "error", err)
		}
	}()
}

// ErrStopRequested, as the cause of the context of Start, asks for a clean stop instead of an abort.
var ErrStopRequested = fmt.Errorf("%w: the node was asked to stop", context.Canceled)

// ErrJournalKept means that such a stop has left acknowledged records where Kafka and older releases do not find them.
var ErrJournalKept = errors.New("the journal of the last run is kept; to replay it, start this node together with the controllers")

// drainJournals uses the topic configs of this node's own metadata log, because no quorum may have been reached.
func (n *Node) drainJournals() error {
	if n.quorum.metadataLog == nil {
		return errors.New("the metadata log is not open")
	}
	contents, err := metalog.Inspect(n.fs, n.quorum.metadataLog.Dir(), false)
	if err != nil {
		return err
	}
	n.broker.newest.Store(contents.Image)
	if n.broker.losses == nil {
		if err := n.broker.openLossReports(); err != nil {
			return err
		}
	}
	return n.logs.DrainJournals()
}

// abandonStart ends a node whose start failed. One that only waited for the quorum is still cleanly stopped.
func (n *Node) abandonStart(cause error) error {
	n.stopParts()
	switch {
	case n.logs == nil:
	case !n.broker.registered() && n.quorum.metadataLog != nil && n.logs.PreviousBrokerEpoch() >= 0:
		return n.logs.Close(n.logs.PreviousBrokerEpoch())
	case errors.Is(cause, ErrStopRequested) && n.logs.HasJournal():
		defer n.logs.Abort()
		if err := n.drainJournals(); err != nil {
			return fmt.Errorf("%w: %w", ErrJournalKept, err)
		}
	default:
		n.logs.Abort()
	}
	return nil
}

// stopParts ends all that has been started, except for the log directories. First every part stops its work, which ends the waits of
// the background tasks. When those have returned, each part releases what it holds.
func (n *Node) stopParts() {
	n.ready.Store(false)
	n.fail(nil)
	n.http.close()
	n.controller.stop()
	n.broker.stop()
	n.quorum.stop()

	n.background.Wait()

	n.controller.close()
	n.broker.close()
	n.net.close()
	n.quorum.close()
	n.access.close()
}
