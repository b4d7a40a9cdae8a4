package balancer

import (
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/seeds"
)

func TestANewBrokerGetsItsShareAndLittleElseMoves(t *testing.T) {
	for _, brokers := range []int{3, 5, 12} {
		for _, name := range slices.Sorted(maps.Keys(newModel(0).sizes())) {
			for seed := range uint64(5) {
				m := newModel(seed, make([]string, brokers)...)
				for range 10 {
					m.addTopic(10*brokers, min(3, brokers), m.sizes()[name])
				}
				m.Operations.Rebalance = true
				m.apply(m.Plan().Moves)
				m.addBroker("")
				least := m.leastBytes()
				moved := m.apply(m.Plan().Moves)
				if uneven := m.unevenness(); slices.Max(uneven[:]) > 0.05 || float64(moved) > 1.2*float64(least) {
					t.Errorf("%d brokers, %s sizes, seed %d: replicas, leaders and bytes are %.3f from even after %.2f times the least bytes", brokers, name, seed, uneven, float64(moved)/float64(least))
				}
				if again := m.Plan(); len(again.Moves) > 0 {
					t.Errorf("%d brokers, %s sizes, seed %d: a second plan has %d moves", brokers, name, seed, len(again.Moves))
				}
			}
		}
	}
}

func TestANewBrokerGetsAPartOfEachTopic(t *testing.T) {
	m := newModel(1, "", "", "")
	for range 6 {
		m.addTopic(12, 2, func() int64 { return 0 })
	}
	added := m.addBroker("")
	m.Operations.Rebalance = true
	m.apply(m.Plan().Moves)
	counts := map[string]int{}
	for _, p := range m.Partitions {
		if slices.Contains(p.Replicas, added) {
			counts[p.Topic.Name]++
		}
	}
	if all := slices.Collect(maps.Values(counts)); len(all) != 6 || slices.Min(all) < 4 || slices.Max(all) > 8 {
		t.Errorf("the new broker has %v, want about 6 of each topic", counts)
	}
}

// randomModel returns a cluster with random racks, disks, topics and operations.
func randomModel(seed uint64) *model {
	m := newModel(seed)
	racks := 1 + m.rng.IntN(4)
	for range 1 + m.rng.IntN(7) {
		m.addBroker(fmt.Sprint(m.rng.IntN(racks)))
	}
	names := slices.Sorted(maps.Keys(m.sizes()))
	for range 1 + m.rng.IntN(6) {
		m.addTopic(1+m.rng.IntN(20), 1+m.rng.IntN(min(3, len(m.Brokers))), m.sizes()[names[m.rng.IntN(len(names))]])
	}
	for range m.rng.IntN(3) {
		m.addBroker(fmt.Sprint(m.rng.IntN(racks)))
	}
	if m.rng.IntN(2) == 0 {
		for _, b := range m.Brokers {
			m.space[b.ID] = m.shares()[b.ID].Bytes + 1 + m.rng.Int64N(4000*mib)
		}
	}
	anyBroker := func() *Broker { return m.Brokers[m.rng.IntN(len(m.Brokers))] }
	m.Operations.Rebalance = m.rng.IntN(3) > 0
	if m.rng.IntN(3) == 0 {
		m.Operations.Decommission = []int32{anyBroker().ID}
	}
	if m.rng.IntN(4) == 0 {
		m.Operations.Replication = map[string]int{[]string{"t0", metadata.AllTopics}[m.rng.IntN(2)]: 1 + m.rng.IntN(4)}
	}
	if m.rng.IntN(6) == 0 {
		anyBroker().Cordoned = true
	}
	m.report()
	return m
}

