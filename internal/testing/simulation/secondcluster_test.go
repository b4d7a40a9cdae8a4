package simulation

import (
	"context"
	"fmt"
	"maps"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// copyHost is where a copy of node 1's disk runs.
const copyHost = 9

// rehearse recovers the quorum on a copy of node 1's disk that reaches no other host, until reconnect is called.
func (c *cluster) rehearse() (reconnect func()) {
	p := maps.Clone(c.hosts[1].properties)
	p["listeners"] = strings.ReplaceAll(p["listeners"], "10.0.0.1:", "10.0.0.9:")
	c.stop(1)
	disk := c.copyDisk(1)
	c.heal()
	c.hosts[copyHost] = &host{properties: p, fs: disk}
	c.pointAt(copyHost, copyHost)
	reconnect = c.net.isolate(copyHost)
	c.recoverOn(copyHost)
	return reconnect
}

// copyDisk returns a copy of a stopped node's disk.
func (c *cluster) copyDisk(id int32) *vfs.Mem {
	disk := c.hosts[id].fs
	c.hosts[id].fs = disk.AfterCrash(1)
	return disk.AfterCrash(1)
}

// roundBesideARehearsal runs a round of faults while a recovered copy of node 1 reaches the cluster. A node that yields to it
// does not start again, which fails the next heal. The copy is not among the hosts, which the workload reads. keeps quorum I9
func (s *schedule) roundBesideARehearsal() {
	guardtest.Expect(s.t, guard.SecondQuorum, guard.SelfStop)
	s.log.Info("SIMULATION: rehearse a recovery")
	original := s.hosts[1]
	s.stop(1)
	disk := original.fs
	original.fs = disk.AfterCrash(1)
	s.heal()

	p := maps.Clone(original.properties)
	delete(p, "controller.quorum.voters")
	p["process.roles"], p["listeners"] = "controller", "CONTROLLER://"+address(copyHost, controllerPort)
	p["controller.quorum.bootstrap.servers"], p["remote.log.storage.system.enable"] = address(copyHost, controllerPort), "false"
	o := node.Options{FS: disk.AfterCrash(1), Properties: p, Log: s.log.With("node", "copy"), Listen: s.net.listen, Dial: s.net.dialer(copyHost)}
	reconnect := s.net.isolate(copyHost)
	plan, err := node.PlanRecovery(s.t.Context(), o, nil)
	s.must(err)
	s.must(plan.Apply())
	rehearsal, err := node.Start(guardtest.Context(s.t), o)
	s.must(err)
	defer rehearsal.Abort()
	reconnect()
	time.Sleep(10 * time.Second)
	s.heal()
	s.round()
	s.heal()
	s.finishOperations()
}

// stillRun fails if one of the nodes stops within half a minute.
func (c *cluster) stillRun(ids ...int32) {
	c.t.Helper()
	time.Sleep(30 * time.Second)
	for _, id := range ids {
		select {
		case <-c.node(id).Done():
			c.t.Fatalf("SAFETY: node %d has stopped: %v", id, c.node(id).Quorum().Err)
		default:
		}
	}
}

// expectProduction removes the copy, and checks that all nodes start again with what they had.
func (c *cluster) expectProduction() {
	c.t.Helper()
	c.kill(copyHost)
	delete(c.hosts, copyHost)
	c.stop(4, 3, 2, 1)
	c.heal()
	if log := c.converged("t"); len(log) != 1 || c.image().Recovery().Start != 0 {
		c.t.Fatalf("SAFETY: t has %v, and the recovery is %+v", log, c.image().Recovery())
	}
}

// keeps quorum I9
func TestRehearsedRecoveryDoesNotStartBesideItsCluster(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.rehearse()()
		c.refused(copyHost, "still has a leader")
		c.stillRun(1, 2, 3, 4)
		c.expectProduction()
	})
}

