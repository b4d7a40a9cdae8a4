package group

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator/group/consumer"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// dump is all that is durable of a shard.
func dump(s *Shard) string {
	var b strings.Builder
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if g := s.groups[name]; g.inLog || g.other != nil || !g.offsets.Empty() { // otherwise ids were only handed out
			b.WriteString(g.dump(false))
		}
	}
	return b.String()
}

// classics are the classic groups as a load makes them.
func classics(s *Shard) string {
	var b []byte
	for _, name := range slices.Sorted(maps.Keys(s.groups)) {
		if c := s.groups[name].classic; c != nil && s.groups[name].inLog {
			v, _ := c.Snapshot()
			b = kmeta.AppendVersionedJSON(fmt.Appendln(b, name, stateOf(c)), v, 3, false)
		}
	}
	return string(b)
}

// check holds the invariants against the shard as it is, with or without the build tag.
func (sim *simulation) check() {
	sim.t.Helper()
	if sim.steps++; sim.steps%25 == 0 {
		if live, loaded := dump(sim.s), dump(sim.load(sim.log)); live != loaded {
			sim.t.Fatalf("the shard has\n%s\nand the log says\n%s", live, loaded)
		}
	}
	sim.s.checkInvariants()
	for _, g := range sim.s.groups {
		if c, ok := g.other.(*consumer.Group); ok && !sim.hold { // a session begins with the commit
			c.CheckSessions()
		}
	}
}

// load replays a log into a new shard.
func (w *world) load(log []Entry) *Shard {
	w.t.Helper()
	s := w.shard()
	for _, e := range log {
		if err := s.Replay(&e); err != nil {
			w.t.Fatal(err)
		}
	}
	return s
}

// compact is what compaction may leave of a log whose first records were cleaned: of each key the last, without tombstones.
func compact(log []Entry, cleaned int, tombstones bool) (out []Entry) {
	last := map[string]int{}
	for i, e := range log[:cleaned] {
		last[string(e.Key)] = i
	}
	for i, e := range log {
		if i >= cleaned || last[string(e.Key)] == i && (e.Value != nil || tombstones) {
			out = append(out, e)
		}
	}
	return out
}

// A simulation is clients of both protocols that do what comes to a die's mind.
type simulation struct {
	*world
	r       *rand.Rand
	classic []*simClassic
	modern  []*consumerClient
	asked   int // requests
	told    int // replies
	steps   int
}

// A simClassic is a client by the classic protocol: what it waits for, and how far it is.
type simClassic struct {
	*joiner
	waits, joined, synced bool
}

// act is what such a client does next.
func (sim *simulation) act(j *simClassic) {
	switch {
	case j.waits:
	case j.id == "" || !j.joined:
		sim.join(j)
	case !j.synced:
		sim.sync(j)
	default:
		switch j.heartbeat() {
		case 0:
		case kerr.UnknownMemberID.Code, kerr.FencedInstanceID.Code:
			j.id, j.joined, j.synced = "", false, false
		default:
			j.joined, j.synced = false, false
		}
	}
}

var simGroups = []string{"red", "green", "blue"}

func newSimulation(t *testing.T, seed uint64) *simulation {
	sim := &simulation{world: newWorld(t), r: rand.New(rand.NewPCG(seed, 0))}
	for i := range 6 {
		j := sim.joiner(simGroups[i%3])
		j.kind, j.metadata = "consumer", kmeta.AppendSubscription(nil, &kmeta.ConsumerSubscription{Topics: []string{"orders"}}, 1)
		if i == 1 {
			j.instance = kmsg.StringPtr("static")
		}
		sim.classic = append(sim.classic, &simClassic{joiner: j})
	}
	regex := "pay.*"
	for i := range 6 {
		change := []beat{subscribe([]string{"orders", "payments"}[:1+i%2]...)}
		if i == 2 {
			change = append(change, instance("static")) // it and a classic member of its group replace each other
		}
		if i == 5 {
			change = append(change, func(r *kmsg.ConsumerGroupHeartbeatRequest) { r.SubscribedTopicRegex = &regex })
		}
		sim.modern = append(sim.modern, sim.consumer(append(simGroups, "new")[3-i%3], fmt.Sprint("m", i), change...))
	}
	return sim
}

// step does one thing.
func (sim *simulation) step() {
	w := sim.world
	j := sim.classic[sim.r.IntN(len(sim.classic))]
	m := sim.modern[sim.r.IntN(len(sim.modern))]
	switch sim.r.IntN(18) {
	case 0: // out of turn
		sim.join(j)
	case 1:
		sim.sync(j)
	case 2, 3, 4, 5:
		for _, j := range sim.classic {
			sim.act(j)
		}
	case 6:
		if sim.r.IntN(4) == 0 {
			if j.instance == nil {
				j.leave(5)
			}
			j.id, j.joined, j.synced = "", false, false
		}
	case 7, 8, 9:
		m.beat()
		for _, m := range sim.modern {
			if sim.r.IntN(2) == 0 {
				m.beat()
			}
		}
	case 10:
		if sim.r.IntN(4) == 0 && m.epoch > 0 {
			w.heartbeat(m.group, m.id, -1)
			m.epoch, m.own = 0, nil
		}
	case 11:
		w.commit(j.group, j.id, j.generation, "orders", int32(sim.r.IntN(4)), sim.r.Int64N(1000))
		w.commit(m.group, m.id, m.epoch, "payments", int32(sim.r.IntN(3)), sim.r.Int64N(1000), version(9))
		w.commit("simple", "", -1, "orders", int32(sim.r.IntN(4)), sim.r.Int64N(1000))
	case 12:
		w.fail = nil
		if sim.r.IntN(4) == 0 {
			w.fail = errors.New("no space")
		}
	case 13:
		if sim.r.IntN(8) == 0 {
			w.fail = nil
			w.restart()
		}
	case 14:
		if sim.r.IntN(8) == 0 {
			was := w.image
			w.image = imageOf(w.t, fmt.Sprint("orders:", 4+sim.r.IntN(3)), "payments:3")
			d := &metadata.Delta{Before: was, After: w.image}
			if len(was.Topic("orders").Partitions) != len(w.image.Topic("orders").Partitions) {
				d.Changed = []metadata.PartitionChange{{Topic: w.image.Topic("orders")}}
			}
			w.s.OnImage(w.now, d)
		}
	case 16:
		w.hold = true
	case 17:
		w.commitHeld(nil)
	case 15:
		if sim.r.IntN(8) == 0 {
			w.do(w.s.DeleteGroup(w.now, j.group, func(int16) {}))
		}
	}
	w.pass(time.Duration(sim.r.IntN(1500)) * time.Millisecond)
}

