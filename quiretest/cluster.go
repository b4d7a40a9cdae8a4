package quiretest

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/guard/testhook"
	"github.com/quire-log/quire/internal/node/localcluster"
)

// startTimeout bounds the start of a cluster's nodes.
const startTimeout = 2 * time.Minute

// majorityWait is how long a Restart of too few nodes waits for other goroutines to restart enough for a majority.
const majorityWait = 5 * time.Second

// A Cluster is several nodes, each a broker and a controller. Node ids count from 1.
type Cluster struct {
	t            testing.TB
	nodes        *localcluster.Cluster
	hooks        localcluster.Hooks
	starting     []atomic.Int32 // the number of Restart calls in progress, indexed by node id - 1
	majorityWait time.Duration  // how long Restart waits for a majority to be starting
}

// StartCluster starts n nodes and closes them when the test ends. With three or more, topics have three
// replicas and min.insync.replicas=2 by default. Options apply to every node, except for node.id and
// listeners; OnDisk(dir) puts node N in dir/N. A node keeps its address and files across restarts.
func StartCluster(t testing.TB, n int, opts ...Option) *Cluster {
	t.Helper()
	o := options(t, map[string]string{}, opts)
	if err := o.TestHooks.ReadFiles(os.Stdin); err != nil {
		t.Fatal(err)
	}
	local := localcluster.Options{
		Nodes:      n,
		Hooks:      o.TestHooks,
		Log:        cmp.Or(o.Log, slog.New(slog.DiscardHandler)),
		Properties: func(int) map[string]string { return o.Properties },

		SchemaRegistry: true,
	}
	if !o.InMemory {
		local.Dir = o.Properties["log.dirs"]
	}
	ctx, cancel := context.WithTimeout(testhook.Watch(t), startTimeout)
	defer cancel()
	nodes, err := localcluster.Start(ctx, local)
	if err != nil {
		t.Fatalf("starting a cluster: %v", err)
	}
	t.Cleanup(func() {
		if err := nodes.Close(); err != nil {
			t.Errorf("closing the cluster: %v", err)
		}
	})
	c := &Cluster{t: t, nodes: nodes, hooks: o.TestHooks, starting: make([]atomic.Int32, n), majorityWait: majorityWait}
	if inBubble() { // waiting on the fake clock costs almost no real time
		c.majorityWait = startTimeout
	}
	return c
}

func (c *Cluster) requireNodes(ids ...int) {
	c.t.Helper()
	for _, id := range ids {
		if !slices.Contains(c.nodes.IDs(), id) {
			c.t.Fatalf("the cluster has no node %d, only %v", id, c.nodes.IDs())
		}
	}
}

// Addrs returns the bootstrap addresses of all nodes.
func (c *Cluster) Addrs() (addrs []string) { return c.nodes.Addrs() }

// ConsoleURL returns the URL of the first running node's web console, which With("console.listener", "127.0.0.1:0") turns on.
func (c *Cluster) ConsoleURL() string {
	for _, id := range c.nodes.IDs() {
		if n := c.nodes.Node(id); n != nil {
			return n.ConsoleURL()
		}
	}
	return ""
}

// Share returns the cluster for one of several tests that use it in turn, such as subtests. Its methods fail that test,
// and [Cluster.Reset] runs when that test ends, except that the nodes which are stopped now stay stopped.
func (c *Cluster) Share(t testing.TB) *Cluster {
	shared := *c
	shared.t = t
	keep := localcluster.Mark{Stopped: c.nodes.Stopped()}
	t.Cleanup(func() { shared.reset(keep) })
	return &shared
}

// Reset removes the faults of [WithFaults], logs those that were never hit, and restarts the nodes that are stopped.
// It returns when all replicas are in sync. Topics, groups and schemas stay.
func (c *Cluster) Reset() {
	c.t.Helper()
	c.reset(localcluster.Mark{})
}

func (c *Cluster) reset(keep localcluster.Mark) {
	c.t.Helper()
	reportUnhit(c.t, c.hooks.Faults)
	c.do(startTimeout, func(ctx context.Context) error { return c.nodes.Reset(ctx, keep) })
}

// do fails the test if an action fails. It does not use the test's context, which has ended when a cleanup runs.
func (c *Cluster) do(timeout time.Duration, action func(context.Context) error) {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	if err := action(ctx); err != nil {
		c.t.Fatal(err)
	}
}

// Addr returns the address of one node.
func (c *Cluster) Addr(id int) string {
	c.t.Helper()
	c.requireNodes(id)
	return c.nodes.Addr(id)
}

// Stop stops a node as SIGTERM would: its leaderships move first.
func (c *Cluster) Stop(id int) {
	c.t.Helper()
	c.requireNodes(id)
	ctx, cancel := context.WithTimeout(c.t.Context(), stopTimeout)
	defer cancel()
	c.noteStop(id)
	if err := c.nodes.Stop(ctx, id); err != nil {
		c.t.Fatalf("stopping node %d: %v", id, err)
	}
}

// noteStop is called before a clean stop of nodes.
func (c *Cluster) noteStop(ids ...int) {
	staying := slices.DeleteFunc(c.nodes.Running(), func(id int) bool { return slices.Contains(ids, id) })
	if 2*len(staying) <= len(c.nodes.IDs()) {
		testhook.StopsMajority(c.t)
	}
}

// Kill stops a node as kill -9 would.
func (c *Cluster) Kill(id int) {
	c.t.Helper()
	c.requireNodes(id)
	testhook.Kills(c.t)
	c.nodes.Kill(id)
}

// Restart starts the given nodes, and first stops those of them that are running. It returns when they serve clients,
// which needs a majority of the cluster. If all nodes are stopped, name a majority in one call, or the test fails.
func (c *Cluster) Restart(ids ...int) {
	c.t.Helper()
	c.requireNodes(ids...)
	ctx, cancel := context.WithTimeout(c.t.Context(), startTimeout)
	defer cancel()
	for _, id := range ids {
		c.starting[id-1].Add(1)
		defer c.starting[id-1].Add(-1)
	}
	defer time.AfterFunc(c.majorityWait, func() {
		if !c.hasMajority() {
			cancel()
		}
	}).Stop()
	c.noteStop(ids...)
	if err := c.nodes.Restart(ctx, ids...); err != nil {
		if !c.hasMajority() {
			all := strings.ReplaceAll(strings.Trim(fmt.Sprint(c.nodes.IDs()), "[]"), " ", ", ")
			err = fmt.Errorf("a node cannot serve until a majority runs; "+
				"restart enough nodes together, as in Restart(%s): %w", all, err)
		}
		c.t.Fatal(err)
	}
}

// hasMajority reports whether most nodes are running or starting.
func (c *Cluster) hasMajority() bool {
	up := 0
	for _, id := range c.nodes.IDs() {
		if c.starting[id-1].Load() > 0 || c.nodes.Node(id) != nil {
			up++
		}
	}
	return up > len(c.starting)/2
}
