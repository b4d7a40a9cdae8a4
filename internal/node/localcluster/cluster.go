// Package localcluster runs several combined nodes in one process, on loopback ports, with a static quorum.
//
//	I1  a node's ports stay reserved while it is stopped, so that a restart cannot lose them to another process
//	I2  Start and Restart return when every running node shows every running broker as unfenced
package localcluster

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// Options of a cluster.
type Options struct {
	Nodes int
	// Dir has a data directory for each node, named by its id. If it is empty, all files are in memory.
	Dir string
	// Port is the client port of node 1. The others follow it. If it is 0, the system chooses them.
	Port int
	// Properties returns further settings of a node. It may be nil.
	Properties func(id int) map[string]string
	Log        *slog.Logger
	Hooks      node.TestHooks
}

// A Cluster has nodes with ids from 1 on. Calls for different nodes may run at the same time.
type Cluster struct {
	members []*member
	ports   []*port
}

type member struct {
	client, controller *port
	options            node.Options
	running            atomic.Pointer[node.Node]
}

// Start formats the directories that are new, and starts all nodes.
func Start(ctx context.Context, o Options) (*Cluster, error) {
	if o.Nodes < 1 {
		return nil, fmt.Errorf("a cluster needs at least one node, not %d", o.Nodes)
	}
	c := &Cluster{}
	err := c.prepare(o)
	if err == nil {
		err = c.Restart(ctx, c.IDs()...)
	}
	if err == nil {
		err = c.Node(1).EnsureTopics(ctx)
	}
	if err != nil {
		return nil, errors.Join(err, c.Close())
	}
	return c, nil
}

func (c *Cluster) prepare(o Options) (err error) {
	var voters []string
	for i := range o.Nodes {
		m, number := &member{}, 0
		if o.Port > 0 {
			number = o.Port + i
		}
		if m.client, err = c.bind(o.Hooks.Network, number); err != nil {
			return err
		}
		if m.controller, err = c.bind(o.Hooks.Network, 0); err != nil {
			return err
		}
		c.members, voters = append(c.members, m), append(voters, fmt.Sprintf("%d@%s", i+1, m.controller.Addr()))
	}
	clusterID := kmeta.RandomUUID().String()
	factor, minISR := strconv.Itoa(min(o.Nodes, 3)), strconv.Itoa(min((o.Nodes+1)/2, 2))
	for i, m := range c.members {
		id := strconv.Itoa(i + 1)
		m.options = node.Options{FS: vfs.OS(), Hooks: o.Hooks, Log: o.Log.With("node", i+1), Properties: map[string]string{
			"admin.listener": "", "default.replication.factor": factor, "min.insync.replicas": minISR, "offsets.topic.replication.factor": factor,
			"transaction.state.log.replication.factor": factor, "transaction.state.log.min.isr": minISR,
		}}
		if o.Dir == "" {
			m.options.FS = vfs.NewMem()
		}
		if o.Properties != nil {
			maps.Copy(m.options.Properties, o.Properties(i+1))
		}
		dir := filepath.Join(o.Dir, id)
		maps.Copy(m.options.Properties, map[string]string{
			"node.id": id, "log.dirs": dir, "controller.quorum.voters": strings.Join(voters, ","),
			"listeners": fmt.Sprintf("PLAINTEXT://%s,CONTROLLER://%s", m.client.Addr(), m.controller.Addr()),
		})
		meta, formatted, err := logdir.Formatted(m.options.FS, dir)
		if formatted {
			clusterID = meta.ClusterID
		} else if err == nil {
			err = node.Format(m.options.FS, dir, clusterID, int32(i+1))
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// IDs are the node ids.
func (c *Cluster) IDs() (ids []int) {
	for i := range c.members {
		ids = append(ids, i+1)
	}
	return ids
}

// Addr is a node's client address, whether it runs or not.
func (c *Cluster) Addr(id int) string { return c.members[id-1].client.Addr().String() }

// Node returns a node, or nil while it is stopped.
func (c *Cluster) Node(id int) *node.Node { return c.members[id-1].running.Load() }

// Stop stops a node cleanly, if it runs.
func (c *Cluster) Stop(ctx context.Context, id int) error {
	if n := c.members[id-1].running.Swap(nil); n != nil {
		return n.Close(ctx)
	}
	return nil
}

// Kill stops a node as kill -9 would, if it runs.
func (c *Cluster) Kill(id int) {
	if n := c.members[id-1].running.Swap(nil); n != nil {
		n.Abort()
	}
}

// Restart starts nodes together, after a clean stop of those that run. keeps I2
func (c *Cluster) Restart(ctx context.Context, ids ...int) error {
	group, starting := errgroup.WithContext(ctx)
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

// Running returns the ids of the nodes that have been started, and not stopped or killed since.
func (c *Cluster) Running() []int {
	return slices.DeleteFunc(c.IDs(), func(id int) bool { return c.Node(id) == nil })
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
	// No broker stays to take over, so no node waits for a controlled shutdown.
	now, cancel := context.WithCancel(context.Background())
	cancel()
	errs := make([]error, len(c.members))
	var stopping sync.WaitGroup
	for i := range c.members {
		stopping.Go(func() { errs[i] = c.Stop(now, i+1) })
	}
	stopping.Wait()
	for _, p := range c.ports {
		errs = append(errs, p.release())
	}
	return errors.Join(errs...)
}
