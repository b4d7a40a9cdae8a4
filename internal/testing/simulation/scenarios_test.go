package simulation

import (
	"errors"
	"fmt"
	"io/fs"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

// Known ways for a replicated log to lose data. Node 1 is the only controller, so that any brokers may
// fail. Topic t has the replicas A, B and C, led by A, with min.insync.replicas=2.
// Scenarios 13 and 14, on transactions, are in package coordinator.
const A, B, C int32 = 2, 3, 4

func scenario(t *testing.T, test func(*cluster), settings ...string) {
	simulate(t, 1, func(c *cluster) {
		c.beginScenario(settings...)
		test(c)
	})
}

func (c *cluster) beginScenario(settings ...string) {
	c.voters = 1
	c.add(1, append(settings, "process.roles=controller")...)
	for _, id := range []int32{A, B, C} {
		c.add(id, append(settings, fmt.Sprint("broker.rack=r", id))...)
	}
	c.heal()
	c.must(c.create("t", []int32{A, B, C}))
}

// put produces to t with acks=all.
func (c *cluster) put(texts ...string) { c.t.Helper(); c.putAs(plain, texts...) }

func (c *cluster) putAs(p producer, texts ...string) {
	c.t.Helper()
	for _, text := range texts {
		_, err := c.produce(c.leader("t"), "t", p, text)
		c.must(err)
	}
}

// awaitISR waits until the leader of t knows that it leads with this ISR.
func (c *cluster) awaitISR(leader int32, isr ...int32) {
	c.t.Helper()
	c.await(fmt.Sprintf("%d leads with the ISR %v", leader, isr), func() bool {
		p := c.node(max(leader, 1)).Image().Topic("t").Partitions[0]
		return p.Leader == leader && slices.Equal(slices.Sorted(slices.Values(p.ISR)), isr)
	})
}

// expect heals the cluster, and compares every replica of t with the values.
func (c *cluster) expect(want ...string) {
	c.t.Helper()
	c.heal()
	var got []string
	for _, s := range c.converged("t") {
		got = append(got, s.value)
	}
	if !slices.Equal(got, want) {
		c.t.Fatalf("SAFETY: the log has %q, want %q", got, want)
	}
}

func (c *cluster) expectError(err error, want ...error) {
	c.t.Helper()
	if !slices.ContainsFunc(want, func(w error) bool { return errors.Is(err, w) }) {
		c.t.Fatalf("SAFETY: got the error %v, want one of %v", err, want)
	}
}

// starve holds the leader's fetch responses to followers.
func (c *cluster) starve(leader int32, followers ...int32) func() {
	return c.net.hold(func(p packet) bool {
		return p.key == kmsg.Fetch && p.response && p.from == leader && slices.Contains(followers, p.to)
	})
}

func (c *cluster) holdCalls(key kmsg.Key, responses bool) func() {
	return c.net.hold(func(p packet) bool {
		return p.key == key && p.response == responses && p.from != clientHost && p.to != clientHost
	})
}

// background runs a request beside the test, and lets it reach its broker.
func background(request func() error) <-chan error {
	done := make(chan error, 1)
	go func() { done <- request() }()
	time.Sleep(50 * time.Millisecond)
	return done
}

func errorOf[T any](_ T, err error) error { return err }

// damage edits the last file of a node's directory that has the suffix.
func (c *cluster) damage(id int32, dir, suffix string, edit func([]byte) []byte) {
	c.t.Helper()
	fsys := c.hosts[id].fs
	entries, err := fsys.ReadDir("data/" + dir)
	c.must(err)
	entries = slices.DeleteFunc(entries, func(e fs.DirEntry) bool { return !strings.HasSuffix(e.Name(), suffix) })
	name := path.Join("data", dir, entries[len(entries)-1].Name())
	data, err := vfs.ReadFile(fsys, name)
	c.must(err)
	guardtest.Expect(c.t, guardtest.DamagedFiles...)
	c.must(vfs.WriteFile(fsys, name, edit(data)))
}

func cutInHalf(data []byte) []byte { return data[:len(data)/2] }

func flipBit(data []byte) []byte {
	data[len(data)/2] ^= 4
	return data
}

// KIP-101: a follower that restarts before it learns the high watermark keeps its tail.
func TestScenario01CutToStaleHighWatermark(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(C)
		c.put("x")
		defer c.starve(A, B)()
		if hw := c.replica(B, "t").HighWatermark(); hw != 0 {
			c.t.Fatalf("the follower already has the high watermark %d", hw)
		}
		c.stop(B)
		c.kill(A)
		c.start(B)
		c.awaitISR(B, B)
		c.expectError(errorOf(c.latest(B, "t")), kerr.OffsetNotAvailable)
		c.expect("x")
	})
}

