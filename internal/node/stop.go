package node

import (
	"context"
	"errors"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/wire"
)

const (
	// handOverTimeout bounds the controlled shutdown of a broker in a cluster.
	handOverTimeout = 15 * time.Second
	// leaderlessMax is how long a stopping broker waits for the quorum to elect a leader. The last node to stop never gets one.
	leaderlessMax = 2 * time.Second
)

// Close hands leaderships to other brokers, ends the requests, flushes the logs and marks the stop as clean.
// Requests that still run when ctx ends lose their connection. Of Close and Abort the first counts.
func (n *Node) Close(ctx context.Context) error {
	n.stopOnce(func() {
		n.ready.Store(false)
		n.console.Close()
		n.admin.Close()
		if n.broker != nil {
			n.stopErr = n.stopBroker(ctx)
		}
		n.quorum.Resign(ctx)
		n.stopParts()
		n.stopErr = errors.Join(n.stopErr, n.closeLogs())
	})
	return n.stopErr
}

// closeLogs flushes the logs, and marks the stop as clean, so that the controller keeps this broker's replicas in the ELR.
func (n *Node) closeLogs() error {
	recoveryUnfinished := n.transactions != nil && n.transactions.RecoveryUnfinished()
	if n.broker == nil || recoveryUnfinished { // the next start checks for hanging transactions again
		return n.logs.Close(-1)
	}
	return n.logs.Close(n.broker.Epoch())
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

func (n *Node) stopBroker(ctx context.Context) error {
	alone := n.quorum.Sole()
	for b := range n.image().Brokers() {
		alone = alone && (b.ID == n.id || b.Fenced)
	}
	if !alone && ctx.Err() == nil && n.image().Broker(n.id) != nil && n.cfg.Broker.ControlledShutdown {
		if err := n.handOver(ctx); err != nil {
			n.log.Warn("stopping without a controlled shutdown; the logs are still closed cleanly", "error", err)
		}
	}
	n.stopCoordinators() // clients that wait are answered, so that they look elsewhere
	if err := n.wire.Shutdown(ctx); err != nil {
		n.log.Warn("closed connections with requests in progress", "error", err)
	}
	if alone { // nobody takes over, so it leads until its last request has ended
		return n.broker.Shutdown(n.running)
	}
	return nil
}

func (n *Node) handOver(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, handOverTimeout)
	defer cancel()
	n.background.Go(func() {
		for seen := time.Now(); timing.Sleep(ctx, leaderlessMax/20); {
			if n.quorum.Status().Load().Leader >= 0 {
				seen = time.Now()
			} else if time.Since(seen) > leaderlessMax {
				cancel()
			}
		}
	})
	return n.broker.Shutdown(ctx)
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
		n.log.Error("stopping, because the controller quorum was replaced", "error", cause)
		n.stopOnce(func() {
			n.stopParts()
			n.stopErr = errors.Join(cause, n.closeLogs())
		})
	default:
		n.log.Error("stopping after a fatal error", "error", cause)
		n.abort(cause)
	}
}

// abandonStart ends a node whose start failed. One that only waited for the quorum is still cleanly stopped.
func (n *Node) abandonStart() error {
	n.stopParts()
	switch {
	case n.logs == nil:
	case n.broker == nil && n.metadataLog != nil && n.logs.PreviousBrokerEpoch() >= 0:
		return n.logs.Close(n.logs.PreviousBrokerEpoch())
	default:
		n.logs.Abort()
	}
	return nil
}

// stopParts ends all that has been started, except for the log directories.
func (n *Node) stopParts() {
	n.ready.Store(false)
	n.fail(nil)
	n.console.Close()
	n.schemas.Close()
	n.admin.Close()
	if n.controller != nil {
		n.controller.Close()
	}
	if n.broker != nil {
		n.broker.Close()
	}
	if n.quorum != nil {
		n.quorum.Close()
	}
	n.background.Wait()
	n.stopCoordinators()
	for _, server := range []*wire.Server{n.wire, n.controllerWire} {
		if server != nil {
			_ = server.Shutdown(n.running) // it has ended, so the error only says that connections were cut
		}
	}
	n.serving.Wait()
	for _, l := range n.listeners {
		if l.bound != nil {
			l.bound.Close() // bound, and perhaps never served
		}
	}
	if n.replicas != nil {
		n.replicas.Close()
		n.toBrokers.Close()
	}
	if n.toController != nil {
		n.toController.Close()
	}
	if n.metadataLog != nil {
		n.metadataLog.Close()
	}
	if err := n.audit.Close(); err != nil {
		n.log.Error("cannot close the audit log", "error", err)
	}
}