// The controller completes some moves of a batch, in any order, and plans again.
func TestRandomOperationsEndAndKeepTheInvariants(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{
		"several moves":            seeds.AtLeast(0.3),
		"an end without obstacles": seeds.AtLeast(0.45),
	})
	for seed := range uint64(1500) {
		m := randomModel(seed)
		first := m.Plan()
		if again := m.Plan(); !reflect.DeepEqual(first, again) {
			t.Fatalf("seed %d: I1: two plans of one cluster differ", seed)
		}
		replicas, moves := 0, 0
		for _, p := range m.Partitions {
			replicas += max(len(p.Replicas), m.Operations.Factor(p.Topic.Name))
		}
		for plan := first; len(plan.Moves) > 0; plan = m.Plan() {
			batch := m.Batch(plan)
			if len(batch) == 0 {
				t.Fatalf("seed %d: no move of %d starts", seed, len(plan.Moves))
			}
			m.rng.Shuffle(len(batch), func(i, j int) { batch[i], batch[j] = batch[j], batch[i] })
			batch = batch[:1+m.rng.IntN(len(batch))]
			receivers := map[int32]bool{}
			for _, move := range batch {
				if err := m.check(move); err != nil {
					t.Fatalf("seed %d: %s from %v to %v: %v", seed, move.Name(), move.Replicas, move.To, err)
				}
				for _, id := range move.Added() {
					receivers[id] = true
				}
			}
			m.apply(batch)
			for id := range receivers {
				if m.Broker(id).Load.room(m.DiskPercent) < -100 {
					t.Fatalf("seed %d: I2: broker %d was overfilled", seed, id)
				}
			}
			if moves += len(batch); moves > 3*replicas {
				t.Fatalf("seed %d: I4: %d moves of %d replicas, and no end", seed, moves, replicas)
			}
		}
		tally.Add(map[string]bool{"several moves": moves > 1, "an end without obstacles": len(m.Plan().Obstacles) == 0})
		if len(m.Plan().Obstacles) == 0 && (len(m.Replicating()) > 0 || slices.ContainsFunc(m.Operations.Decommission, func(id int32) bool { return !m.Empty(id) })) {
			t.Fatalf("seed %d: the operations are neither done nor blocked", seed)
		}
	}
}

func (m *model) check(move Move) error {
	factor := m.Operations.Factor(move.Topic.Name)
	if factor == 0 {
		factor = len(move.Replicas)
	}
	for _, id := range move.Added() {
		if b := m.Broker(id); !b.Up || b.Cordoned || m.Leaving(id) {
			return fmt.Errorf("I2: broker %d takes no replicas", id)
		}
	}
	forced := factor != len(move.Replicas) || slices.ContainsFunc(move.Replicas, m.Leaving)
	switch distinct := len(slices.Compact(slices.Sorted(slices.Values(move.To)))); {
	case distinct != len(move.To) || distinct != factor && distinct != len(move.Replicas):
		return fmt.Errorf("I3: the factor should be %d", factor)
	case !forced && m.racksOf(move.To) < m.racksOf(move.Replicas):
		return fmt.Errorf("I3: it is in fewer racks")
	}
	return nil
}

func TestRebalanceSpreadsPartitionsOverRacks(t *testing.T) {
	m := newModel(1, "a", "a", "a")
	m.addTopic(30, 3, m.sizes()["uniform"])
	for _, rack := range []string{"b", "b", "c"} {
		m.addBroker(rack)
	}
	m.Operations.Rebalance = true
	m.apply(m.Plan().Moves)
	for _, p := range m.Partitions {
		if m.racksOf(p.Replicas) != 3 {
			t.Errorf("%s is on %v", p.Name(), p.Replicas)
		}
	}
	if s := m.shares(); s[1].Replicas != 10 || s[4].Replicas != 15 || s[6].Replicas != 30 {
		t.Errorf("brokers 1, 4 and 6 have %d, %d and %d replicas", s[1].Replicas, s[4].Replicas, s[6].Replicas)
	}
}

