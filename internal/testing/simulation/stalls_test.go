package simulation

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// stallMax is the longest time for which a fault of one node may stop a client.
const stallMax = 5 * time.Second

// A sickness begins a fault of one node. peer is another node, for the faults of one link.
type sickness func(c *cluster, node, peer int32) (repair func())

func slowFsync(latency time.Duration) sickness {
	return func(c *cluster, node, _ int32) func() { return c.slowDown(latency, node) }
}

// dropping holds the packets between nodes whose connection matches.
func dropping(match func(dialer, listener int32, port int, node, peer int32) bool) sickness {
	return func(c *cluster, node, peer int32) func() {
		return c.net.hold(func(p packet) bool {
			if p.response {
				p.from, p.to = p.to, p.from
			}
			return p.from != clientHost && match(p.from, p.to, p.port, node, peer)
		})
	}
}

var sicknesses = map[string]sickness{
	"its disk hangs":         slowFsync(hung),
	"its fsync takes 3 s":    slowFsync(3 * time.Second),
	"its fsync takes 0.75 s": slowFsync(750 * time.Millisecond),
	"one link is cut": dropping(func(from, to int32, _ int, node, peer int32) bool {
		return (from == node && to == peer) || (from == peer && to == node)
	}),
	"one peer cannot reach its broker port": dropping(func(from, to int32, port int, node, peer int32) bool {
		return from == peer && to == node && port == brokerPort
	}),
	"no peer reaches its broker port": dropping(func(_, to int32, port int, node, _ int32) bool {
		return to == node && port == brokerPort
	}),
	"it reaches no broker port": dropping(func(from, _ int32, port int, node, _ int32) bool {
		return from == node && port == brokerPort
	}),
	"no peer reaches it": dropping(func(_, to int32, _ int, node, _ int32) bool { return to == node }),
	"it reaches no peer": dropping(func(from, _ int32, _ int, node, _ int32) bool { return from == node }),
	"it is cut off":      func(c *cluster, node, _ int32) func() { return c.net.isolate(node) },
	"its fetches are lost": func(c *cluster, node, _ int32) func() {
		return c.net.hold(func(p packet) bool {
			return p.from == node && p.port == brokerPort && p.key == kmsg.Fetch && !p.response
		})
	},
	"it pauses again and again": func(c *cluster, node, _ int32) func() {
		return repeat(time.Second, func() {
			defer c.net.freeze(node)()
			time.Sleep(2600 * time.Millisecond)
		})
	},
	"it is killed": func(c *cluster, node, _ int32) func() {
		c.kill(node)
		return func() {}
	},
}

// repeat calls step with pauses, until stop is called.
func repeat(pause time.Duration, step func()) (stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	var running sync.WaitGroup
	running.Go(func() {
		for step(); timing.Sleep(ctx, pause); {
			step()
		}
	})
	return func() {
		cancel()
		running.Wait()
	}
}

// Consecutive seeds go through the sicknesses, on the active controller and on another node.
func TestNoSickNodeStopsTheCluster(t *testing.T) {
	names := slices.Sorted(maps.Keys(sicknesses))
	plan := seeds.Plan{Default: 2, CI: 2 * uint64(len(names)), Long: 20 * uint64(len(names)), Failed: []uint64{1, 4, 8, 86, 138}}
	simulateSeeds(t, plan, seeds.Bounds{metWait: seeds.AtLeast(0.8)}, func(c *cluster) {
		c.launchForStalls()
		name, node := names[c.net.seed/2%uint64(len(names))], (c.controller()-1+int32(c.net.seed%2))%3+1
		c.t.Logf("node %d, with controller %d: %s", node, c.controller(), name)
		c.checkSickness(sicknesses[name], node, (node+c.random.Int32N(2))%3+1)
	})
}

const metWait = "clients have waited for more than a second"

var stallTopics = []string{"led-by-1", "led-by-2", "led-by-3"}

// launchForStalls starts three nodes with fsync and the default timers. Its clients wait for an answer as long as real ones do.
func (c *cluster) launchForStalls(settings ...string) {
	c.patience = 30 * time.Second
	for id := int32(1); id <= 3; id++ {
		own := []string{"log.flush.interval.messages=1", "replica.lag.time.max.ms", "schema.registry.listener=" + address(id, 8081)}
		c.add(id, slices.Concat(own, []string{withPreferredElections}, settings)...)
	}
	c.heal()
	for i, topic := range stallTopics {
		c.must(c.create(topic, []int32{1, 2, 3, 1, 2}[i:i+3]))
	}
	c.createCoordinators()
	c.expectOfRegistry(1, "POST", "/subjects/s/versions", `"string"`, http.StatusOK)
	c.heal()
}

// leadAll makes a node the leader of topics.
func (c *cluster) leadAll(node int32, topics ...string) {
	req := kmsg.NewPtrElectLeadersRequest()
	for _, topic := range topics {
		c.must(c.reassign(topic, node, node%3+1, (node+1)%3+1))
		req.Topics = append(req.Topics, kmsg.ElectLeadersRequestTopic{Topic: topic, Partitions: []int32{0}})
	}
	c.must(errorOf(req.RequestWith(c.t.Context(), c.anyBroker())))
	c.await("it leads", func() bool {
		return !slices.ContainsFunc(topics, func(topic string) bool { return c.leader(topic) != node })
	})
}

