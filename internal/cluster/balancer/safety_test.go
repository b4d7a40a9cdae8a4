package balancer

import (
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
)

// quorumOf has a voter for each letter, from id 1: u is up, d is down.
func quorumOf(states string) Quorum {
	q := Quorum{Leader: 1, Dynamic: true}
	for i, state := range states {
		q.Voters = append(q.Voters, Voter{ID: int32(i + 1), Up: state == 'u'})
	}
	return q
}

func TestTolerance(t *testing.T) {
	m, topic := newModel(1, "", "", ""), &metadata.Topic{Name: "t"}
	m.Quorum = quorumOf("uuu")
	m.add(topic, 0, 1, 2, 3).MinISR = 2
	if got := m.Tolerance(); got.Quorum != 1 || got.Records.Failures != 2 || got.Writes.Failures != 1 || got.Failures() != 1 {
		t.Errorf("all in sync: %+v %+v %+v", got, got.Records, got.Writes)
	}
	p := m.add(topic, 0, 1, 2, 3)
	p.MinISR, p.ISR = 2, []int32{1, 2}
	if got := m.Tolerance(); *got.Records != (Limit{1, "t-1"}) || got.Failures() != 0 {
		t.Errorf("one replica behind: %+v %+v", got.Records, got.Writes)
	}
}

func TestADiskThatTakesNoWritesIsNotReliedOn(t *testing.T) {
	m := newModel(1, "", "", "")
	m.Quorum = quorumOf("uuu")
	m.add(&metadata.Topic{Name: "t"}, 0, 1, 2, 3).MinISR = 2
	waits := func(id int32) bool {
		obstacles, _ := m.CanStop(id)
		return len(obstacles) > 0
	}
	m.Broker(2).Unwritable = true
	if got := m.Tolerance(); got.Writes.Failures != 0 || got.Records.Failures != 2 || !waits(3) || waits(2) {
		t.Errorf("one full disk: %+v %+v; node 3 waits: %v; node 2 waits: %v", got.Writes, got.Records, waits(3), waits(2))
	}
	m.Broker(1).Unwritable = true
	if got := m.Tolerance(); got.Writes.Failures != -1 || waits(1) {
		t.Errorf("two full disks: %+v; node 1 waits: %v", got.Writes, waits(1))
	}
}

func TestTheSecondNodeInMaintenanceWaitsForTheFirst(t *testing.T) {
	m := newModel(1, "", "", "")
	m.Quorum, m.Operations.Maintenance = quorumOf("uuu"), []int32{2, 3}
	m.add(&metadata.Topic{Name: "t"}, 0, 1, 2, 3).MinISR = 2
	if obstacles, risks := m.CanStop(2); len(obstacles)+len(risks) > 0 {
		t.Errorf("the first: %v %v", obstacles, risks)
	}
	if obstacles, risks := m.CanStop(3); len(obstacles) != 2 || len(risks) > 0 || !strings.Contains(obstacles[0].Fix, "maintenance 2 --end") {
		t.Errorf("the second: %v %v", obstacles, risks)
	}
	m.add(&metadata.Topic{Name: "single"}, 0, 2)
	if _, risks := m.CanStop(2); len(risks) != 1 || risks[0].Example != "single-0" {
		t.Errorf("with an only replica: %v", risks)
	}
}

func TestVotersOfDecommissionedBrokers(t *testing.T) {
	for _, c := range []struct {
		states         string
		leaving        []int32
		obstacle, risk string
		next           int32
	}{
		{"uuuu", []int32{4}, "", "", 4},
		{"uuuud", []int32{4, 5}, "", "", 5},
		{"uuuuu", []int32{1, 5}, "", "", 5},
		{"uuu", []int32{3}, "", "2 of its 3 voters left", 3},
		{"uudu", []int32{4}, "voter 3 is down", "", 0},
		{"u", []int32{1}, "no voter would remain", "", 0},
		{"uuu", []int32{4}, "", "", 0},
	} {
		m := newModel(1, "", "", "", "", "")
		m.Quorum, m.Operations.Decommission = quorumOf(c.states), c.leaving
		obstacles, risks := m.VoterChange()
		next, _ := m.NextVoterToRemove()
		if (c.obstacle == "") != (len(obstacles) == 0) || !strings.Contains(causes(obstacles), c.obstacle) ||
			(c.risk == "") != (len(risks) == 0) || !strings.Contains(causes(risks), c.risk) || next.ID != c.next {
			t.Errorf("%s without %v: obstacles %q, risks %q, next %d", c.states, c.leaving, causes(obstacles), causes(risks), next.ID)
		}
	}
}