func TestRebalanceRelievesASmallDisk(t *testing.T) {
	m := newModel(1, "", "", "")
	m.addTopic(30, 1, m.sizes()["equal"])
	m.space = map[int32]int64{1: 1020 * mib, 2: 10000 * mib, 3: 10000 * mib}
	m.report()
	if !m.Lopsided() {
		t.Error("a disk that is 98% full does not call for a rebalance")
	}
	m.Operations.Rebalance = true
	m.apply(m.Plan().Moves)
	if got := m.shares()[1].Bytes; got != 800*mib || m.Lopsided() || len(m.Plan().Moves) > 0 {
		t.Errorf("broker 1 has %d MiB, and %d moves remain", got/mib, len(m.Plan().Moves))
	}
}

func TestLeadersAreEvenedOutThroughOtherBrokers(t *testing.T) {
	m, topic := newModel(1, "", "", ""), &metadata.Topic{Name: "t"}
	for _, replicas := range [][]int32{{1, 2}, {1, 2}, {2, 3}} {
		m.add(topic, 0, replicas...)
	}
	p := newPlanner(m.Cluster)
	p.evenLeaders(p.entries)
	for _, n := range p.nodes {
		if n.leaderCount != 1 {
			t.Errorf("broker %d leads %d partitions", n.ID, n.leaderCount)
		}
	}
}

func causes(list []Obstacle) string {
	var all []string
	for _, o := range list {
		all = append(all, o.Cause)
	}
	return strings.Join(all, "; ")
}

func TestObstaclesAndRisks(t *testing.T) {
	decommission := func(m *model) { m.Operations.Decommission = []int32{1} }
	factor := func(m *model, n int) { m.Operations.Replication = map[string]int{"t": n} }
	for name, c := range map[string]struct {
		racks          []string
		replicas       []int32
		prepare        func(*model, *Partition)
		obstacle, risk string
	}{
		"too few brokers": {[]string{"", ""}, []int32{1, 2}, func(m *model, _ *Partition) { decommission(m) }, "factor of 2: 1 can take", ""},
		"too few racks":   {[]string{"a", "b", "b"}, []int32{1, 2}, func(m *model, _ *Partition) { decommission(m) }, "", "too few racks"},
		"the rack's other broker is down": {[]string{"a", "b", "b", "a"}, []int32{1, 2}, func(m *model, _ *Partition) {
			decommission(m)
			m.Broker(4).Up = false
		}, "broker 4 is down", ""},
		"a full disk": {[]string{"", ""}, []int32{1}, func(m *model, _ *Partition) {
			decommission(m)
			m.space[2] = 110 * mib
		}, "broker 2 would be more than 85% full", ""},
		"the last copy": {[]string{"", ""}, []int32{1}, func(m *model, p *Partition) {
			decommission(m)
			m.Broker(1).Up, p.Leader = false, -1
		}, "no broker that runs has all the records", ""},
		"a factor below min.insync.replicas": {[]string{"", ""}, []int32{1, 2}, func(m *model, p *Partition) {
			factor(m, 1)
			p.MinISR = 2
		}, "below min.insync.replicas=2", ""},
		"a copy that would stop writes": {[]string{"", ""}, []int32{1}, func(m *model, p *Partition) {
			factor(m, 2)
			p.MinISR = 2
		}, "", "acks=all would be refused"},
		"a rebalance during maintenance": {[]string{"", ""}, []int32{1}, func(m *model, _ *Partition) {
			m.Operations.Rebalance, m.Operations.Maintenance = true, []int32{2}
		}, "broker 2 is in maintenance", ""},
	} {
		m := newModel(1, c.racks...)
		c.prepare(m, m.add(&metadata.Topic{Name: "t"}, 100*mib, c.replicas...))
		m.report()
		plan := m.Plan()
		matches := func(list []Obstacle, want string) bool {
			return (want == "") == (len(list) == 0) && strings.Contains(causes(list), want)
		}
		if !matches(plan.Obstacles, c.obstacle) || !matches(plan.Risks, c.risk) || (c.obstacle == "") == (len(plan.Moves) == 0) {
			t.Errorf("%s: obstacles %q, risks %q, %d moves", name, causes(plan.Obstacles), causes(plan.Risks), len(plan.Moves))
		}
	}
}

