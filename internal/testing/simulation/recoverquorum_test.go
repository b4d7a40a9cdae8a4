package simulation

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/cluster/recovery"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/tiered/objectstore"
)

func (c *cluster) planRecovery(id int32, from ...string) (*recovery.Plan, error) {
	h := c.hosts[id]
	return node.PlanRecovery(c.t.Context(), node.Options{FS: h.fs, Properties: h.properties, Dial: c.net.dialer(id)}, from)
}

func (c *cluster) recoverOn(id int32, from ...string) {
	c.t.Helper()
	guardtest.Expect(c.t, guardtest.LostWrites...)
	guardtest.Expect(c.t, guard.SecondQuorum, guard.SelfStop)
	c.log.Info("SIMULATION: recover the quorum", "node", id)
	plan, err := c.planRecovery(id, from...)
	c.must(err)
	c.must(plan.Apply())
}

// copyMetadata puts what --from needs of one node on the disk of another, and returns that directory.
func (c *cluster) copyMetadata(from, to int32) string {
	source, target, folder := c.hosts[from].fs, c.hosts[to].fs, storage.MetadataPartition.String()
	entries, err := source.ReadDir("data/" + folder)
	c.must(errors.Join(err, target.MkdirAll("copy/"+folder, 0o755)))
	names := []string{"meta.properties"}
	for _, e := range entries {
		names = append(names, folder+"/"+e.Name())
	}
	for _, name := range names {
		content, err := vfs.ReadFile(source, "data/"+name)
		c.must(errors.Join(err, vfs.WriteFile(target, "copy/"+name, content)))
	}
	return "copy"
}

// pointAt changes a node's file as the command says, so that it finds the voters.
func (c *cluster) pointAt(id int32, voters ...int32) {
	var addresses []string
	for _, voter := range voters {
		addresses = append(addresses, address(voter, controllerPort))
	}
	p := c.hosts[id].properties
	delete(p, "controller.quorum.voters")
	p["controller.quorum.bootstrap.servers"] = strings.Join(addresses, ",")
}

func (c *cluster) dropMetadata(id int32) {
	c.must(c.hosts[id].fs.RemoveAll("data/" + storage.MetadataPartition.String()))
}

// expectSuperseded waits until a node that was booted has stopped for that reason, with the words in its error.
func (c *cluster) expectSuperseded(id int32, words ...string) {
	c.t.Helper()
	h := c.hosts[id]
	err := <-h.started
	if n := h.node.Load(); err == nil {
		select {
		case <-n.Done():
			err = n.Close(context.Background())
		case <-time.After(30 * time.Second):
		}
	}
	if !errors.Is(err, quorum.ErrSuperseded) {
		c.t.Fatalf("SAFETY: node %d of the former quorum goes on: %v", id, err)
	}
	c.contains(err.Error(), words...)
	c.kill(id)
}

func (c *cluster) regainVotes(ids ...int32) {
	for _, id := range ids {
		c.await("it votes again", func() bool { return errors.Is(c.addVoter(id), kerr.DuplicateVoter) })
	}
}

// recoverQuorum stops the cluster, and follows the documented steps with the newest copy that a controller has.
func (s *schedule) recoverQuorum() {
	time.Sleep(requestTimeout)
	s.heal()
	controllers := s.ids()[:s.voters]
	s.stop(s.ids()[s.voters:]...)
	s.stop(controllers...)
	var best *recovery.Plan
	for _, id := range controllers {
		plan, err := s.planRecovery(id)
		if s.must(err); best == nil || plan.Copies[0].End > best.Copies[0].End && plan.Copies[0].Epoch >= best.Copies[0].Epoch || plan.Copies[0].Epoch > best.Copies[0].Epoch {
			best = plan
		}
	}
	s.recoverOn(best.NodeID)
	for _, id := range s.ids() {
		if s.pointAt(id, controllers...); id <= s.voters && id != best.NodeID {
			s.dropMetadata(id)
		}
	}
	s.heal()
	s.regainVotes(controllers...)
	s.checkReplicas()
}

// lostMajority is three combined voters and broker 4, with topic t on 1, 2 and 4. Voters 2 and 3 are then killed.
func lostMajority(t *testing.T, test func(*cluster)) {
	for _, dynamic := range []bool{false, true} {
		t.Run(fmt.Sprint("dynamic=", dynamic), func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				c.launch(4, "initial.broker.registration.timeout.ms=20000")
				if c.heal(); dynamic {
					c.must(c.upgradeKRaft())
				}
				c.must(c.create("t", []int32{2, 1, 4}))
				c.put("before")
				_, err := c.planRecovery(1)
				c.contains(fmt.Sprint(err), "has an active controller")
				c.heal()
				test(c)
			})
		})
	}
}