func (sim *simulation) join(j *simClassic) {
	req := &kmsg.JoinGroupRequest{
		Version: j.version, Group: j.group, MemberID: j.id, InstanceID: j.instance, ProtocolType: j.kind, SessionTimeoutMillis: 20000, RebalanceTimeoutMillis: 20000,
		Protocols: []kmsg.JoinGroupRequestProtocol{{Name: "range", Metadata: j.metadata}},
	}
	sim.asked++
	answered := false
	j.waits = true
	sim.do(sim.s.JoinGroup(sim.now, Client{ID: "client", Host: "/127.0.0.1"}, req, func(r *kmsg.JoinGroupResponse) {
		if answered {
			sim.t.Fatal("a join is answered twice")
		}
		answered = true
		sim.told++
		j.waits, j.synced = false, false
		switch j.joined = r.ErrorCode == 0; r.ErrorCode {
		case 0, kerr.MemberIDRequired.Code:
			j.id, j.generation, j.join = r.MemberID, r.Generation, r
		case kerr.UnknownMemberID.Code, kerr.FencedInstanceID.Code:
			j.id = ""
		}
	}))
}

func (sim *simulation) sync(j *simClassic) {
	req := &kmsg.SyncGroupRequest{Version: 5, Group: j.group, MemberID: j.id, InstanceID: j.instance, Generation: j.generation}
	if j.join != nil && j.join.LeaderID == j.id {
		for i, m := range j.join.Members {
			a := kmeta.ConsumerAssignment{AssignedPartitions: []kmeta.ConsumerTopicPartitions{{Topic: "orders", Partitions: []int32{int32(i % 4)}}}}
			req.GroupAssignment = append(req.GroupAssignment, kmsg.SyncGroupRequestGroupAssignment{MemberID: m.MemberID, MemberAssignment: kmeta.AppendAssignment(nil, &a, 1)})
		}
	}
	sim.asked++
	answered := false
	j.waits = true
	sim.do(sim.s.SyncGroup(sim.now, req, func(r *kmsg.SyncGroupResponse) {
		if answered {
			sim.t.Fatal("a sync is answered twice")
		}
		answered = true
		sim.told++
		j.waits, j.synced = false, r.ErrorCode == 0
		if r.ErrorCode != 0 {
			j.joined = false
		}
	}))
}

// Clients of both protocols come and go, appends fail, the shard loads anew: I1 and I3 hold, nobody has a partition that another
// has, and once all clients are gone nothing is left but offsets, until these expire too.
func TestSimulation(t *testing.T) {
	list := seeds.Plan{Default: 10, CI: 30, Long: 60}.List()
	kinds := map[EventKind]int{}
	for _, seed := range list {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			sim := newSimulation(t, seed)
			for range 300 {
				sim.step()
				sim.check()
			}
			// I1: whatever compaction left.
			want, wantClassic := "", ""
			for i := range 10 {
				cleaned := sim.r.IntN(len(sim.log) + 1)
				log := sim.log
				if i > 0 {
					log = compact(sim.log, cleaned, i%2 == 0)
				}
				s := sim.load(log)
				got := dump(s)
				s.Loaded(sim.now)
				gotClassic := classics(s)
				if i == 0 {
					want, wantClassic = got, gotClassic
				}
				if got != want || gotClassic != wantClassic {
					t.Fatalf("cleaned up to %d:\n%s%s\nwant\n%s%s", cleaned, got, gotClassic, want, wantClassic)
				}
			}
			sim.fail = nil
			sim.commitHeld(nil)
			sim.pass(time.Hour)
			if sim.asked != sim.told {
				t.Errorf("%d requests, %d answers", sim.asked, sim.told)
			}
			for name, g := range sim.s.groups {
				if !g.empty() {
					t.Errorf("%s is not empty: %+v", name, g)
				}
			}
			sim.pass(8 * 24 * time.Hour)
			if n := len(sim.s.groups); n != 0 {
				t.Errorf("%d groups are left:\n%s", n, dump(sim.s))
			}
			if _, ok := sim.s.NextTimer(); ok {
				t.Error("a timer of nobody runs")
			}
			for _, e := range sim.events {
				kinds[e.Kind]++
			}
		})
	}
	for _, kind := range []EventKind{core.EventJoined, core.EventLeft, core.EventTimedOut, core.EventReplaced, core.EventRebalance, core.EventStable, core.EventEmpty, core.EventDeleted, core.EventExpired, core.EventMigrated} {
		if kinds[kind] == 0 && len(list) >= 10 {
			t.Errorf("no simulation came to %q: %v", kind, kinds)
		}
	}
}
