package dev

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"os"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/oserror"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/node/demo"
	"github.com/quire-log/quire/internal/node/faults"
	"github.com/quire-log/quire/internal/node/localcluster"
)

const (
	startTimeout = 2 * time.Minute
	// checkEvery is how soon the command notices that its parent or a node has ended.
	checkEvery = 100 * time.Millisecond
)

// A run is one execution of `quire dev`.
type run struct {
	env                        command.Env
	brokers, port              int
	registryPort               int
	hooks                      localcluster.Hooks
	overrides                  map[string]string
	inMemory, forProgram, demo bool
	log                        *slog.Logger
}

func (r *run) properties(int) map[string]string {
	p := map[string]string{
		"admin.listener": "127.0.0.1:0", "console.listener": "127.0.0.1:0",
		// Too short to notice, but enough for kafka-python to load the metadata that it assigns partitions by.
		"group.initial.rebalance.delay.ms": "150",
	}
	if r.demo {
		p["log.retention.check.interval.ms"] = "10000"
	}
	if r.demo || r.forProgram {
		p["disk.reserve.bytes"] = "0"
		for _, topic := range []string{"offsets.topic", "transaction.state.log", "share.coordinator.state.topic"} {
			p[topic+".num.partitions"] = "3"
		}
	}
	maps.Copy(p, r.overrides)
	return p
}

// withoutUnits turns config values such as 7d into numbers.
func withoutUnits(topics []kmsg.CreateTopicsRequestTopic) []kmsg.CreateTopicsRequestTopic {
	for _, t := range topics {
		for _, c := range t.Configs {
			*c.Value = localcluster.WithoutUnit(c.Name, *c.Value)
		}
	}
	return topics
}

// serve returns when the nodes have stopped.
func (r *run) serve() (err error) {
	signals, parentRuns := r.env.Signals(), func() bool { return true }
	if r.forProgram {
		parentRuns = watchParent()
	}
	running, stopWatching := untilEnd(signals, parentRuns)
	defer stopWatching()
	var injected faults.Set
	o := localcluster.Options{Nodes: r.brokers, Port: r.port, Log: r.log, Properties: r.properties, Hooks: r.hooks}
	o.SchemaRegistry, o.SchemaRegistryPort = true, r.registryPort
	if o.HTTP = true; r.registryPort != 0 && r.brokers == 1 { // the registry of a second broker has that port
		o.HTTPPort = defaultHTTPPort
	}
	o.Hooks.Topics = withoutUnits(o.Hooks.Topics)
	o.Hooks.Interceptors = append(o.Hooks.Interceptors, faults.AwaitCoordinator)
	o.Hooks.InjectFrom(&injected)
	injected.LogTo(r.log)
	if !r.inMemory {
		dir, dirErr := newDirectory(r.log)
		if dirErr != nil {
			return dirErr
		}
		defer func() { err = errors.Join(err, dir.remove()) }()
		o.Dir = dir.path
	}
	ctx, cancel := context.WithTimeout(running, startTimeout)
	defer cancel()
	cluster, err := localcluster.Start(ctx, o)
	if err != nil && running.Err() != nil {
		r.log.Info("the start was interrupted", "error", err)
		return nil
	} else if oserror.AddressInUse(err) {
		return fmt.Errorf("%w\nThe port is in use. Stop the other process, or choose another port", err)
	} else if err != nil {
		return err
	}
	stops := []func() error{cluster.Close}
	defer func() {
		stopWatching()
		err = errors.Join(err, stopAll(stops, signals))
	}()

	control, err := startControl(cluster, &injected)
	if err != nil {
		return err
	}
	stops = append(stops, control.close)
	if r.demo {
		d, err := demo.Start(cluster.Addr(1), cluster.Node(1).Schemas(), r.log)
		if err != nil {
			return err
		}
		stops = append(stops, func() error { d.Close(); return nil })
	}
	if err := r.announce(addressesOf(cluster, control)); err != nil && r.forProgram { // the parent has ended already
		return fmt.Errorf("printing the addresses: %w", err)
	}

	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	for {
		select {
		case <-running.Done():
			return nil
		case <-control.shutdown:
			return nil
		case <-ticker.C:
			if err := cluster.Failure(context.Background()); err != nil {
				return err
			}
		}
	}
}

// untilEnd returns a context that ends at the first signal, or with the parent. Once stop has returned, it takes no signal.
func untilEnd(signals <-chan os.Signal, parentRuns func() bool) (_ context.Context, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var watching sync.WaitGroup
	watching.Go(func() {
		defer cancel()
		ticker := time.NewTicker(checkEvery)
		defer ticker.Stop()
		for parentRuns() {
			select {
			case <-signals:
				return
			case <-ctx.Done():
				return
			case <-ticker.C:
			}
		}
	})
	return ctx, func() {
		cancel()
		watching.Wait()
	}
}

// stopAll stops what was started, last first. Another signal ends the wait.
func stopAll(stops []func() error, signals <-chan os.Signal) error {
	stopped := make(chan error, 1)
	go func() {
		var err error
		for i := len(stops) - 1; i >= 0; i-- {
			err = errors.Join(err, stops[i]())
		}
		stopped <- err
	}()
	select {
	case err := <-stopped:
		return err
	case signal := <-signals:
		return &command.ExitError{Code: command.SignalCode(signal)}
	}
}
