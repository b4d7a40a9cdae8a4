package logelection

import (
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/testing/golden"
)

// The search visits every history within a bound, shortest first. See docs/decisions/0076.

// A bound limits what happens in a history. Fetches, checkpoints, torn writes, starts and elections have no limit.
type bound struct {
	fsync  bool
	minISR int8

	writes  int8
	outages int8 // crashes of one replica, and power cuts of all
	faults  int8 // damaged last writes, emptied disks and rollbacks
	shrinks int8 // of the ISR, without a crash
}

// What the search counts. Its promise excludes the last ones: their answers are those of a history without a loss.
const (
	metMajority      = "an undamaged majority elects"
	metReport        = "a loss is reported"
	metSetAside      = "acknowledged records are set aside"
	metBeyondElected = "a returning replica keeps what the election could not report"
	metWithdrawal    = "a possible loss is withdrawn"

	excludedElection   = "excluded: the election reports no loss, because its only witness was rolled back"
	excludedOffset     = "excluded: the reported loss begins too late, because a rollback has brought back truncated records"
	excludedWithdrawal = "excluded: a real loss is withdrawn, because the only absent member was rolled back"
)

type search struct {
	bound
	hidesDoubt       bool // a replica that has cut its last write does not say so
	unusedVouches    bool // an unused log passes for an intact one
	shorterWithdraws bool // a log that ends before a possible loss passes for one that ends there

	decision                     // of an election in the world that is being left
	decisions map[world]decision // by what the controller knows

	met       map[string]int
	violation string
}

// A visit is a world, and the step that first led to it.
type visit struct {
	world         world
	from          int32
	move, replica int8
}

// run returns the number of states, and the shortest history that breaks a promise, or "".
func (s *search) run() (states int, failure string) {
	s.met, s.decisions = map[string]int{}, map[world]decision{}
	visits := []visit{{world: firstWorld(s.bound)}}
	seen := map[world]bool{visits[0].world: true}
	next := new(world)
	for at := 0; at < len(visits); at++ {
		w := visits[at].world
		if w.leader < 0 {
			s.decision = s.decide(&w)
			if s.checkWait(&w); s.violation != "" {
				return len(visits), trace(visits, visits[at]) + s.violation
			}
		}
		for m := range moves {
			for r := range int8(replicaCount) {
				*next = w
				if !moves[m].take(s, next, r) || *next == w {
					continue
				}
				v := visit{*next, int32(at), int8(m), r}
				if s.violation != "" {
					return len(visits), trace(visits, v) + s.violation
				}
				if !s.isOver(next) && !seen[v.world] {
					seen[v.world], visits = true, append(visits, v)
				}
			}
		}
	}
	return len(visits), ""
}

// isLastEpoch reports whether no election follows.
func (s *search) isLastEpoch(w *world) bool { return w.outages == s.outages && w.leader >= 0 }

// isOver reports whether no later step can break a promise that another history does not break too.
func (s *search) isOver(w *world) bool {
	var held set
	for _, d := range w.disks {
		held |= d.records
	}
	snapshotIsUseless := w.outages == s.outages && w.snapshotOf >= 0 && w.running.has(w.snapshotOf)
	return snapshotIsUseless || (s.isLastEpoch(w) && w.dropped&(held|w.snapshot.records) == 0 && w.unheard == 0)
}

func trace(visits []visit, v visit) string {
	line := fmt.Sprintf("replica %d %s\n", v.replica, moves[v.move].name)
	if v.from == 0 {
		return line
	}
	return trace(visits, visits[v.from]) + line
}

func (s *search) violated(format string, args ...any) { s.violation = fmt.Sprintf(format, args...) }

// checkWait checks that all replicas get a leader, and that two undamaged ones do if one of them was in sync. keeps I2
func (s *search) checkWait(w *world) {
	var undamaged set
	for _, r := range w.running.list() {
		if d := w.disks[r]; d.fsynced && !d.inDoubt {
			undamaged = undamaged.with(r)
		}
	}
	majority := undamaged.count() >= 2 && undamaged&w.members != 0 && w.rolledBack&w.running == 0 && w.unreported == 0
	if majority {
		s.met[metMajority]++
	}
	if (majority || w.running.count() == replicaCount) && s.when != soon {
		s.violated("the election waits needlessly")
	}
}

