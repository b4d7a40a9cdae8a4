package simulation

import (
	"errors"
	"fmt"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// produceWithAcksOne starts a producer for each topic, which stays with a leader until it is refused.
func (l *stallLoad) produceWithAcksOne(waitMax time.Duration) {
	c := l.cluster
	for topic, acknowledged := range l.acknowledged {
		leader, n := c.leader(topic), 0
		l.stops = append(l.stops, repeat(15*time.Millisecond, func() {
			n++
			began := time.Now()
			offset, err := c.produce(leader, topic, acksOne, fmt.Sprint(n))
			if waited := time.Since(began); waited > waitMax {
				c.t.Errorf("a write to %s has waited for %v", topic, waited)
			}
			switch {
			case err != nil:
				leader = c.leader(topic)
			case acknowledged[offset] != "":
				c.t.Errorf("SAFETY: %s has acknowledged offset %d twice", topic, offset)
			default:
				acknowledged[offset] = fmt.Sprint(n)
			}
		}))
	}
}

func (c *cluster) awaitLeader(id int32) {
	c.await(fmt.Sprint(id, " leads"), func() bool { return c.leader("t") == id })
}

// plannedChanges take the leadership of t from broker 1, whose follower is broker 2.
var plannedChanges = map[string]func(*cluster){
	"controlled shutdown": func(c *cluster) {
		c.stop(1)
		c.start(1)
	},
	"requested election": func(c *cluster) {
		c.must(c.reassign("t", 2, 1))
		c.must(errorOf(kmsg.NewPtrElectLeadersRequest().RequestWith(c.t.Context(), c.anyBroker())))
		c.awaitLeader(2)
	},
	"reassignment to a follower": func(c *cluster) {
		c.must(c.reassign("t", 2))
		c.awaitLeader(2)
	},
	"reassignment to a new replica": func(c *cluster) {
		c.must(c.reassign("t", 3, 2))
		c.awaitLeader(3)
	},
	"maintenance and its end": func(c *cluster) {
		c.request(metadata.MaintenanceKey, 1)
		c.awaitLeader(2)
		time.Sleep(time.Second)
		c.request(metadata.MaintenanceKey, "")
		c.awaitLeader(1)
	},
}

// changeLeaderUnderLoad lets the followers fetch only at an interval, so that the leader always has records that they lack.
func (c *cluster) changeLeaderUnderLoad(change func(*cluster), interval, waitMax time.Duration) (failedButStored int) {
	load := &stallLoad{cluster: c, acknowledged: map[string]map[int64]string{"t": {}}}
	defer load.stop()
	load.produceWithAcksOne(waitMax)
	load.stops = append(load.stops, repeat(time.Millisecond, func() {
		defer c.net.hold(func(p packet) bool { return p.port == brokerPort && p.key == kmsg.Fetch && p.response })()
		time.Sleep(interval)
	}))
	time.Sleep(time.Second + upTo(c.random, interval))
	change(c)
	time.Sleep(time.Second)
	load.stop()
	failedButStored = len(c.converged("t")) - len(load.acknowledged["t"])
	load.checkRecords()
	return failedButStored
}

// keeps controller I16
func TestAPlannedChangeOfLeaderLosesNoAcknowledgedRecord(t *testing.T) {
	for name, change := range plannedChanges {
		t.Run(name, func(t *testing.T) {
			simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 30}, nil, func(c *cluster) {
				c.launch(3)
				c.heal()
				c.must(c.create("t", []int32{1, 2}, "min.insync.replicas=1"))
				c.heal()
				c.net.setRoundTrip(4 * time.Millisecond)
				if repeated := c.changeLeaderUnderLoad(change, 150*time.Millisecond, time.Second); repeated > 0 {
					c.t.Errorf("%d writes have failed and are stored, so that a retry would repeat them", repeated)
				}
			})
		})
	}
}