func TestABatchIsBounded(t *testing.T) {
	for size, want := range map[int64]int{0: perBrokerMax, 100 * mib: 3, 1000 * mib: 1} {
		m := newModel(1, "")
		m.addTopic(1000, 1, func() int64 { return size })
		m.addBroker("")
		m.Operations.Decommission = []int32{1}
		if got := len(m.Batch(m.Plan())); got != want {
			t.Errorf("a batch has %d partitions of %d bytes, want %d", got, size, want)
		}
	}
}

func TestDirectoriesAreFilledByTheirSpace(t *testing.T) {
	sizes := map[int32]int64{}
	for n := range int32(40) {
		sizes[n] = 100 * mib
	}
	load := &Load{Directories: []Directory{
		{Path: "small", Volume: 1, Total: 5000 * mib, Free: 1000 * mib, Sizes: map[string]map[int32]int64{"t": sizes}},
		{Path: "large", Volume: 2, Total: 15000 * mib, Free: 15000 * mib, Sizes: map[string]map[int32]int64{"t": {}}},
		{Path: "cordoned", Volume: 3, Total: 15000 * mib, Free: 15000 * mib, Closed: true},
	}}
	moves := load.PlanDirectories(85)
	for _, m := range moves {
		from, to := &load.Directories[0], &load.Directories[1]
		if m.To != to.Path {
			t.Fatalf("a move to %s", m.To)
		}
		delete(sizes, m.Partition)
		to.Sizes["t"][m.Partition], from.Free, to.Free = m.Bytes, from.Free+m.Bytes, to.Free-m.Bytes
	}
	if again := load.PlanDirectories(85); len(moves) != 30 || len(again) > 0 {
		t.Errorf("%d moves and then %d, want 30 and 0", len(moves), len(again))
	}
}

func BenchmarkPlan(b *testing.B) {
	for _, racks := range []int{1, 3} {
		for _, operation := range []string{"add", "decommission"} {
			b.Run(fmt.Sprintf("100 brokers/200000 partitions/%d racks/%s", racks, operation), func(b *testing.B) {
				m := newModel(1)
				for i := range 99 {
					m.addBroker(fmt.Sprint(i % racks))
				}
				for range 2000 {
					m.addTopic(100, 3, m.sizes()["lognormal"])
				}
				m.Operations.Rebalance = true
				m.apply(m.Plan().Moves)
				if m.addBroker("0"); operation == "decommission" {
					m.Operations = metadata.Operations{Decommission: []int32{1}}
				}
				var plan Plan
				for b.Loop() {
					plan = m.Plan()
				}
				if least := m.leastBytes(); operation == "add" {
					b.ReportMetric(float64(m.apply(plan.Moves))/float64(least), "moved/least")
					uneven := m.unevenness()
					b.ReportMetric(100*slices.Max(uneven[:]), "%uneven")
				}
			})
		}
	}
}

func TestNewReplicasShareTheWorkOfAFailedLeader(t *testing.T) {
	m := newModel(1, "")
	m.addTopic(60, 1, m.sizes()["uniform"])
	m.addBroker("")
	m.addBroker("")
	m.Operations.Replication = map[string]int{metadata.AllTopics: 3}
	m.apply(m.Plan().Moves)
	pairs := map[[2]int32]int{}
	for _, p := range m.Partitions {
		pairs[[2]int32(p.Replicas)]++
	}
	if counts := slices.Collect(maps.Values(pairs)); len(counts) != 6 || slices.Min(counts) < 9 {
		t.Errorf("leaders and their successors: %v", pairs)
	}
}