// KIP-279: two leaders write in epochs that the other never sees.
func TestScenario02AlternatingLeaders(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("shared")
		c.stop(C, B)
		for i, leader := range []int32{A, B, A, B} {
			c.start(leader)
			c.awaitISR(leader, leader)
			c.putAs(acksOne, fmt.Sprint("epoch", i))
			c.stop(leader)
		}
		c.start(B)
		c.expect("shared", "epoch1", "epoch3")
	})
}

// KIP-320: a fetch response from before an election does not count, nor does a request. A consumer detects an unclean election.
func TestScenario03OldFetches(t *testing.T) {
	guardtest.Expect(t, guardtest.UncleanElection...)
	scenario(t, func(c *cluster) {
		c.put("x")
		release := c.starve(A, B, C)
		c.putAs(acksOne, "stale")
		c.kill(A)
		c.awaitISR(B, B, C)
		time.Sleep(50 * time.Millisecond)
		release()
		c.put("y")
		c.expectError(errorOf(c.fetch(B, "t", 2, func(r *kmsg.FetchRequest) {
			r.ReplicaState.ID, r.Topics[0].Partitions[0].CurrentLeaderEpoch = A, 0
		})), kerr.FencedLeaderEpoch)
		c.expect("x", "y")

		c.stop(A)
		c.put("lost")
		epoch := int32(c.partition("t").LeaderEpoch)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "unclean.leader.election.enable", "true"))
		c.stop(C, B)
		c.start(A)
		if p := c.partition("t"); p.Leader != A || len(p.ELR) != 0 {
			c.t.Fatalf("after the unclean election: %+v", p)
		}
		r, err := c.fetch(A, "t", 3, func(r *kmsg.FetchRequest) { r.Topics[0].Partitions[0].LastFetchedEpoch = epoch })
		if err != nil || r.DivergingEpoch.EndOffset != 2 {
			c.t.Fatalf("the consumer gets %+v, %v; want to hear that the logs diverge at 2", r, err)
		}
		c.expect("x", "y")
	})
}

// KIP-841: a fenced broker that has caught up joins no ISR, even if its leader does not know that it is fenced.
func TestScenario04FencedJoiner(t *testing.T) {
	scenario(t, func(c *cluster) {
		feed := c.starve(A, B)
		c.putAs(acksOne, "x")
		c.awaitISR(A, A, C)
		inform := c.starve(1, A)
		reconnect := c.net.hold(func(p packet) bool { return p.from == B && p.to == 1 })
		c.await("b is fenced", func() bool { return c.image().Broker(B).Fenced })
		feed()
		time.Sleep(2 * time.Second)
		if p := c.partition("t"); slices.Contains(p.ISR, B) || len(c.logOf(B, "t")) != 1 {
			c.t.Fatalf("SAFETY: %+v; b has %v", p, c.logOf(B, "t"))
		}
		c.kill(A)
		c.awaitISR(C, C)
		inform()
		reconnect()
		c.expect("x")
	})
}

// KIP-903: an AlterPartition that adds a broker arrives after the broker has lost its disk.
func TestScenario05LateExpansion(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	scenario(t, func(c *cluster) {
		c.stop(B)
		c.put("x")
		deliver := c.holdCalls(kmsg.AlterPartition, false)
		c.start(B)
		time.Sleep(time.Second)
		c.kill(B)
		c.must(c.hosts[B].fs.RemoveAll("data/t-0"))
		feed := c.starve(A, B)
		c.start(B)
		deliver()
		time.Sleep(time.Second)
		if p := c.partition("t"); slices.Contains(p.ISR, B) {
			c.t.Fatalf("SAFETY: an empty replica is in the ISR: %+v", p)
		}
		feed()
		c.expect("x")
	})
}

// KIP-966: the last member of the ISR loses its page cache, and returns first.
func TestScenario06LastReplicaStanding(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x", "y")
		c.stop(C, B)
		c.awaitISR(A, A)
		c.expectError(errorOf(c.produce(A, "t", plain, "refused")), kerr.NotEnoughReplicas)
		c.kill(A)
		c.damage(A, "t-0", ".log", cutInHalf)
		c.start(A)
		if p := c.partition("t"); p.Leader != -1 {
			c.t.Fatalf("SAFETY: %+v", p)
		}
		c.start(B)
		c.awaitISR(B, A, B)
		c.expect("x", "y")
	})
}