// checkElection checks the loss of an election whose winner lacks some acknowledged records, or none. keeps I1, I5
func (s *search) checkElection(w *world, winner int8, loss Risk, lacks set) {
	gone := (w.acknowledged &^ w.disks[winner].records).list()
	for offset := loss.From; offset < loss.To; offset++ {
		if !slices.ContainsFunc(gone, func(record int8) bool { return Offset(w.offsetOf[record]) == offset }) {
			s.violated("the loss %+v is not certain at offset %d", loss, offset)
		}
	}
	someDoubt := slices.ContainsFunc(w.disks[:], func(d disk) bool { return d.inDoubt })
	if s.fsync && s.when == soon && w.faults == 0 && !someDoubt && loss.Kind != NoLoss {
		s.violated("the loss %+v is reported without a cause", loss)
	}
	var witnesses, ofMembers, ofAbsent set
	for r := range int8(replicaCount) {
		if !w.running.has(r) {
			ofAbsent |= w.disks[r].records
		} else if w.members.has(r) {
			ofMembers |= w.disks[r].records
			if w.disks[r].fsynced {
				witnesses = witnesses.with(r)
			}
		}
	}
	for _, record := range lacks.list() {
		reported := loss.Kind != NoLoss && loss.PossibleFrom <= Offset(w.offsetOf[record])
		switch {
		case !reported && witnesses != 0 && witnesses == w.rolledBack:
			s.met[excludedElection]++
			w.unreported = w.unreported.with(record)
		case !reported && loss.Kind != NoLoss && w.rolledBack&w.members != 0:
			s.met[excludedOffset]++
		case !reported:
			s.violated("record %d is lost silently: %+v", record, loss)
		case ofMembers.has(record) && w.rolledBack == 0:
			s.violated("record %d is dropped although a member has answered with it", record)
		case ofAbsent.has(record) && s.when == soon:
			s.violated("record %d is dropped without a wait for the replica that has it", record)
		default:
			s.met[metReport]++
		}
	}
}

// checkTruncation checks that a follower keeps acknowledged records, even if its high watermark does not show them. keeps I7
func (s *search) checkTruncation(w *world, r int8, tail set) {
	if tail&w.acknowledged == 0 {
		return
	}
	s.met[metSetAside]++
	if _, kept := w.lastISR().MayHaveDropped(Epoch(w.epochOf[tail.first()])); !kept {
		s.violated("replica %d destroys acknowledged records", r)
	}
	if tail&w.unreported == 0 {
		return
	}
	switch l := s.describe(w, r); { // keeps I8
	case w.lastISR().Unconfirmed.Elected.Before(metadata.LogEnd{Epoch: l.LastEpoch(), Offset: l.End}):
		s.met[metBeyondElected]++
	default:
		s.violated("replica %d would empty its log without keeping the records that an election missed", r)
	}
}

func (s *search) checkWithdrawal(w *world, last int8) {
	lacks := w.acknowledged &^ w.dropped &^ w.disks[last].records
	switch {
	case lacks != 0 && w.disks[last].end() < w.lostFrom:
		s.violated("a loss is withdrawn on the word of a disk that lacks an earlier record")
	case !w.lossIsReal:
		s.met[metWithdrawal]++
	case w.rolledBack.has(last):
		s.met[excludedWithdrawal]++
	default:
		s.violated("a real loss is withdrawn")
	}
}

// bounds returns the searches of this run. The largest has ten million states.
func bounds() []bound {
	all := []bound{
		{fsync: true, minISR: 2, writes: 1, outages: 2, faults: 1, shrinks: 1},
		{fsync: true, minISR: 1, writes: 1, outages: 2, faults: 1},
		{fsync: false, minISR: 2, writes: 1, outages: 2, faults: 1},
	}
	switch os.Getenv("QUIRE_TEST_LONG") {
	case "1":
		for _, b := range all {
			b.writes, b.shrinks = 2, 0
			all = append(all, b)
		}
	case "ci":
		all = append(all, bound{fsync: true, minISR: 2, writes: 2, outages: 2, faults: 1})
	default:
		return all[:1]
	}
	return all
}

func TestEveryHistory(t *testing.T) {
	golden.LeaveToCI(t)
	for _, b := range bounds() {
		s := search{bound: b}
		states, failure := s.run()
		t.Logf("%+v: %d states", b, states)
		if failure != "" {
			t.Errorf("%+v:\n%s", b, failure)
			continue
		}
		for _, what := range slices.Sorted(maps.Keys(s.met)) {
			t.Logf("%9d times: %s", s.met[what], what)
		}
		onlyWithFsync := min(s.met[metMajority], s.met[metWithdrawal], s.met[metBeyondElected])
		if s.met[metReport] == 0 || s.met[metSetAside] == 0 || (b.fsync && onlyWithFsync == 0) {
			t.Errorf("%+v does not reach every check", b)
		}
	}
}

func TestTheSearchFindsAReplicaThatHidesItsDoubt(t *testing.T) {
	s := search{bound: bound{fsync: true, minISR: 2, writes: 1, outages: 2, faults: 1}, hidesDoubt: true}
	if _, failure := s.run(); !strings.Contains(failure, "last write damaged") || !strings.Contains(failure, "lost silently") {
		t.Errorf("the search finds %q", failure)
	}
}

func TestTheSearchFindsALogThatIsBelievedWrongly(t *testing.T) {
	for want, s := range map[string]search{"lost silently": {unusedVouches: true}, "withdrawn on the word": {shorterWithdraws: true}} {
		s.bound = bounds()[0]
		if _, failure := s.run(); !strings.Contains(failure, want) {
			t.Errorf("the search finds %q, want %q", failure, want)
		}
	}
}