func TestRecoveryOnAVoterAndTheOthersReturn(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.kill(2, 3)
		time.Sleep(5 * time.Second)
		plan, err := c.planRecovery(1)
		c.must(err)
		c.contains(fmt.Sprint(plan.Apply()), "stop node 1 first")
		c.stop(1)
		epoch, producers := c.partition("t").LeaderEpoch, c.image().NextProducerID()
		c.recoverOn(1)
		c.start(1) // broker 4 has kept running
		c.await("the survivors serve", func() bool { return errorOf(c.produce(c.leader("t"), "t", plain, "after")) == nil })
		if p := c.partition("t"); p.LeaderEpoch < epoch+1000 || c.image().NextProducerID() < producers+1000 {
			c.t.Errorf("epochs or producer ids may be used twice: %+v", *p)
		}

		c.boot(2, 3) // together they are a majority of the former quorum
		for _, id := range []int32{2, 3} {
			c.expectSuperseded(id, "delete the file")
		}
		c.must(c.create("later", []int32{1, 4}))
		c.stop(4, 1)
		c.boot(2, 3) // and they remember
		for _, id := range []int32{2, 3} {
			c.expectSuperseded(id)
			c.dropMetadata(id)
			c.pointAt(id, 1, 2, 3)
		}
		c.heal()
		c.regainVotes(2, 3)
		c.kill(1)
		c.await("the new quorum survives a failure", func() bool { return c.controller() > 1 })
		c.heal()
		if log := c.converged("t"); log[0].value != "before" || log[len(log)-1].value != "after" || c.image().Topic("later") == nil {
			c.t.Fatalf("SAFETY: t has %v", log)
		}
	})
}

func TestRecoveryOnABroker(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.kill(1, 2, 3)
		c.stop(4)
		plan, err := c.planRecovery(4)
		c.must(err)
		c.contains(fmt.Sprint(plan.Apply()), "needs controller in process.roles")
		p := c.hosts[4].properties
		p["process.roles"], p["listeners"] = "broker,controller", p["listeners"]+",CONTROLLER://"+address(4, controllerPort)
		c.pointAt(4, 4)
		c.recoverOn(4)
		c.start(4)
		c.await("the survivor leads", func() bool { return c.leader("t") == 4 })
		if log := c.logOf(4, "t"); len(log) != 1 {
			c.t.Fatalf("SAFETY: t has %v", log)
		}
		for _, id := range []int32{1, 2, 3} { // none of them knows the new voter
			c.boot(id)
			c.expectSuperseded(id)
		}
	})
}

func TestRecoveryFromAnOlderCopyDeletesNothing(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.stop(1)
		c.must(c.create("unknown", []int32{4}, "min.insync.replicas=1"))
		c.await("it takes a record", func() bool { return errorOf(c.produce(4, "unknown", plain, "kept")) == nil })
		c.kill(2, 3)
		time.Sleep(5 * time.Second)
		c.recoverOn(1)
		c.start(1)
		c.expectSuperseded(4, "this node's is newer")
		c.dropMetadata(4)
		c.start(4)
		entries, err := c.hosts[4].fs.ReadDir("data")
		c.must(err)
		var names []string
		for _, e := range entries {
			names = append(names, e.Name())
		}
		if !slices.ContainsFunc(names, func(name string) bool {
			return strings.HasPrefix(name, "unknown-0") && strings.HasSuffix(name, "-stray")
		}) {
			c.t.Fatalf("SAFETY: the broker has %v", names)
		}
	})
}

func TestRecoveryFromTheCopyOfABroker(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.stop(1)
		c.must(c.create("later", []int32{4}, "min.insync.replicas=1"))
		c.await("it takes a record", func() bool { return errorOf(c.produce(4, "later", plain, "kept")) == nil })
		c.kill(2, 3)
		time.Sleep(5 * time.Second)
		_, err := c.planRecovery(1, "nowhere")
		c.contains(fmt.Sprint(err), "nowhere has no meta.properties")
		c.recoverOn(1, c.copyMetadata(4, 1))
		c.start(1) // broker 4 has kept running
		for _, topic := range []string{"later", "t"} {
			c.await("the survivors serve", func() bool { return errorOf(c.produce(c.leader(topic), topic, plain, "after")) == nil })
		}
		if later, t := c.logOf(4, "later"), c.logOf(1, "t"); later[0].value != "kept" || t[0].value != "before" {
			c.t.Fatalf("SAFETY: the logs are %v and %v", later, t)
		}
	})
}