// The controller has a node of its own, and the answers to its questions come late or never. keeps controller I16
func TestAPlannedChangeOfLeaderLosesNoRecordOnABadLink(t *testing.T) {
	const controller = 4
	answersController := func(p packet) bool { return p.to == controller && p.port == brokerPort }
	for link, spoil := range map[string]func(*cluster) (repair func()){
		"distant": func(c *cluster) func() {
			c.net.setRoundTrip(250 * time.Millisecond)
			return func() {}
		},
		"full": func(c *cluster) func() { // each packet waits in a queue
			return repeat(time.Millisecond, func() {
				defer c.net.hold(answersController)()
				time.Sleep(450 * time.Millisecond)
			})
		},
		"closed to the controller": func(c *cluster) func() { return c.net.hold(answersController) },
	} {
		for name, change := range plannedChanges {
			t.Run(link+"/"+name, func(t *testing.T) {
				simulateSeeds(t, seeds.Plan{Default: 1, CI: 1, Long: 10}, nil, func(c *cluster) {
					c.patience, c.voters = 30*time.Second, 0
					voters := fmt.Sprintf("controller.quorum.voters=%d@%s", controller, address(controller, controllerPort))
					c.add(controller, voters, "process.roles=controller")
					c.launch(3, voters, "replica.lag.time.max.ms=30000")
					c.heal()
					c.must(c.create("t", []int32{1, 2}, "min.insync.replicas=1"))
					c.heal()
					defer spoil(c)()
					c.changeLeaderUnderLoad(change, 900*time.Millisecond, 10*time.Second)
				})
			})
		}
	}
}

// Each end of the link is the next replica of the other's partition.
// keeps controller I16
func TestAVerdictAndItsEndLoseNoAcknowledgedRecord(t *testing.T) {
	guardtest.Require(t, guard.Unfit)
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 4, Long: 30}, nil, func(c *cluster) {
		c.launchForStalls(fsyncOff)
		third := int32(c.net.seed%3) + 1
		a, b := othersThan(third)
		c.must(c.create("a", []int32{a, b, third}))
		c.must(c.create("b", []int32{b, a, third}))
		c.heal()
		c.net.setRoundTrip(60 * time.Millisecond)
		load := &stallLoad{cluster: c, acknowledged: map[string]map[int64]string{"a": {}, "b": {}}}
		if third == c.controller() { // a leader that is cut from the active controller cannot stay
			for topic, replicas := range map[string][]int32{"ab": {a, b}, "ba": {b, a}} {
				c.must(c.create(topic, replicas, fmt.Sprint("min.insync.replicas=", 1+c.net.seed%2)))
				load.acknowledged[topic] = map[int64]string{}
			}
		}
		defer load.stop()
		load.produceWithAcksOne(2 * stallMax)
		time.Sleep(time.Second + time.Duration(c.random.IntN(1000))*time.Millisecond)
		repair := sicknesses["one link is cut"](c, a, b)
		time.Sleep(4 * time.Second)
		repair()
		c.awaitWithin(20*time.Second, "the leaderships have returned", func() bool { return c.leader("a") == a && c.leader("b") == b })
		time.Sleep(time.Second)
		load.stop()
		load.checkRecords()
	})
}

func TestTheLongestLogSucceedsAnUnfitLeader(t *testing.T) {
	for _, longest := range []int32{2, 3} {
		simulate(t, 1, func(c *cluster) {
			c.launchForStalls()
			topic := stallTopics[0]
			defer c.net.hold(func(p packet) bool { return p.from == 1 && p.to != longest && p.key == kmsg.Fetch && p.response })()
			c.must(errorOf(c.produce(1, topic, acksOne, "one follower has this")))
			c.await("it has the record", func() bool { return c.replica(longest, topic).Log().EndOffset() == 1 })
			defer c.cutBrokerPort(1)()
			if leader := c.leader(topic); leader != longest {
				c.t.Errorf("broker %d leads, want %d", leader, longest)
			}
		})
	}
}

// The first follower is in the ISR, and stays behind. keeps controller I16
func TestAPlannedChangeOfLeaderPassesOverAFollowerThatIsBehind(t *testing.T) {
	for name, change := range map[string]func(*cluster) (leader int32){
		"controlled shutdown": func(c *cluster) int32 {
			c.stop(1)
			return 3
		},
		"reassignment": func(c *cluster) int32 {
			c.must(c.reassign("t", 2, 3))
			return 3
		},
		"maintenance": func(c *cluster) int32 {
			c.request(metadata.MaintenanceKey, 1)
			c.await("it has handed over", func() bool { return c.leader("t") != 1 })
			return 3
		},
		"requested election": func(c *cluster) int32 {
			c.must(c.reassign("t", 2, 1, 3))
			resp, err := kmsg.NewPtrElectLeadersRequest().RequestWith(c.t.Context(), c.anyBroker())
			c.must(err)
			c.contains(*resp.Topics[0].Partitions[0].ErrorMessage, "lacks records")
			return 1
		},
	} {
		t.Run(name, func(t *testing.T) {
			simulateSeeds(t, seeds.Plan{Default: 1, CI: 1, Long: 20}, nil, func(c *cluster) {
				c.patience = 30 * time.Second
				c.launch(3, "replica.lag.time.max.ms=30000")
				c.heal()
				c.must(c.create("t", []int32{1, 2, 3}))
				c.heal()
				catchUp := c.net.hold(func(p packet) bool { return p.to == 2 && p.port == brokerPort && p.key == kmsg.Fetch && p.response })
				c.must(errorOf(c.produce(1, "t", acksOne, "one follower has this")))
				if want := change(c); c.leader("t") != want {
					c.t.Errorf("broker %d leads, want %d", c.leader("t"), want)
				}
				catchUp()
				if c.heal(); len(c.converged("t")) != 1 {
					c.t.Error("SAFETY: the record is lost")
				}
			})
		})
	}
}

