package localcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/admin/declared"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/node/faults"
)

// Options of a cluster.
type Options struct {
	Nodes int
	// Dir has a data directory for each node, named by its id. If it is empty, all files are in memory.
	Dir string
	// Port is the client port of node 1. The others follow it. If it is 0, the system chooses them.
	Port int
	// SchemaRegistry turns the registry on, unless the properties have schema.registry.listener.
	SchemaRegistry bool
	// SchemaRegistryPort is to the registry what Port is to clients, except that a node takes a free port if its own is in use.
	SchemaRegistryPort int
	// HTTP and HTTPPort are the same for http.listener.
	HTTP     bool
	HTTPPort int
	// Properties returns further settings of a node. It may be nil.
	Properties func(id int) map[string]string
	Log        *slog.Logger
	Hooks      Hooks
}

// Hooks are what a test changes in a cluster, beside its settings.
type Hooks struct {
	node.TestHooks
	Access Access
	// Faults are the sets that Reset clears. InjectFrom adds one.
	Faults []*faults.Set
	// Files are the paths of files or directories for quire apply. They take effect through ReadFiles.
	Files    []string
	declared *declared.Set // nil without Files
}

// InjectFrom applies a set of faults to the requests of clients.
func (h *Hooks) InjectFrom(set *faults.Set) {
	h.Interceptors, h.Faults = append(h.Interceptors, set.Intercept), append(h.Faults, set)
}

// A Cluster has nodes with ids from 1 on. Calls for different nodes may run at the same time.
type Cluster struct {
	hooks    Hooks
	log      *slog.Logger
	security *security
	members  []*member
	ports    []*port
	// startTopics are by name, and do not change after Start.
	startTopics map[string]startTopic
	// disturbed is set when a node stops, and cleared when Reset has seen the cluster recover.
	disturbed atomic.Bool

	observer guard.Observer // of the context of Start; it also gets the firings after a restart
	closing  atomic.Bool
}

type member struct {
	client, controller *port
	internal           *port // for other brokers; nil if they use the client's port
	container          *port // nil without Access.ContainerHost
	options            node.Options
	running            atomic.Pointer[node.Node]
}

// Start formats the directories that are new, starts all nodes, applies the files, and creates the topics, users and ACLs.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	if o.Nodes < 1 {
		return nil, fmt.Errorf("a cluster needs at least one node, not %d", o.Nodes)
	}
	c := &Cluster{hooks: o.Hooks, log: o.Log, observer: guard.ObserverOf(ctx)}
	err := c.prepare(o)
	if err == nil {
		err = c.start(ctx, c.IDs())
	}
	if err == nil {
		err = c.applyFiles(ctx)
	}
	if err == nil {
		err = c.Node(1).EnsureTopics(ctx)
	}
	if err == nil {
		err = poll(ctx, c.noteStartTopics)
	}
	if err == nil {
		err = c.storeAccess(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

// IDs are the node ids.
func (c *Cluster) IDs() (ids []int) {
	for i := range c.members {
		ids = append(ids, i+1)
	}
	return ids
}

// Addr is a node's client address, whether it runs or not.
func (c *Cluster) Addr(id int) string { return c.members[id-1].client.String() }

// Node returns a node, or nil while it is stopped.
func (c *Cluster) Node(id int) *node.Node { return c.members[id-1].running.Load() }

// Stop stops a node cleanly, if it runs.
func (c *Cluster) Stop(ctx context.Context, id int) error {
	if n := c.members[id-1].running.Swap(nil); n != nil {
		c.disturbed.Store(true)
		defer c.log.Info("the test stopped a node", "node", id)
		return n.Close(ctx)
	}
	return nil
}

// Kill stops a node as kill -9 would, if it runs.
func (c *Cluster) Kill(id int) {
	if n := c.members[id-1].running.Swap(nil); n != nil {
		c.disturbed.Store(true)
		n.Abort()
		c.log.Info("the test killed a node", "node", id)
	}
}

// Restart starts nodes together, after a clean stop of those that run. keeps I2
func (c *Cluster) Restart(ctx context.Context, ids ...int) error {
	c.log.Info("the test restarts nodes", "nodes", ids)
	return c.start(ctx, ids)
}

func (c *Cluster) start(ctx context.Context, ids []int) error {
	group, starting := errgroup.WithContext(guard.WithObserver(ctx, c.observe))
	for _, id := range ids {
		group.Go(func() error {
			if err := c.Stop(starting, id); err != nil {
				return fmt.Errorf("stopping node %d: %w", id, err)
			}
			n, err := node.Start(starting, c.members[id-1].options)
			if err != nil {
				return fmt.Errorf("starting node %d: %w", id, err)
			}
			c.members[id-1].running.Store(n)
			return nil
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	for !c.settled() {
		if !timing.Sleep(ctx, 2*time.Millisecond) {
			return fmt.Errorf("waiting for the brokers to see each other: %w", ctx.Err())
		}
	}
	return nil
}

// observe leaves out what the nodes do to each other while Close stops them all.
func (c *Cluster) observe(f guard.Firing) {
	if c.observer != nil && !c.closing.Load() {
		c.observer(f)
	}
}

// Running returns the ids of the nodes that have been started, and not stopped or killed since.
func (c *Cluster) Running() []int {
	return slices.DeleteFunc(c.IDs(), func(id int) bool { return c.Node(id) == nil })
}

// HasMajority reports whether the running nodes and some more can elect a controller.
func (c *Cluster) HasMajority(more ...int) bool {
	ids := slices.Compact(slices.Sorted(slices.Values(append(c.Running(), more...))))
	return 2*len(ids) > len(c.members)
}

// Failure returns why a node has stopped by itself, or nil if none has.
func (c *Cluster) Failure(ctx context.Context) error {
	for _, id := range c.IDs() {
		n := c.Node(id)
		if n == nil {
			continue
		}
		select {
		case <-n.Done():
			if c.members[id-1].running.CompareAndSwap(n, nil) { // Stop and Kill take a node away before they end it
				return errors.Join(fmt.Errorf("node %d has stopped by itself", id), n.Close(ctx))
			}
		default:
		}
	}
	return nil
}

func (c *Cluster) settled() bool {
	for _, id := range c.IDs() {
		for _, other := range c.IDs() {
			if n := c.Node(id); n != nil && c.Node(other) != nil && !n.Image().Broker(int32(other)).Active() {
				return false
			}
		}
	}
	return true
}

// Close stops all nodes cleanly, and frees the ports.
func (c *Cluster) Close() error {
	c.closing.Store(true)
	// No broker stays to take over, so no node waits for a controlled shutdown.
	now, cancel := context.WithCancel(context.Background())
	cancel()
	errs := make([]error, len(c.members))
	var stopping sync.WaitGroup
	for i, m := range c.members {
		if n := m.running.Swap(nil); n != nil {
			stopping.Go(func() { errs[i] = n.Close(now) })
		}
	}
	stopping.Wait()
	for _, p := range c.ports {
		errs = append(errs, p.Release())
	}
	return errors.Join(errs...)
}
