package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// crashWithShortLastLeader writes x and y, and crashes all brokers. A is the last leader, and loses y.
func (c *cluster) crashWithShortLastLeader() {
	c.put("x", "y")
	time.Sleep(6 * time.Second) // the high watermarks are checkpointed
	c.kill(B, C)
	c.awaitISR(A, A)
	c.kill(A)
	c.damage(A, "t-0", ".log", cutInHalf)
	c.awaitLeaderless()
}

func (c *cluster) awaitLeaderless() {
	c.await("t has no leader", func() bool { return c.leader("t") < 0 })
}

func (c *cluster) staysLeaderless(d time.Duration) {
	c.t.Helper()
	if time.Sleep(d); c.leader("t") >= 0 {
		c.t.Fatalf("SAFETY: broker %d is elected while another may have more", c.leader("t"))
	}
}

func TestBestLogLeadsAfterACrashOfAll(t *testing.T) {
	for _, elr := range []bool{true, false} {
		t.Run(fmt.Sprint("ELR=", elr), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				if !elr {
					c.disableELR()
				}
				c.crashWithShortLastLeader()
				for _, id := range []int32{B, C} { // as after a reboot, nothing shows that their unflushed writes have survived
					c.damage(id, "t-0", ".log", slices.Clone) // only fsyncs the file
					c.hosts[id].fs = c.copyDisk(id)
				}
				c.start(A, C)
				c.staysLeaderless(3 * time.Second)
				c.shows(C, "/explain/leader?topic=t", "Broker 2: live; last epoch 0, log end offset 1", "waits for broker 3", "make broker 4 the leader")
				c.start(B)
				c.expect("x", "y")
				c.shows(B, "/explain/leader?topic=t", "it had the best live log", "possible loss") // the topic has no fsync
			})
		})
	}
}

func TestElectionWaitsForASetTime(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.setDefault(logelection.TimeoutKey, 60_000))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.crashWithShortLastLeader()
		c.start(B)
		c.staysLeaderless(2 * time.Minute) // Kafka would wait for A too
		c.shows(B, "/elections", "without a time limit")
		c.start(A)
		c.staysLeaderless(55 * time.Second)
		c.shows(B, "/elections", "waits for broker 4, for another")
		time.Sleep(7 * time.Second)
		if leader := c.leader("t"); leader != B {
			c.t.Fatalf("broker %d leads after the wait", leader)
		}
		c.expect("x", "y")
	})
}

func TestNewControllerStartsTheElectionOver(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.crashWithShortLastLeader()
		c.start(A, B)
		c.kill(1)
		c.start(1, C)
		c.expect("x", "y")
	})
}

func TestUncleanElectionTakesTheBestLiveLog(t *testing.T) {
	for name, elect := range map[string]func(*cluster){
		"by an operator": func(c *cluster) { c.awaitLeaderless(); c.electUnclean() },
		"by the setting": func(c *cluster) { guardtest.Expect(c.t, guardtest.UncleanElection...) },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
				c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", fmt.Sprint(name == "by the setting")))
				c.put("x")
				defer c.starve(A, B)()
				c.put("y")
				defer c.starve(A, C)()
				c.put("z")
				c.awaitISR(A, A)
				time.Sleep(6 * time.Second)
				c.kill(A)
				elect(c)
				c.awaitISR(C, B, C)
				c.expect("x", "y")
				c.shows(A, "/events?kind=election-dropped", "the offsets 2 to 2 are gone")
			})
		})
	}
}

// The election has been open for long when two brokers return. The one with the best log is unfenced later.
func TestUncleanElectionWaitsForABrokerThatIsStarting(t *testing.T) {
	const stale, best = B, C
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", "true"))
		c.put("x")
		c.kill(stale)
		c.awaitISR(A, A, best)
		c.put("y")
		c.kill(best)
		c.awaitISR(A, A)
		c.stop(A)
		c.damage(A, "t-0", ".log", func([]byte) []byte { return nil })
		c.start(A)
		c.staysLeaderless(2 * logelection.AnswerWait)
		release := c.net.hold(func(p packet) bool { return p.key == kmsg.BrokerHeartbeat && p.from == best })
		c.boot(best)
		time.Sleep(500 * time.Millisecond)
		c.start(stale)
		c.staysLeaderless(time.Second)
		release()
		c.must(<-c.hosts[best].started)
		c.expect("x", "y")
	})
}

func TestLossOnAllReplicasIsAnEvent(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.crashWithShortLastLeader()
		c.damage(B, "t-0", ".log", cutInHalf)
		c.damage(C, "t-0", ".log", cutInHalf)
		c.expect("x")
		c.shows(A, "/events?kind=election-dropped", "the offsets 1 to 1 are gone")
	})
}

// No CRC covers a batch's leader epoch, and the highest last epoch wins an election.
func TestDamagedLeaderEpochWinsNoElection(t *testing.T) {
	const epochAt = 12
	scenario(t, func(c *cluster) {
		c.put("x")
		c.stop(C)
		c.awaitISR(A, A, B)
		c.put("y")
		c.kill(A, B)
		c.awaitLeaderless()
		c.damage(C, "t-0", ".log", func(b []byte) []byte { b[epochAt] = 0x55; return b })
		c.start(A, B, C)
		c.await("t has a leader", func() bool { return c.leader("t") >= 0 })
		if c.leader("t") == C {
			c.t.Fatal("SAFETY: the damaged replica is elected without y")
		}
		c.expect("x", "y")
	})
}

func TestVoterThatYieldsStaysEligible(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 5
		c.launch(5)
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		c.put("x")
		c.stop(1)
		c.awaitISR(2, 2, 3)
		c.put("y")
		c.kill(3, 4, 5)
		time.Sleep(10 * time.Second)
		c.recoverOn(1, c.copyMetadata(2, 1))
		c.pointAt(1, 1)
		c.start(1)
		c.expectSuperseded(2)
		c.dropMetadata(2)
		c.pointAt(2, 1)
		c.start(2)
		c.awaitISR(2, 1, 2)
	})
}