// The guide's way to keep a newer copy is a second recovery, which does not know what the first has given out.
func TestSecondRecoveryReusesNothing(t *testing.T) {
	lostMajority(t, func(c *cluster) {
		c.must(c.create("own", []int32{1}, "min.insync.replicas=1"))
		c.stop(1)
		c.must(c.create("later", []int32{4}))
		c.kill(2, 3)
		c.stop(4)
		write := func(value string) {
			c.start(1)
			var p producer
			c.await("it has a producer id", func() (ok bool) { id, err := c.initProducer(1, nil); p = id; return err == nil })
			c.await("it takes a record", func() bool { return errorOf(c.produce(1, "own", p, value)) == nil })
		}
		c.recoverOn(1)
		write("first")
		c.stop(1)
		time.Sleep(15 * time.Second)
		c.dropMetadata(1)
		c.recoverOn(1, c.copyMetadata(4, 1))
		write("second")
		if log := c.logOf(1, "own"); len(log) != 2 || log[1].epoch <= log[0].epoch {
			c.t.Fatalf("SAFETY: two acknowledged records of two leader epochs are stored as %+v", log)
		}
	})
}

func TestRecoveryFromAnOlderCopyKeepsRemoteSegments(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.must(c.remote.MkdirAll("/store", 0o755))
		c.launch(4, append(shrinkingSettings[tieredTopic], "min.insync.replicas=1", "rlmm.config.remote.log.metadata.topic.min.isr=1")...)
		c.heal()
		store, err := objectstore.Open("file:///store", c.remote)
		c.must(err)
		objects := func(topic string) (count int) {
			entries, err := c.remote.ReadDir("/store")
			c.must(err)
			for _, e := range slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !e.IsDir() }) {
				all, err := store.(objectstore.Lister).List(c.t.Context(), e.Name())
				c.must(err)
				count += len(slices.DeleteFunc(all, func(o objectstore.Object) bool { return !strings.Contains(o.Key, topic) }))
			}
			return count
		}
		tier := func(topic string) {
			c.must(c.create(topic, []int32{4}, "segment.ms=1000", "remote.storage.enable=true", "local.retention.ms=1000"))
			c.await("it takes a record", func() bool { return errorOf(c.produce(4, topic, plain, "kept")) == nil })
			c.await("the record is only remote", func() bool { return c.replica(4, topic).Log().LocalStartOffset() > 0 })
		}
		tier("earlier")
		c.must(c.reassign(metadata.RemoteLogMetadataTopic, 4))
		c.await("the journal has moved", func() bool { return len(c.partition(metadata.RemoteLogMetadataTopic).Replicas) == 1 })
		c.heal()
		c.stop(1)
		tier("later")
		before := objects("later")
		c.kill(2, 3)
		c.stop(4)
		c.recoverOn(1)
		c.dropMetadata(4)
		c.start(1, 4)
		_, err = (&kmsg.DeleteTopicsRequest{Topics: []kmsg.DeleteTopicsRequestTopic{{TopicID: c.topicID("earlier")}}}).RequestWith(c.t.Context(), c.anyBroker())
		c.must(err)
		c.await("a deleted topic leaves the store", func() bool { return objects("earlier") == 0 })
		if time.Sleep(10 * time.Second); before == 0 || objects("later") != before {
			c.t.Fatalf("SAFETY: %d of %d objects are left", objects("later"), before)
		}
	})
}

func TestRecoverySurvivesACrashAtEveryStep(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		c.must(c.create("t", []int32{1}, "min.insync.replicas=1"))
		c.put("kept")
		c.kill(2, 3)
		c.stop(1)
		h := c.hosts[1]
		before := h.fs
		for step, done := 1, false; !done; step++ {
			h.fs = before.AfterCrash(1)
			plan, err := c.planRecovery(1)
			c.must(err)
			h.fs.CrashAfter(step)
			done = plan.Apply() == nil
			if h.fs = h.fs.AfterCrash(uint64(step)); !done {
				c.recoverOn(1)
			}
			c.start(1)
			c.await("the topic is served", func() bool { return c.leader("t") == 1 && len(c.logOf(1, "t")) == 1 })
			c.kill(1)
		}
	})
}
