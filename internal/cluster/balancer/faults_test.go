package balancer

import (
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
)

func TestCanStopDistrustsTheISR(t *testing.T) {
	for name, c := range map[string]struct {
		edit           func(*model, *Partition)
		obstacle, risk string
	}{
		"all is well":             {func(*model, *Partition) {}, "", ""},
		"another does not answer": {func(m *model, _ *Partition) { m.Broker(3).Up = false }, "too few other replicas", ""},
		"an earlier node waits for this one": {func(m *model, p *Partition) {
			m.Operations.Maintenance, p.ISR = []int32{3, 2}, []int32{1, 3}
		}, "too few other replicas", ""},
		"behind, and nobody waits": {func(_ *model, p *Partition) { p.ISR = []int32{1, 3} }, "", ""},
		"the only replica moves to it": {func(_ *model, p *Partition) {
			p.Replicas, p.ISR, p.Adding, p.Removing = []int32{2, 1}, []int32{1}, []int32{2}, []int32{1}
		}, "", "the only replica"},
		"one of three moves to it": {func(_ *model, p *Partition) {
			p.Replicas, p.ISR, p.Adding, p.Removing = []int32{1, 2, 3, 4}, []int32{1, 3, 4}, []int32{2}, []int32{4}
		}, "", ""},
	} {
		m := newModel(1, "", "", "", "")
		p := m.add(&metadata.Topic{Name: "t"}, 0, 1, 2, 3)
		p.MinISR = 2
		c.edit(m, p)
		obstacles, risks := m.CanStop(2)
		if (c.obstacle == "") != (len(obstacles) == 0) || !strings.Contains(causes(obstacles), c.obstacle) ||
			(c.risk == "") != (len(risks) == 0) || !strings.Contains(causes(risks), c.risk) {
			t.Errorf("%s: obstacles %q, risks %q", name, causes(obstacles), causes(risks))
		}
	}
}

func TestALowerFactorDropsReplicasThatMayBeGone(t *testing.T) {
	for name, edit := range map[string]func(*model){
		"silent":         func(m *model) { m.Broker(1).Up = false },
		"in maintenance": func(m *model) { m.Operations.Maintenance = []int32{1} },
	} {
		m := newModel(1, "", "")
		m.add(&metadata.Topic{Name: "t"}, 0, 1, 2)
		m.Operations.Replication = map[string]int{"t": 1}
		edit(m)
		if moves := m.Plan().Moves; len(moves) != 1 || !slices.Equal(moves[0].To, []int32{2}) {
			t.Errorf("%s: %v", name, moves)
		}
	}
}

func TestReplicasThatHaveLeftNeedNoMoreRelief(t *testing.T) {
	m := newModel(1, "", "")
	m.addTopic(20, 1, func() int64 { return 100 * mib })
	m.space[1], m.Operations.Rebalance = 1010*mib, true
	m.report()
	moved := m.apply(m.Plan().Moves)
	d := &m.Broker(1).Load.Directories[0]
	d.Free, d.Freeing = d.Free-moved, moved
	if moves := m.Plan().Moves; moved != 200*mib || len(moves) > 0 || m.Lopsided() {
		t.Errorf("%d more moves after %d MiB; lopsided: %v", len(moves), moved/mib, m.Lopsided())
	}
}

func TestAMoveToAFullDiskIsStuck(t *testing.T) {
	m := newModel(1, "", "")
	p := m.add(&metadata.Topic{Name: "t"}, 100*mib, 2, 1)
	p.Leader, p.ISR, p.Adding, p.Removing, p.Own = 1, []int32{1}, []int32{2}, []int32{1}, true
	m.Operations.Decommission = []int32{1}
	for free, stuck := range map[int64]bool{59 * mib: true, 60 * mib: false} {
		m.Broker(2).Load = &Load{Directories: []Directory{{Total: 1000 * mib, Free: free, Sizes: map[string]map[int32]int64{"t": {0: 40 * mib}}}}}
		if said := causes(m.Plan().Obstacles); m.Stuck(p) != stuck || strings.Contains(said, "broker 2 is too full") != stuck {
			t.Errorf("%d MiB free: stuck %v, obstacles %q", free/mib, m.Stuck(p), said)
		}
	}
}

func TestRebalanceDoesNotDrainACordonedBroker(t *testing.T) {
	m := newModel(1, "", "", "")
	m.addTopic(30, 1, func() int64 { return 100 * mib })
	m.space[1], m.Operations.Rebalance = 10000*mib, true
	m.report()
	m.Broker(1).Cordoned, m.Broker(1).Load.Directories[0].Closed = true, true
	if moves := m.Plan().Moves; len(moves) > 0 {
		t.Errorf("%d moves from a disk that is 10%% full", len(moves))
	}
	m.Broker(1).Load.Directories[0].Free = 100 * mib
	if moves := m.Plan().Moves; len(moves) != 1 {
		t.Errorf("%d moves from a disk that is 91%% full, want 1", len(moves))
	}
}
