package simulation

import (
	"maps"
	"slices"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/seeds"
)

const (
	twoSickFor    = 15 * time.Second
	metKnownStall = "a known stall"
)

// Consecutive seeds go through the sicknesses of the first node. The second has the same one, or any.
func TestTwoSickNodesOfFiveDoNotStopTheCluster(t *testing.T) {
	names := slices.Sorted(maps.Keys(sicknesses))
	plan := seeds.Plan{Default: 1, CI: 6, Long: 4 * uint64(len(names)), Failed: []uint64{30, 33, 40, 42, 92, 128, 150, 480}}
	simulateSeeds(t, plan, seeds.Bounds{metWait: seeds.AtLeast(0.8)}, func(c *cluster) {
		c.launchFive()
		load := c.startKafkaLoad()
		defer load.stop()
		time.Sleep(time.Second + time.Duration(c.random.IntN(1000))*time.Millisecond)
		first := names[c.net.seed%uint64(len(names))]
		second := []string{first, names[c.random.IntN(len(names))]}[c.random.IntN(2)]
		load.checkTwoSick(first, second)
	})
}

// The random test seldom meets the limits in decision 0080, so this one arranges them.
func TestTheKnownStallsOfTwoSickNodesEnd(t *testing.T) {
	for second, controller := range map[string]int32{"it reaches no peer": 1, "one link is cut": 2} {
		t.Run(second, func(t *testing.T) {
			bounds := seeds.Bounds{metKnownStall: seeds.AtLeast(0.8)}
			simulateSeeds(t, seeds.Plan{Default: 1, CI: 4, Long: 20}, bounds, func(c *cluster) {
				c.launchFive()
				c.must(c.reassign(coordinator.OffsetsTopic, 2, 4, 5, 1, 3))
				c.must(c.reassign(coordinator.TransactionsTopic, 2, 4, 5, 1, 3))
				c.makeActiveController(controller)
				c.electPreferred()
				load := c.startKafkaLoad()
				defer load.stop()
				time.Sleep(time.Second + time.Duration(c.random.IntN(1000))*time.Millisecond)
				load.checkTwoSick("it is killed", second)
			})
		})
	}
}

func (c *cluster) launchFive() {
	c.voters, c.patience = 5, 30*time.Second
	c.launch(5, "log.flush.interval.messages=1", "replica.lag.time.max.ms", withPreferredElections,
		"offsets.topic.replication.factor=5", "transaction.state.log.replication.factor=5")
	c.heal()
	for i, replicas := range [][]int32{{1, 2, 3, 4, 5}, {2, 4, 5}, {3, 1, 4}} {
		c.must(c.create(stallTopics[i], replicas))
	}
	c.createCoordinators()
	c.heal()
}

// makeActiveController kills and starts the active controller until id has that role. Only nodes 1 and 2 are sure to get a turn.
func (c *cluster) makeActiveController(id int32) {
	c.awaitWithin(time.Minute, "the wanted controller is active", func() bool {
		if active := c.controller(); active > 0 && active != id {
			c.kill(active)
			c.await("another controller is active", func() bool { return c.controller() > 0 })
			c.heal()
		}
		return c.controller() == id
	})
}

// checkTwoSick gives the named sicknesses to nodes 1 and 2, repairs them, and finishes the load.
func (l *stallLoad) checkTwoSick(first, second string) {
	c := l.cluster
	c.t.Logf("with controller %d, node 1: %s; node 2: %s", c.controller(), first, second)
	repairs := []func(){sicknesses[first](c, 1, 5), sicknesses[second](c, 2, 3)}
	l.allowance = awaitKnownStalls(c, first, second)
	for _, repair := range repairs {
		repair()
	}
	if len(l.allowance) > 0 { // so that a client that never recovers exceeds its allowance
		time.Sleep(2 * stallMax)
	}
	l.finish(2 * stallMax)
	for name := range l.allowance {
		if l.gaps[name] > 2*stallMax {
			c.note(metKnownStall)
		}
	}
}

// awaitKnownStalls waits while the sicknesses of nodes 1 and 2 last. It returns how much longer some clients may wait because of
// the limits in decision 0080.
func awaitKnownStalls(c *cluster, first, second string) map[string]time.Duration {
	const sessionTimeout = 9 * time.Second
	allowance := map[string]time.Duration{}
	clients := map[string][]string{
		"led-by-1": {"led-by-1", "transactions"}, coordinator.OffsetsTopic: {"a group"}, coordinator.TransactionsTopic: {"transactions"},
	}
	inheritable := slices.DeleteFunc(slices.Collect(maps.Keys(clients)), func(topic string) bool { return c.leader(topic) != 1 })
	ledBy2 := func(topic string) bool { return c.leader(topic) == 2 }
	for began := time.Now(); time.Since(began) < twoSickFor; time.Sleep(100 * time.Millisecond) {
		// Node 2 can inherit node 1's leaderships before its silence shows. No leader waits for it then, so it gets no verdict.
		// Until its session ends, it learns neither of those leaderships, nor that node 1 has left the ISRs of its own partitions.
		// It also goes on naming node 1 to the clients that ask it about any partition of that node.
		if second != "it reaches no peer" || !slices.ContainsFunc(inheritable, ledBy2) {
			continue
		}
		for topic, names := range clients {
			if ledBy2(topic) || slices.Contains(inheritable, topic) {
				for _, name := range names {
					allowance[name] = sessionTimeout - stallMax
				}
			}
		}
	}
	// The other end of a cut link to the active controller cannot serve, so its partition has two of three replicas out of service.
	const cut = "one link is cut"
	disables := func(name string) bool { return name != cut && name != "one peer cannot reach its broker port" }
	switch controller := c.controller(); {
	case controller == 1 && first == cut && disables(second):
		allowance["led-by-2"], allowance["transactions"] = twoSickFor, twoSickFor
	case controller == 2 && second == cut && disables(first):
		allowance["led-by-3"], allowance["transactions"] = twoSickFor, twoSickFor
	}
	return allowance
}