func (c *cluster) checkSickness(sicken sickness, node, peer int32) {
	c.leadAll([]int32{node, node, peer}[c.random.IntN(3)], coordinator.OffsetsTopic, coordinator.TransactionsTopic, "_schemas")
	load := c.startStallLoad(6 - node - peer)
	defer load.stop()
	time.Sleep(time.Second + time.Duration(c.random.IntN(1000))*time.Millisecond)
	c.log.Info("SIMULATION: sickness", "node", node, "peer", peer)
	repair := sync.OnceFunc(sicken(c, node, peer))
	defer repair()
	for began := time.Now(); time.Since(began) < 12*time.Second; time.Sleep(50 * time.Millisecond) { // longer than a broker's session
		if c.image().IsUnfit(6 - node - peer) {
			c.t.Fatal("the verdict is on the node that the fault does not touch")
		}
		for _, topic := range stallTopics {
			if isr := c.partition(topic).ISR; len(isr) < 2 {
				c.t.Fatalf("controller I15: the ISR of %s is %v", topic, isr)
			}
		}
	}
	c.checkReportsOfVerdict()
	repair()
	load.finish(stallMax)
}

// finish stops the clients after a repair, and checks their gaps and records.
func (l *stallLoad) finish(gapMax time.Duration) {
	time.Sleep(time.Second)
	l.stop()
	l.heal()
	l.t.Log("the longest gaps:", l.gaps)
	for name, gap := range l.gaps {
		if gap > gapMax+l.allowance[name] {
			l.t.Errorf("LIVENESS: %s stopped for %v", name, gap)
		} else if gap > time.Second {
			l.note(metWait)
		}
	}
	l.checkRecords()
}

// A stallLoad has a client for each partition, for a group, for transactions and for schemas.
type stallLoad struct {
	*cluster
	stops     []func()
	allowance map[string]time.Duration // added to the longest gap that a client may have

	mu           sync.Mutex
	gaps         map[string]time.Duration    // the longest time between two successes of each client
	acknowledged map[string]map[int64]string // by topic and offset
}

// startKafkaLoad leaves out the schemas.
func (c *cluster) startKafkaLoad() *stallLoad {
	l := &stallLoad{cluster: c, gaps: map[string]time.Duration{}, acknowledged: map[string]map[int64]string{}}
	for _, topic := range stallTopics {
		l.acknowledged[topic] = map[int64]string{}
		l.run(topic, func(find func(string) int32, n int) error {
			offset, err := c.produce(find(topic), topic, plain, fmt.Sprint(n))
			if err == nil {
				l.mu.Lock()
				defer l.mu.Unlock()
				l.acknowledged[topic][offset] = fmt.Sprint(n)
			}
			return err
		})
	}
	l.run("a group", func(find func(string) int32, n int) error {
		return c.commit(find(coordinator.OffsetsTopic), "g", stallTopics[0], int64(n))
	})
	l.run("transactions", func(find func(string) int32, _ int) error {
		p, err := c.initProducer(find(coordinator.TransactionsTopic), new("t"))
		for i := 0; i < len(stallTopics) && err == nil; i++ {
			_, err = c.produce(find(stallTopics[i]), stallTopics[i], p, "in a transaction")
		}
		if err != nil {
			return err
		}
		return c.endTransaction(find(coordinator.TransactionsTopic), &p, true)
	})
	return l
}

func (c *cluster) startStallLoad(registry int32) *stallLoad {
	l := c.startKafkaLoad()
	l.run("schemas", func(_ func(string) int32, n int) error {
		if a := c.askRegistry(registry, "POST", fmt.Sprintf("/subjects/s%d/versions", n), `"string"`); a.status != http.StatusOK {
			return fmt.Errorf("%+v", a)
		}
		return nil
	})
	return l
}

// run starts a client. Like a real one, it asks for a leader only after an error, and stays with a broker until it is disconnected.
func (l *stallLoad) run(name string, step func(find func(topic string) int32, n int) error) {
	leaders, used, n, succeeded := map[string]int32{}, int32(1), 0, time.Now()
	find := func(topic string) int32 {
		for range 3 {
			if leaders[topic] > 0 {
				used = leaders[topic]
				return used
			}
			if leader, err := l.askForLeader(used, topic); err == nil {
				leaders[topic] = leader
			} else {
				used = used%3 + 1
			}
		}
		return cmp.Or(leaders[topic], -1)
	}
	l.stops = append(l.stops, repeat(100*time.Millisecond, func() {
		n++
		err := step(find, n)
		if err == nil {
			defer time.Sleep(100 * time.Millisecond)
		}
		l.mu.Lock()
		defer l.mu.Unlock()
		if l.gaps[name] = max(l.gaps[name], time.Since(succeeded).Round(time.Millisecond)); err == nil {
			succeeded = time.Now()
		} else {
			l.log.Info("SIMULATION: a client has failed", "client", name, "error", err)
			clear(leaders)
			if disconnected := !errors.As(err, new(*kerr.Error)); disconnected {
				used = used%3 + 1
			}
		}
	}))
}

// askForLeader does not wait for a broker that is silent.
func (c *cluster) askForLeader(broker int32, topic string) (int32, error) {
	ctx, cancel := context.WithTimeout(c.t.Context(), 500*time.Millisecond)
	defer cancel()
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(ctx, route{c, broker})
	if err != nil {
		return -1, err
	}
	p := resp.Topics[0].Partitions[0]
	return p.Leader, kerr.ErrorForCode(p.ErrorCode)
}

func (l *stallLoad) stop() {
	for _, stop := range l.stops {
		stop()
	}
}

func (l *stallLoad) checkRecords() {
	for topic, missing := range l.acknowledged {
		for _, r := range l.converged(topic) {
			if missing[r.offset] == r.value {
				delete(missing, r.offset)
			}
		}
		if len(missing) > 0 {
			l.t.Errorf("SAFETY: %s has lost %v", topic, missing)
		}
	}
}