// keeps controller I16
func TestMaintenanceWaitsUntilAFollowerHasAllRecords(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.patience = 30 * time.Second
		c.launch(3, "replica.lag.time.max.ms=30000")
		c.heal()
		c.must(c.create("t", []int32{1, 2}, "min.insync.replicas=1"))
		c.heal()
		catchUp := c.net.hold(func(p packet) bool { return p.port == brokerPort && p.key == kmsg.Fetch && p.response })
		c.must(errorOf(c.produce(1, "t", acksOne, "only the leader has this")))
		c.request(metadata.MaintenanceKey, 1)
		time.Sleep(time.Second)
		held := make(chan error)
		go func() { held <- errorOf(c.produce(1, "t", acksOne, "this is held back, and then refused")) }()
		time.Sleep(7 * time.Second)
		catchUp()
		c.await("the follower leads", func() bool { return c.leader("t") == 2 })
		if err, records := <-held, c.converged("t"); !errors.Is(err, kerr.NotLeaderForPartition) || len(records) != 1 {
			t.Errorf("SAFETY: the second write got %v, and the log has %v", err, records)
		}
	})
}

// The followers have the only record with acks=1, and never reach the end of the log.
func TestMaintenanceDoesNotWaitForUnacknowledgedRecords(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.patience = 30 * time.Second
		c.launch(3, "replica.lag.time.max.ms=30000")
		c.heal()
		c.must(c.create("t", []int32{1, 2, 3}))
		c.heal()
		c.must(errorOf(c.produce(1, "t", acksOne, "all have this")))
		c.converged("t")
		var writer sync.WaitGroup
		defer writer.Wait()
		defer c.net.hold(func(p packet) bool { return p.from == 1 && p.port == brokerPort && p.key == kmsg.Fetch && p.response })()
		writer.Go(func() {
			c.t.Log("the write with acks=all:", errorOf(c.produce(1, "t", plain, "only the leader has this")))
		})
		c.await("it is appended", func() bool { return c.replica(1, "t").Log().EndOffset() == 2 })
		c.request(metadata.MaintenanceKey, 1)
		c.awaitWithin(time.Second, "a follower leads", func() bool { return c.leader("t") != 1 })
	})
}

func TestLeadersAreSpreadSoonAfterARestartOfAll(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 2, Long: 30}, nil, func(c *cluster) {
		c.launchForStalls()
		for _, i := range c.random.Perm(3) {
			if c.net.seed%2 == 0 {
				c.kill(int32(i + 1))
			} else {
				c.stop(int32(i + 1))
			}
			time.Sleep(time.Second)
		}
		c.heal()
		c.awaitWithin(stallMax, "each leads its partition", func() bool {
			return !slices.ContainsFunc(c.ids(), func(id int32) bool { return c.leader(stallTopics[id-1]) != id })
		})
	})
}

// librdkafka forgets the brokers that a response leaves out, and does not reconnect if none is left.
func TestMetadataNamesABrokerWhileAllNodesStop(t *testing.T) {
	simulateSeeds(t, seeds.Plan{Default: 4, CI: 4, Long: 30}, nil, func(c *cluster) {
		c.launch(3)
		c.heal()
		for _, id := range c.ids() {
			defer repeat(time.Millisecond, func() {
				resp, err := kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), route{c, id})
				if err == nil && len(resp.Brokers) == 0 {
					c.t.Errorf("broker %d names no broker", id)
				}
			})()
		}
		guardtest.Expect(c.t, guardtest.Unresponsive...)
		var stopping sync.WaitGroup
		for _, id := range c.ids() {
			n := c.end(id, "stop")
			stopping.Go(func() { c.must(n.Close(c.t.Context())) })
		}
		stopping.Wait()
	})
}
