package bench

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/rig"
)

// A nodeFault is a row of BenchmarkSickNode.
type nodeFault struct {
	name, title  string
	nodes        int // 0: three
	leadsNothing bool
	healthy      bool // no guard may fire
	// hold causes the fault, which lasts at least until the context ends. It fails the row if the fault did not take effect.
	hold func(*sickCluster, context.Context)
}

var nodeFaults = []nodeFault{
	{name: "killed", title: "It is killed", hold: (*sickCluster).killSick},
	{name: "full", title: "Its disk is full", hold: (*sickCluster).fillDisk},
	{name: "fsync-hangs", title: "Its fsync hangs, and it leads nothing", hold: delayFsync(time.Hour), leadsNothing: true},
	{name: "fsync-850ms", title: "Its fsync takes 0.85 s", hold: delayFsync(850 * time.Millisecond)},
	{name: "fsync-3s", title: "Its fsync takes 3 s", hold: delayFsync(3 * time.Second)},
	{name: "frozen", title: "Its file system is frozen", hold: (*sickCluster).freezeDisk},
	{name: "broker-link", title: "Its link to another broker is cut", hold: (*sickCluster).cutBrokerLink},
	{name: "controller-link", title: "Its link to the active controller is cut", hold: (*sickCluster).cutControllerLink},
	{name: "silent", title: "It is silent, as after a power loss", hold: (*sickCluster).silence},
	{name: "pauses", title: "It stops for 2.6 s again and again", hold: (*sickCluster).pauseRepeatedly},
	{name: "broker-port", title: "Its peers cannot reach its broker port", hold: (*sickCluster).blockBrokerPort},
	{name: "clock", title: "Its clock is 90 minutes behind", hold: (*sickCluster).setClockBack},
	{name: "two-fsync-3s", title: "Two of five: an fsync takes 3 s", hold: onTwoNodes(delayFsync(3 * time.Second)), nodes: 5},
	{name: "two-frozen", title: "Two of five: the file system is frozen", hold: onTwoNodes((*sickCluster).freezeDisk), nodes: 5},
	{name: "two-ports", title: "Two of five: peers cannot reach the broker port", hold: (*sickCluster).blockTwoBrokerPorts, nodes: 5},
	{name: "restart", title: "Each node restarts in turn", hold: (*sickCluster).restartEach, healthy: true},
	{name: "none", title: "No fault", hold: func(*sickCluster, context.Context) {}, healthy: true},
}

// onTwoNodes gives the next node the same fault.
func onTwoNodes(hold func(*sickCluster, context.Context)) func(*sickCluster, context.Context) {
	return func(c *sickCluster, ctx context.Context) {
		second := *c
		second.sick = c.other
		var held sync.WaitGroup
		defer held.Wait()
		held.Go(func() { hold(&second, ctx) })
		hold(c, ctx)
	}
}

func (c *sickCluster) confirmDown(id int) {
	_, err := new(net.Dialer).DialContext(c.b.Context(), "tcp", c.nodes[id].addr)
	c.Confirm(errors.Is(err, syscall.ECONNREFUSED), "the node still listens")
}

func (c *sickCluster) killSick(context.Context) {
	c.kill(c.sick)
	c.confirmDown(c.sick)
}

// restartEach takes as long as the restarts do.
func (c *sickCluster) restartEach(context.Context) {
	for id := range c.nodes {
		c.processes[id].Stop()
		c.processes[id] = nil
		c.confirmDown(id)
		c.start(id)
		for asked := range c.nodes {
			c.await(func(ctx context.Context) bool { return c.everyPartition(ctx, asked, isInSync) })
		}
		c.awaitWrites()
	}
}

func (c *sickCluster) fillDisk(ctx context.Context) {
	guardtest.Expect(c.b, guardtest.FullDisk...)
	c.must(c.disks[c.sick].KeepFull(ctx))
}

func delayFsync(delay time.Duration) func(*sickCluster, context.Context) {
	return func(c *sickCluster, ctx context.Context) {
		delayed := c.DelayFsync(c.nodes[c.sick].pid, delay)
		<-ctx.Done()
		c.Confirm(delayed.Caught(), "strace caught no fsync")
	}
}

