package simulation

import (
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/logelection"
)

const (
	fsyncOn  = "log.flush.interval.messages=1"
	fsyncOff = "log.flush.interval.messages=9223372036854775807"
)

// leadsSoon waits until one of the brokers leads t.
func (c *cluster) leadsSoon(ids ...int32) {
	c.t.Helper()
	if took := c.await("t has a leader", func() bool { return slices.Contains(ids, c.leader("t")) }); took > 10*time.Second {
		c.t.Fatalf("LIVENESS: the election took %v", took)
	}
}

func TestAMajorityOfADurablePartitionServesAfterAPowerCut(t *testing.T) {
	for _, minISR := range []string{"1", "2"} {
		for _, withController := range []bool{false, true} {
			for _, back := range [][]int32{{A, B}, {A, C}, {B, C}} {
				t.Run(fmt.Sprint("min.insync.replicas=", minISR, " controller=", withController, " ", back), func(t *testing.T) {
					scenario(t, func(c *cluster) {
						c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", minISR))
						c.put("x")
						if withController {
							c.cutPower(1, A, B, C)
							c.start(1)
						} else {
							c.cutPower(A, B, C)
							time.Sleep(15 * time.Second)
						}
						c.start(back...)
						c.leadsSoon(back...)
						c.awaitISR(c.leader("t"), back...)
						c.put("y")
						c.shows(back[0], "/explain/leader?topic=t", "no loss")
						c.expect("x", "y")
					}, fsyncOn)
				})
			}
		}
	}
}

// In the middle of an upgrade or a migration, only some brokers fsync. They keep the records, whichever broker leads or returns first.
func TestOneBrokerWithFsyncKeepsTheRecordsThroughAPowerCut(t *testing.T) {
	for _, upgraded := range [][]int32{{A}, {B}, {C}, {A, B}, {B, C}} {
		for _, last := range []int32{A, B, C} {
			t.Run(fmt.Sprint(upgraded, " last=", last), func(t *testing.T) {
				scenario(t, func(c *cluster) {
					for _, id := range upgraded {
						c.stop(id)
						delete(c.hosts[id].properties, "log.flush.interval.messages")
						c.heal()
					}
					c.put("x", "y")
					c.loseUnflushed()
					c.start(slices.DeleteFunc([]int32{A, B, C}, func(id int32) bool { return id == last })...)
					time.Sleep(30 * time.Second)
					c.expect("x", "y")
				})
			})
		}
	}
}

// The controller survives, and takes each broker out of the ISR before the next one fails.
func TestAMajorityServesAfterAPowerCutThatReachesTheNodesInTurn(t *testing.T) {
	for _, minISR := range []string{"1", "2"} {
		for _, back := range [][]int32{{A, B}, {A, C}, {B, C}} {
			t.Run(fmt.Sprint("min.insync.replicas=", minISR, " ", back), func(t *testing.T) {
				scenario(t, func(c *cluster) {
					c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", minISR))
					c.put("x")
					c.cutPower(A)
					c.awaitISR(B, B, C)
					c.put("y")
					c.cutPower(B)
					c.awaitISR(C, C)
					c.cutPower(C)
					c.start(back...)
					if minISR == "1" && !slices.Contains(back, C) { // C could acknowledge records by itself
						c.awaitLeaderless()
						c.staysLeaderless(10 * time.Minute)
					} else {
						c.leadsSoon(back...)
						c.shows(back[0], "/explain/leader?topic=t", "no loss")
					}
					c.expect("x", "y")
				}, fsyncOn)
			})
		}
	}
}

func TestADurablePartitionDoesNotWaitForAReplicaThatLeft(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.kill(C)
		c.awaitISR(A, A, B)
		c.put("x")
		c.cutPower(A, B)
		c.start(A, B)
		c.leadsSoon(A, B)
		c.expect("x")
	}, fsyncOn)
}

func TestFsyncThatIsTurnedOnAfterThePowerCutCountsForNothing(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x")
		c.must(c.replica(C, "t").Log().Flush())
		c.loseUnflushed()
		c.start(A, B)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "flush.messages", "1"))
		c.kill(A, B)
		c.start(A, B)
		c.staysLeaderless(time.Minute)
		c.expect("x")
	})
}

func TestOneIntactMemberLeadsAfterTheTimeLimitUnderAnyController(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.setDefault(logelection.TimeoutKey, 60_000))
		c.put("x")
		c.cutPower(A, B, C)
		c.start(B)
		c.staysLeaderless(50 * time.Second)
		c.shows(B, "/elections", "Possible loss, but only if the disk of broker 3 was rolled back")
		c.kill(1)
		c.start(1)
		time.Sleep(8 * time.Second)
		c.leadsSoon(B)
		c.shows(B, "/explain/leader?topic=t", "possible loss: acknowledged records from offset 1 on")
		c.expect("x")
	}, fsyncOn)
}

func TestAPossibleLossIsWithdrawnIfThereWasNone(t *testing.T) {
	for _, missed := range []bool{false, true} {
		t.Run(fmt.Sprint("missed=", missed), func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("x")
				time.Sleep(10 * time.Second) // for the checkpoint of the high watermark
				c.cutPower(C)
				c.awaitISR(A, A, B)
				if missed {
					c.put("y")
				}
				c.cutPower(A, B)
				c.start(C)
				c.awaitLeaderless()
				c.electUnclean()
				c.awaitISR(C, C)
				listed := func() bool {
					return slices.ContainsFunc(c.image().Losses(), func(l metadata.StoredLoss) bool { return l.Topic == "t" && !l.Certain })
				}
				c.start(A)
				c.awaitISR(C, A, C)
				if !listed() {
					c.t.Fatal("the possible loss is not listed while a member is away")
				}
				c.start(B)
				c.awaitISR(C, A, B, C)
				if listed() != missed {
					c.t.Fatalf("the possible loss is listed: %v", listed())
				}
			}, fsyncOn)
		})
	}
}

func TestAForcedElectionBringsBackNoDeletedRecord(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x", "y")
		c.stop(C)
		c.deleteRecords("t", 1)
		c.kill(A, B)
		c.start(C)
		c.awaitLeaderless()
		c.electUnclean()
		c.awaitISR(C, C)
		c.await("C has deleted the record", func() bool { return c.replica(C, "t").Log().StartOffset() == 1 })
	})
}

// B is in the ELR, so it is elected without a comparison of logs.
func TestAnEligibleReplicaThatMissedDeleteRecordsAppliesIt(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("x", "y")
		c.stop(C)
		c.stop(B)
		c.awaitISR(A, A)
		c.deleteRecords("t", 1)
		c.kill(A)
		c.start(B)
		c.awaitISR(B, B)
		c.await("B has deleted the record", func() bool { return c.replica(B, "t").Log().StartOffset() == 1 })
	})
}
