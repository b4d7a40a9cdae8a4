package scoreboard

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/quire-log/quire/internal/testing/rig"
)

// A fault of one node comes in steps, from harmless to nearly dead.
type fault struct {
	name  string // with a verb for the step
	steps [4]int
	begin func(c *cluster, n *node, step int) (end func())
}

var faults = []fault{
	{"loss-%dpc", [4]int{1, 10, 20, 100}, losePackets},
	{"link-%dmbit", [4]int{40, 6, 3, 1}, limitLink},
	{"write-%dms", [4]int{2, 50, 200, 3000}, delayWrites},
	{"fsync-%dms", [4]int{50, 400, 800, 3000}, delayFsync},
	{"freeze-%dms", [4]int{200, 800, 1300, 2600}, freeze},
	{"cpu-%dm", [4]int{100, 10, 5, 2}, starve},
}

func losePackets(c *cluster, n *node, percent int) func() {
	var peers []*rig.Host
	for _, other := range c.nodes {
		if other != n {
			peers = append(peers, other.host)
		}
	}
	end := n.host.LosePackets(percent, peers...)
	return func() { c.Confirm(end(), "no packet was lost") }
}

// limitLink confirms nothing, because a light load stays below each limit.
func limitLink(_ *cluster, n *node, megabits int) func() {
	n.host.LimitRate(megabits, 20*time.Millisecond)
	return func() { n.host.EndRateLimit() }
}

func delayWrites(c *cluster, n *node, ms int) func() {
	return c.ending(c.DelayWrites(n.process.Pid, time.Duration(ms)*time.Millisecond))
}

func delayFsync(c *cluster, n *node, ms int) func() {
	return c.ending(c.DelayFsync(n.process.Pid, time.Duration(ms)*time.Millisecond))
}

func (c *cluster) ending(delay rig.DiskDelay) func() {
	return func() {
		c.Confirm(delay.Caught(), "no call was delayed")
		delay.End()
	}
}

// freeze stops the process again and again, and lets it run for 300 ms in between.
func freeze(c *cluster, n *node, ms int) func() {
	return c.repeat(300*time.Millisecond, func(ctx context.Context) error {
		err := syscall.Kill(n.process.Pid, syscall.SIGSTOP)
		rig.Sleep(ctx, time.Duration(ms)*time.Millisecond)
		return errors.Join(err, syscall.Kill(n.process.Pid, syscall.SIGCONT))
	})
}

// starve confirms nothing, because the node may need less than the highest limit.
func starve(_ *cluster, n *node, millicores int) func() {
	n.cgroup.LimitCPU(millicores)
	return func() { n.cgroup.LimitCPU(ampleMillicores) }
}
