package replica_test

import (
	"slices"
	"strconv"
	"strings"
	"testing"
)

// parseSteps reads steps such as "replace disk 1 0": the kind, the broker and the argument.
func parseSteps(t *testing.T, script string) (steps []step) {
	for text := range strings.SplitSeq(script, ",") {
		words := strings.Fields(text)
		n := len(words) - 2
		kind := slices.IndexFunc(stepKinds, func(k *stepKind) bool { return k.name == strings.Join(words[:n], " ") })
		broker, brokerErr := strconv.Atoi(words[n])
		arg, argErr := strconv.ParseUint(words[n+1], 10, 32)
		if kind < 0 || brokerErr != nil || argErr != nil {
			t.Fatalf("malformed step %q", text)
		}
		steps = append(steps, step{stepKinds[kind], broker - 1, uint32(arg)})
	}
	return steps
}

func TestPastFaults(t *testing.T) {
	const lastReplicaStanding = "produce 1 0, catch up 2 0, stop 2 0, publish 1 0, "
	const threeBatches = "produce 1 0, produce 1 0, produce 1 0, catch up 2 0, catch up 3 0, catch up 2 0, "
	two := settings{brokers: 3, replicas: 2, minISR: 1, elr: true, fetchBytes: 1 << 20, reckless: true}
	three := settings{brokers: 3, replicas: 3, minISR: 2, elr: true, fetchBytes: 100, reckless: true}
	flushing := two
	flushing.flushes = true
	threeMinOne := two
	threeMinOne.replicas = 3
	threeFlushing := threeMinOne
	threeFlushing.flushes = true
	safeFlushing := flushing
	safeFlushing.reckless, safeFlushing.noticesCrashes = false, true
	compacted := threeMinOne
	compacted.compacted = true
	bothNeeded := two
	bothNeeded.minISR = 2
	withoutELR := two
	withoutELR.elr = false
	threeWithoutELR := three
	threeWithoutELR.elr = false
	journaled := threeWithoutELR
	journaled.flushes, journaled.reckless, journaled.fetchBytes, journaled.journalFileBytes = true, false, 1<<20, smallJournalFile
	fourFlushing := settings{brokers: 4, replicas: 3, minISR: 2, elr: true, flushes: true, fetchBytes: 1 << 20, reckless: true}
	durable := fourFlushing
	durable.brokers, durable.noticesCrashes, durable.journalFileBytes = 3, true, smallJournalFile
	cleaned := three
	cleaned.compacted, cleaned.cleans, cleaned.smallSegments, cleaned.noticesCrashes, cleaned.fetchBytes = true, true, true, true, 1<<20
	safeMinOne := threeMinOne
	safeMinOne.reckless = false
	for name, c := range map[string]struct {
		settings
		script string
	}{
		"the balancer takes over a reassignment that could complete at once": {bothNeeded, "depose 3 108899134, operate 2 1082982232, operate 2 2752838332, catch up 3 1759682643, depose 1 3795065078, " +
			"depose 2 3360522293, move off and back 2 3702736618, fence 2 1422304394, catch up 3 193307661, operate 2 4216790433"},
		"new disk after an I/O error":        {two, lastReplicaStanding + "toggle io errors 1 0, produce 1 0, report 1 0, replace disk 1 0, start 2 0"},
		"log removed after a stop":           {two, lastReplicaStanding + "stop 1 0, remove log 1 0, start 2 0"},
		"log removed after a kill":           {two, lastReplicaStanding + "remove log 1 1, register 1 0, kill 1 0, start 1 0, kill 1 0"},
		"log removed, without an ELR":        {withoutELR, lastReplicaStanding + "stop 1 0, remove log 1 0, start 2 0"},
		"log cut, and a restart":             {two, "produce 1 0, produce 1 0, catch up 2 0, stop 2 0, publish 1 0, cut log 1 0, start 1 0, start 2 0"},
		"emptied, and then alone in the ELR": {three, "produce 3 290, remove log 2 210, cut power 3 553, depose 2 472, register 2 0, start 3 0, publish 1 0"},
		"a crash undoes DeleteRecords over diverged records": {flushing, "produce 1 0, stop 1 0, publish 2 0, produce 2 0, delete records 2 1, produce 2 0, " +
			"catch up 1 0, kill 1 0, kill 2 0"},
		"a cut log keeps its old recovery point": {threeMinOne, "produce 2 311, produce 3 426, catch up 2 338, catch up 3 50, depose 2 867, " +
			"cut log 3 553, catch up 3 599, cut power soon 3 292, depose 1 140"},
		"a refused ISR change arrives again": {three, "fence 3 0, start 3 0, publish 1 0, fetch 3 0, isr hop 1 0, lose 1 0, fence 3 0, change isr 1 0, " +
			"lag 2 1, produce 1 0, catch up 2 0, start 3 0, deliver late 1 0"},
		"a failed truncation has cut the longer log": {threeFlushing, "produce 1 327611731, depose 2 2712655032, remove log 3 0, toggle io errors 1 0, " +
			"settle 3 0, depose 2 2967501493, kill 1 0"},
		"a report from before a move off and back": {compacted, "produce 1 0, settle 1 0, move off and back 2 0, publish 1 0, fetch 2 0, any hop 2 3, " +
			"move off and back 2 0, any hop 2 3, any hop 2 3"},
		"a fetch from before a loss arrives":                       {three, threeBatches + "outrun fetch 2 0"},
		"a fetch from before a loss arrives while the log refills": {three, threeBatches + "outrun fetch 2 2"},
		"a replica joins unseen, loses records, and returns":       {three, threeBatches + "join unseen 2 1"},
		"a replica joins unseen, loses records, and restarts":      {three, threeBatches + "join unseen 2 1, stop 3 0, stop 2 1, fence 2 0, stop 1 0, start 2 0, publish 1 0"},
		"a replica joins unseen, loses records, and is elected":    {three, threeBatches + "join unseen 2 0"},
		"the last in-sync replica has a part of what it lost": {withoutELR, "produce 2 1781530957, produce 1 1028855309, join unseen 1 846622907, " +
			"cut power 1 1063543962, depose 1 393484023"},
		"an in-sync replica loses a record above its high watermark, and restarts": {three, "lag 3 2188872063, produce 2 3682009456, join unseen 1 1637191515, " +
			"stop 1 2670325865, stop 3 4220612789"},
		"the last leader has committed a record that conflicts with a later epoch": {safeMinOne, "outrun isr change 2 3551072409, " +
			"depose 1 1633418221, produce 3 3084689942, depose 1 459528242, kill 3 2838103686"},
		"a power cut brings back what a failed log had lost": {threeWithoutELR, "produce 3 522306332, produce 1 4043554394, lag 1 979455398, " +
			"produce 3 905192220, catch up 3 3790758363, join unseen 1 143546462, fence 1 444795766, elect unclean 1 4063068277, " +
			"cut power soon 1 838650731, catch up 1 4283891340, produce 2 1587397636, join unseen 3 3681733785"},
		"a deposed leader is elected for records that it has not synced": {journaled, "toggle slow journal 3 1029424515, " +
			"toggle slow journal 1 756939105, collapse 2 2719428764, fetch 2 2988220636, toggle slow journal 3 347169210, " +
			"diverge 2 3801929300, collapse 3 3077363111"},
		"a follower truncates for a deposed leader what the present one has committed": {safeMinOne, "produce 3 652922005, " +
			"fetch 3 1663973221, depose 2 3389215152, describe logs 2 1150932818, depose 2 3809593504, fetch 1 886616566"},
		"a deposed leader's log has the length of the last leader's, and a later epoch": {fourFlushing, "diverge 4 2953605587, " +
			"catch up 3 1289586338, depose 4 3721308789, catch up 2 4266056987, produce 2 900040841, depose 2 1626448227, " +
			"fetch 3 4237321391, diverge 1 789574205"},
		"min.insync.replicas rises while the leader shrinks the ISR": {three, "produce 1 0, catch up 2 0, " +
			"change min isr 3 2, lag 2 0"},
		"a follower cannot store its log start offset": {safeFlushing, "produce 1 0, catch up 2 0, toggle io errors 2 0, " +
			"delete records 1 257, kill 1 0, cut power 2 0, start 2 0, start 1 0, describe logs 1 0, publish 1 0"},
		"the ISR grows and shrinks before the leader learns of a higher minimum": {safeMinOne, "fence 2 0, fence 3 0, start 2 0, " +
			"publish 1 0, fetch 2 0, change isr 1 0, produce 1 0, change min isr 1 1, lag 3 0"},
		"a second election follows before the winner has applied a deletion": {durable, "produce 3 3992903524, " +
			"miss deletion 3 1428461049, depose 1 2555211243, miss deletion 2 686304065, give up and crash 2 1521547297"},
		"the last leader is moved off and back while there is no leader": {cleaned, "outrun by restart 1 3200955603, " +
			"lose last leader 1 529815533, catch up 2 1417473011, cut all power 2 1495731203, move off and back 3 2507932057"},
		"logs diverge below the leader's start": {two, "produce 1 32, stop 1 0, publish 2 0, produce 2 64, delete records 2 2"},
	} {
		eachSeed(t, []uint64{0}, func(t *testing.T, _ uint64, pool *actorPool) bool {
			for _, c.comparison = range []comparisonMode{allCompare, noneCompare} {
				var trace strings.Builder
				if violation := (history{c.settings, parseSteps(t, c.script)}).run(pool, &trace); violation != "" {
					t.Errorf("%s, %+v:\n%s%s", name, c.settings, &trace, violation)
				}
			}
			return true
		})
	}
}