// The controller has added a follower, but the leader has not heard so. The high watermark waits for that follower.
func TestScenario07UnknownISR(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.stop(B)
		c.put("x")
		deliver, answer := c.holdCalls(kmsg.AlterPartition, false), c.holdCalls(kmsg.AlterPartition, true)
		c.start(B)
		time.Sleep(time.Second)
		feed, inform := c.starve(A, B), c.starve(1, A)
		deliver()
		c.await("the controller has added b", func() bool { return len(c.partition("t").ISR) == 3 })
		c.expectError(errorOf(c.produce(A, "t", plain, "unacknowledged")), kerr.RequestTimedOut)
		c.kill(A)
		c.awaitISR(B, B, C)
		feed()
		inform()
		answer()
		c.expect("x")
	})
}

func TestScenario08PowerCut(t *testing.T) {
	values := strings.Fields("0 1 2 3 4 5 6 7 8 9")
	t.Run("one node, while another pauses", func(t *testing.T) {
		scenario(t, func(c *cluster) {
			c.put(values...)
			thaw := c.net.freeze(B)
			c.cutPower(A)
			c.start(A)
			thaw()
			c.expect(values...)
		})
	})
	t.Run("all nodes, with flushes", func(t *testing.T) {
		scenario(t, func(c *cluster) {
			c.put(values...)
			c.cutPower(c.ids()...)
			c.expect(values...)
		}, "log.flush.interval.messages=1")
	})
	t.Run("all nodes, without", func(t *testing.T) {
		scenario(t, func(c *cluster) {
			c.put(values...)
			c.cutPower(c.ids()...)
			c.heal()
			kept := len(c.converged("t"))
			c.put("after")
			c.expect(append(values[:kept:kept], "after")...)
		})
	})
}

// One node's files are damaged, and that node starts first. No other node loses anything.
func TestScenario09MinorityCorruption(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	for name, damage := range map[string]func(*cluster){
		"segment cut":       func(c *cluster) { c.damage(A, "t-0", ".log", cutInHalf) },
		"partition removed": func(c *cluster) { c.must(c.hosts[A].fs.RemoveAll("data/t-0")) },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("w", "x", "y", "z")
				c.stop(C, B, A)
				damage(c)
				c.start(A)
				c.expect("w", "x", "y", "z")
			})
		})
	}
	const dir = "__cluster_metadata-0"
	for name, damage := range map[string]func(*cluster){
		"snapshot": func(c *cluster) { c.damage(1, dir, ".checkpoint", flipBit) },
		"metadata log": func(c *cluster) {
			c.damage(1, dir, ".log", flipBit)
			c.refused(1, "corrupt", "may be the newest")
			c.must(c.hosts[1].fs.RemoveAll("data/" + dir)) // against that advice
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				c.launch(3, "metadata.log.max.record.bytes.between.snapshots=1")
				c.must(c.create("t", []int32{1, 2, 3}))
				c.put("x")
				c.stop(3, 2, 1)
				damage(c)
				c.boot(1, 3)
				time.Sleep(10 * time.Second)
				c.expect("x")
			})
		})
	}
}

// A leader pauses with a write that waits, and its successor fills that offset.
func TestScenario10MovingOffsets(t *testing.T) {
	scenario(t, func(c *cluster) {
		feed := c.starve(A, B, C)
		waiting := background(func() error { return errorOf(c.produce(A, "t", plain, "replaced")) })
		if r, err := c.fetch(A, "t", 0, nil); err != nil || len(r.RecordBatches) > 0 {
			c.t.Fatalf("SAFETY: a consumer reads %+v, %v", r, err)
		}
		thaw := c.net.freeze(A)
		c.awaitISR(B, B, C)
		c.put("x", "y")
		thaw()
		feed()
		c.expectError(<-waiting, kerr.RequestTimedOut)
		c.expect("x", "y")
	})
}

// A retry after a failover gets the offset of the first try, but only once that is committed.
func TestScenario11Duplicates(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		p, err := c.initProducer(A, nil)
		c.must(err)
		defer c.starve(A, C)()
		feed := c.starve(B, C)
		first := background(func() error { return errorOf(c.produce(A, "t", p, "once")) })
		c.kill(A)
		c.awaitISR(B, B, C)
		var offset int64
		retry := background(func() (err error) { offset, err = c.produce(B, "t", p, "once"); return err })
		if <-first == nil || len(retry) > 0 {
			c.t.Fatal("SAFETY: a record is acknowledged that an in-sync replica lacks")
		}
		feed()
		if err := <-retry; err != nil || offset != 1 {
			c.t.Fatalf("the retry got offset %d, %v", offset, err)
		}
		c.expect("x", "once")
	})
}