// keeps quorum I9
func TestRunningRehearsalStopsNoQuorum(t *testing.T) {
	golden.SkipIfShort(t)
	golden.LeaveToCI(t)
	guardtest.Require(t, guard.SecondQuorum)
	for name, meanwhile := range map[string]func(c *cluster, reconnect func()){
		"all voters run": func(c *cluster, reconnect func()) { reconnect() },
		"the original is down": func(c *cluster, reconnect func()) {
			c.kill(1)
			reconnect()
			c.stillRun(2, 3, 4)
		},
		"the voters restart one by one": func(c *cluster, reconnect func()) {
			reconnect()
			for _, id := range []int32{1, 2, 3} {
				c.kill(id)
				time.Sleep(3 * time.Second)
				c.start(id)
			}
		},
		"the voters restart together": func(c *cluster, reconnect func()) {
			c.kill(1, 2, 3)
			reconnect()
			c.boot(1)
			time.Sleep(12 * time.Second)
		},
	} {
		t.Run(name, func(t *testing.T) {
			lostMajority(t, func(c *cluster) {
				reconnect := c.rehearse()
				c.start(copyHost)
				meanwhile(c, reconnect)
				c.start(1, 2, 3)
				c.stillRun(1, 2, 3, 4)
				c.expectProduction()
			})
		})
	}
}

// The operator takes a network partition for the loss of the other voters. keeps quorum I9
func TestMistakenRecoveryStopsNoQuorum(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.stop(1)
		reconnect := c.net.isolate(1)
		c.must(c.create("later", []int32{2, 3, 4}))
		c.recoverOn(1)
		c.start(1)
		reconnect()
		c.stop(4)
		c.start(4) // it asks node 1 first
		c.stillRun(2, 3, 4)
		if img := c.node(4).Image(); img.Topic("later") == nil || img.Recovery().Start != 0 {
			c.t.Fatal("SAFETY: the broker follows the recovered voter")
		}
	})
}

func TestVoterThatYieldedKeepsNewerMetadataAndCanReturn(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		reconnect := c.rehearse()
		c.must(c.create("later", []int32{1, 2, 3}))
		c.await("node 2 has the topic", func() bool { return c.node(2).Image().Topic("later") != nil })
		c.start(copyHost)
		c.kill(1, 3)
		c.await("node 2 knows no leader", func() bool { return c.node(2).Quorum().Leader < 0 })
		reconnect()
		c.expectSuperseded(2, "this node's is newer", "Keep this node's metadata log")
		c.refused(2, "this node's is newer", "delete the file")
		c.must(c.hosts[2].fs.Remove("data/" + storage.MetadataPartition.String() + "/quire-superseded"))
		c.expectProduction()
	})
}

// The copy remembers that its cluster is alive, so it does not stop a voter that later waits for the others. keeps quorum I9
func TestRestartedRehearsalStopsNoVoter(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		reconnect := c.rehearse()
		c.start(copyHost)
		reconnect()
		c.stillRun(1, 2, 3, 4)
		c.kill(1, 3, copyHost)
		c.start(copyHost)
		c.stillRun(2, 4)
		c.expectProduction()
	})
}

// Its disk is from the time when it was the only voter, and its configuration names no other node. keeps quorum I11
func TestRolledBackFirstVoterStopsWhenItHearsTheLeader(t *testing.T) {
	guardtest.Require(t, guard.SelfStop)
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.add(1)
		for _, id := range []int32{2, 3} {
			c.voters = id
			c.add(id)
			c.pointAt(id, 1, 2, 3)
		}
		c.voters = 1
		c.hosts[1].properties["controller.quorum.bootstrap.servers"] = address(1, controllerPort)
		c.start(1)
		c.must(c.upgradeKRaft())
		delete(c.hosts[1].properties, "controller.quorum.voters")
		c.stop(1)
		alone := c.copyDisk(1)
		c.start(1)
		c.start(2, 3)
		c.regainVotes(2, 3)
		c.heal()
		c.stop(1)
		c.hosts[1].fs = alone
		reconnect := c.net.isolate(1)
		c.start(1)
		reconnect()
		select {
		case <-c.node(1).Done():
			c.contains(fmt.Sprint(c.node(1).Close(context.Background())), "second cluster", "Keep this node's metadata log")
		case <-time.After(time.Minute):
			c.t.Fatal("SAFETY: node 1 goes on with metadata that it committed alone")
		}
		c.stillRun(2, 3)
		c.kill(1)
		c.dropMetadata(1)
		c.pointAt(1, 1, 2, 3)
		c.heal()
	})
}