// The former end of a deposed leader lies beyond its successor's, so it cannot wait to reach that again. keeps I15
func TestAReplicaThatLostDivergedRecordsReturns(t *testing.T) {
	eachSeed(t, []uint64{0}, func(t *testing.T, _ uint64, pool *actorPool) bool {
		c := &cluster{settings: settings{brokers: 3, replicas: 3, minISR: 2, elr: true, fetchBytes: 1 << 20}, pool: pool}
		defer c.close()
		c.create()
		for _, s := range parseSteps(t, "produce 1 0, settle 1 0, produce 1 0") {
			s.kind.run(c, c.hosts[s.broker], s.arg)
		}
		c.risk(c.hosts[0], true)
		c.remount(c.hosts[0])
		for range 5 {
			c.settle()
		}
		if len(c.meta().ISR) != 3 {
			t.Errorf("the replica stays out of the ISR: %v", c)
		}
		return true
	})
}

func TestOnlyALostLogIsReportedAsMissing(t *testing.T) {
	eachSeed(t, []uint64{0}, func(t *testing.T, _ uint64, pool *actorPool) bool {
		c := &cluster{settings: settings{brokers: 3, replicas: 2, minISR: 1, elr: true, fetchBytes: 1 << 20, reckless: true}, pool: pool}
		defer c.close()
		c.create()
		c.stop(c.hosts[2], 0)
		c.reassignTo([]int32{1, 3})
		if c.start(c.hosts[2]); c.missingLogs != 0 {
			t.Error("a partition that was assigned to a stopped broker is reported as lost")
		}
		for _, s := range parseSteps(t, "remove log 1 0, start 1 0, publish 1 0") {
			s.kind.run(c, c.hosts[s.broker], s.arg)
		}
		if c.missingLogs != 1 {
			t.Errorf("a removed log is reported %d times", c.missingLogs)
		}
		return true
	})
}