func (c *sickCluster) freezeDisk(ctx context.Context) {
	dir := c.disks[c.sick].Dir
	c.Run("fsfreeze", "--freeze", dir)
	probe := make(chan error, 1)
	go func() { probe <- os.WriteFile(filepath.Join(dir, "probe"), nil, 0o600) }()
	c.b.Cleanup(func() {
		c.Run("fsfreeze", "--unfreeze", dir)
		c.must(<-probe)
	})
	<-ctx.Done()
	c.Confirm(len(probe) == 0, "a write to the frozen file system returned")
}

func (c *sickCluster) brokerPort(id int) int { return c.port + 10 + id }

// ports is the set of a node's listeners, in the syntax of nft.
func (c *sickCluster) ports(id int) string {
	return fmt.Sprintf("{ %d, %d }", c.port+id, c.brokerPort(id))
}

// packets matches what a node sends to a port, or to a set of ports.
func packets(from int, ports any) string {
	return fmt.Sprintf("meta skgid %d tcp dport %v", groupOf(from), ports)
}

// drop discards the packets that match. Each match must meet a packet before ctx ends.
func (c *sickCluster) drop(ctx context.Context, matches ...string) {
	rules := "type filter hook output priority 0;"
	for _, match := range matches {
		rules += match + " counter drop;"
	}
	c.Run("nft", "table inet fault { chain out { "+rules+" }; }")
	<-ctx.Done()
	counters := c.Run("nft", "list", "ruleset")
	c.Confirm(!strings.Contains(counters, "packets 0 "), "a rule dropped nothing: "+counters)
}

func (c *sickCluster) cutLink(ctx context.Context, peer int) {
	c.drop(ctx, packets(c.sick, c.ports(peer)), packets(peer, c.ports(c.sick)))
}

func (c *sickCluster) cutBrokerLink(ctx context.Context) { c.cutLink(ctx, c.other) }

func (c *sickCluster) cutControllerLink(ctx context.Context) { c.cutLink(ctx, c.active) }

func (c *sickCluster) blockBrokerPort(ctx context.Context) {
	c.drop(ctx, packets(c.active, c.brokerPort(c.sick)), packets(c.other, c.brokerPort(c.sick)))
}

func (c *sickCluster) blockTwoBrokerPorts(ctx context.Context) {
	var matches []string
	for id := range c.nodes {
		for _, sick := range []int{c.sick, c.other} {
			if id != sick {
				matches = append(matches, packets(id, c.brokerPort(sick)))
			}
		}
	}
	c.drop(ctx, matches...)
}

// silence needs the firewall too, because the kernel accepts connections and data for a stopped process.
func (c *sickCluster) silence(ctx context.Context) {
	c.stopSick()
	c.drop(ctx, "tcp dport "+c.ports(c.sick))
}

func (c *sickCluster) pauseRepeatedly(ctx context.Context) {
	for ctx.Err() == nil {
		c.stopSick()
		rig.Sleep(ctx, 2600*time.Millisecond)
		c.resumeSick()
		rig.Sleep(ctx, time.Second)
	}
}

// stopSick returns when all threads of the node have stopped.
func (c *sickCluster) stopSick() {
	pid := c.nodes[c.sick].pid
	c.must(syscall.Kill(pid, syscall.SIGSTOP))
	var status syscall.WaitStatus
	_, err := syscall.Wait4(pid, &status, syscall.WUNTRACED, nil)
	c.must(err)
	c.Confirm(status.Stopped(), "the node has exited")
}

func (c *sickCluster) resumeSick() { c.must(syscall.Kill(c.nodes[c.sick].pid, syscall.SIGCONT)) }

func (c *sickCluster) setClockBack(ctx context.Context) {
	c.stopSick()
	c.must(shiftWallClock(c.nodes[c.sick].pid, -90*time.Minute))
	c.resumeSick()
	<-ctx.Done()
	failures := strings.Join(c.writers["franz-go"].Failures(), "\n")
	c.Confirm(strings.Contains(failures, "INVALID_TIMESTAMP"), "the node refused no timestamp")
}