// A replica is away for longer than delete.retention.ms. It still gets the tombstone and the marker.
func TestScenario12CompactionRace(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.createCoordinators()
		var p producer
		c.await("the coordinator answers", func() bool {
			var err error
			p, err = c.initProducer(c.leader(coordinator.TransactionsTopic), new("txn"))
			return err == nil
		})
		c.put("deleted=old")
		c.putAs(p, "aborted=never")
		c.stop(B)
		c.await("the abort is taken", func() bool {
			q := p
			return c.endTransaction(c.leader(coordinator.TransactionsTopic), &q, false) == nil
		})
		c.put("deleted=")
		has := func(id int32, key, value string) bool {
			return slices.ContainsFunc(c.logOf(id, "t"), func(s stored) bool { return s.key == key && s.value == value })
		}
		churn := func() {
			for range 10 {
				time.Sleep(2 * time.Second)
				c.put("filler=x")
			}
		}
		churn()
		for _, id := range []int32{A, C} {
			if has(id, "deleted", "old") || !has(id, "deleted", "") || !has(id, "", "ABORT") {
				c.t.Fatalf("SAFETY: broker %d should have compacted, but kept tombstone and marker: %v", id, c.logOf(id, "t"))
			}
		}
		c.heal()
		c.stop(A)
		c.heal()
		churn()
		if p := c.replica(B, "t"); c.leader("t") != B || p.LastStableOffset() != p.HighWatermark() ||
			has(B, "deleted", "old") || has(B, "deleted", "") || has(B, "aborted", "never") {
			c.t.Fatalf("SAFETY: the returned replica has %v", c.logOf(B, "t"))
		}
	}, "log.cleanup.policy=compact", "log.cleaner.delete.retention.ms=1000", "log.roll.ms=1000", "log.cleaner.backoff.ms=500", "log.cleaner.min.cleanable.ratio=0.01")
}

// Each call between nodes times out in turn. No client request that needs it succeeds, and none reads as offset 0.
func TestScenario15FalseOffsets(t *testing.T) {
	for _, key := range []kmsg.Key{kmsg.Fetch, kmsg.Envelope, kmsg.AllocateProducerIDs, kmsg.AddPartitionsToTxn, kmsg.WriteTxnMarkers, kmsg.AlterPartition} {
		t.Run(key.Name(), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.must(c.create(coordinator.TransactionsTopic, []int32{B, C, A}))
				c.must(c.create(coordinator.OffsetsTopic, []int32{B, C, A}))
				c.put("x")
				var p producer
				var err error
				c.await("the coordinators are loaded", func() bool {
					p, err = c.initProducer(B, new("txn"))
					return err == nil && c.commit(B, "g", "t", 1) == nil
				})
				defer c.holdCalls(key, false)()
				switch key {
				case kmsg.Fetch:
					if err = errorOf(c.produce(A, "t", plain, "y")); c.commit(B, "g", "t", 2) == nil {
						err = nil
					}
				case kmsg.Envelope:
					err = c.create("u", nil)
				case kmsg.AllocateProducerIDs:
					err = errorOf(c.initProducer(A, nil))
				case kmsg.AddPartitionsToTxn:
					err = errorOf(c.produce(A, "t", p, "y"))
				case kmsg.WriteTxnMarkers:
					c.putAs(p, "y")
					c.must(c.endTransaction(B, &p, true))
					err = errorOf(c.produce(A, "t", p, "of the next transaction"))
				case kmsg.AlterPartition:
					defer c.starve(A, C)()
					c.putAs(acksOne, "y")
					time.Sleep(5 * time.Second)
					err = errorOf(c.produce(A, "t", plain, "z"))
				}
				if err == nil {
					c.t.Fatal("SAFETY: the request succeeded")
				}
				if offset, err := c.committed(B, "g", "t"); err == nil && offset != 1 {
					c.t.Fatalf("SAFETY: the committed offset reads as %d", offset)
				}
				if offset, err := c.latest(A, "t"); err == nil && offset < 1 {
					c.t.Fatalf("SAFETY: the latest offset reads as %d", offset)
				}
			})
		})
	}
}
