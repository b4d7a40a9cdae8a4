package replica_test

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// The histories step the production code of the controller, the replica manager, the Fetch handler and the logs, on
// in-memory disks and a fake clock. Only one thing runs at a time, so a seed replays exactly. See docs/contributors/testing.md.

var (
	keepGoing = flag.Bool("keepgoing", false, "go on after a failing history")
	noShrink  = flag.Bool("noshrink", false, "print a failing history whole")
	inDetail  = flag.Bool("detail", false, "print the states within the steps of a failing history too")
)

// A history is a cluster's settings and what happens to it. A step that is not possible at its turn does nothing,
// so any part of a history is a history too.
type history struct {
	settings
	steps []step
}

type settings struct {
	brokers, replicas, minISR int
	elr, flushes              bool
	smallSegments             bool
	compacted                 bool
	cleans                    bool // the cleaner runs, and nobody writes transactions
	oldMetadata               bool // metadata.version is below metadata.DirectoriesLevel
	noticesCrashes            bool // the controller misses the pings of a broker as soon as it ends
	changesRules              bool // it moves between Quire's rules and Kafka's
	rollsBack                 bool // a disk can return to an earlier state
	payloadBytesMax           int  // of the zeros and false batches in a value
	fetchBytes                int32
	journalFileBytes          int64 // 0 is the default
	comparison                comparisonMode
	// reckless allows more faults than replication can survive. Records may then be lost, but not one that a replica still has,
	// and replicas must converge.
	reckless bool
}

type step struct {
	kind   *stepKind
	broker int // from 0
	arg    uint32
}

// String has the form that parseSteps reads.
func (s step) String() string { return fmt.Sprintf("%s %d %d", s.kind.name, s.broker+1, s.arg) }

func generate(seed uint64) history {
	r := rand.New(rand.NewPCG(seed, 1))
	h := history{settings: settings{
		brokers: 3, replicas: 3, minISR: 2, elr: r.IntN(5) > 0, flushes: r.IntN(2) == 0, smallSegments: r.IntN(3) == 0,
		fetchBytes: []int32{100, 1 << 20, 1 << 20}[r.IntN(3)], reckless: r.IntN(5) < 2, compacted: seed%3 == 0,
	}}
	if n := r.IntN(16); n < 2 {
		h.comparison = []comparisonMode{noneCompare, someCompare}[n]
	}
	switch r.IntN(8) {
	case 0:
		h.brokers = 4
	case 1:
		h.replicas, h.minISR = 2, 1+r.IntN(2)
	case 2:
		h.minISR = 1
	}
	if r.IntN(2) == 0 {
		h.journalFileBytes = smallJournalFile
	}
	if seed%7 == 0 { // so that replicas can move
		h.brokers = 4
	}
	h.noticesCrashes = r.IntN(3) > 0
	if h.cleans = h.compacted && r.IntN(2) == 0; h.cleans {
		h.smallSegments = true
	}
	if !h.compacted && h.comparison == allCompare {
		h.oldMetadata, h.rollsBack = !h.elr && r.IntN(2) == 0, r.IntN(2) == 0
	}
	h.changesRules = h.comparison == someCompare || seed%17 == 0
	if seed%4 == 1 && !h.smallSegments {
		h.payloadBytesMax = 1500
	}
	// Each history leaves out some kinds of steps and favours others, which reaches states that an even mix rarely does.
	var kinds []*stepKind
	for _, kind := range stepKinds {
		weight := kind.weight * []int{0, 1, 1, 3}[r.IntN(4)]
		if kind.name == "clean" && h.cleans { // few histories can, so each of them should
			weight = 2 * kind.weight
		}
		if kind.name == "change rules" && h.changesRules {
			weight = 12
		}
		if kind.weight >= commonWeight {
			weight = max(weight, kind.weight)
		}
		kinds = append(kinds, slices.Repeat([]*stepKind{kind}, weight)...)
	}
	for range 20 + r.IntN(70) {
		h.steps = append(h.steps, step{kinds[r.IntN(len(kinds))], r.IntN(h.brokers), r.Uint32()})
	}
	return h
}

// run returns the violation that h leads to, or "". trace, if not nil, gets the state after each step.
func (h history) run(pool *actorPool, trace *strings.Builder) (violation string) {
	return h.runOn(&cluster{settings: h.settings, pool: pool}, trace)
}

// runOn is run for a caller that looks at the model afterwards.
func (h history) runOn(c *cluster, trace *strings.Builder) (violation string) {
	defer c.close()
	defer func() {
		if p := recover(); p != nil {
			violation = describePanic(p)
		}
	}()
	if *inDetail {
		c.detail = trace
	}
	c.create()
	for _, s := range h.steps {
		if trace != nil {
			fmt.Fprintf(trace, "%-30s", s)
		}
		s.kind.run(c, c.hosts[s.broker], s.arg)
		c.afterStep()
		if trace != nil {
			fmt.Fprintf(trace, "  %v\n", c)
		}
	}
	c.heal(trace)
	return ""
}

func describePanic(p any) string {
	if text, ok := p.(string); ok && (strings.HasPrefix(text, "SAFETY: ") || strings.HasPrefix(text, "LIVENESS: ")) {
		return text
	}
	return fmt.Sprintf("SAFETY: panic: %v\n%s", p, debug.Stack())
}

// shrink removes steps for as long as the history still fails.
func (h history) shrink(pool *actorPool) history {
	for before := 0; before != len(h.steps); {
		before = len(h.steps)
		for _, size := range []int{16, 4, 2, 1} {
			for at := len(h.steps) - size; at >= 0; at-- {
				shorter := history{h.settings, slices.Concat(h.steps[:at], h.steps[min(at+size, len(h.steps)):])}
				if shorter.run(pool, nil) != "" {
					h = shorter
				}
			}
		}
	}
	return h
}

// eachSeed calls f in a synctest bubble, until it returns false.
func eachSeed(t *testing.T, list []uint64, f func(t *testing.T, seed uint64, pool *actorPool) bool) {
	defer debug.SetGCPercent(debug.SetGCPercent(400))
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // a second thread would only make each hand-over between goroutines slower
	synctest.Test(t, func(t *testing.T) {
		pool := newActorPool()
		defer pool.close()
		for _, seed := range list {
			if !f(t, seed, pool) {
				return
			}
		}
	})
}

var historyBounds = seeds.Bounds{
	metQuiresRules:     seeds.AtLeast(0.72),
	metKafkasRules:     seeds.AtLeast(0.15),
	metLimitsLost:      seeds.AtLeast(0.03),
	metLimitsGained:    seeds.AtLeast(0.02),
	metComparison:      seeds.AtLeast(0.2),
	metUnclean:         seeds.AtLeast(0.05),
	metComparisonAfter: seeds.AtLeast(0.04),
	metMajority:        seeds.AtLeast(0.005),
	metOneMember:       seeds.AtLeast(0.02),
	metWithdrawal:      seeds.AtLeast(0.004),
	metCleaning:        seeds.AtLeast(0.005),
	metLimitedCleaning: seeds.AtLeast(0.018),
	metPurge:           seeds.AtLeast(0.014),
	metWholeCopy:       seeds.AtLeast(0.007),
	metFlippedEpoch:    seeds.AtLeast(0.0025),
	metDoubt:           seeds.AtLeast(0.005),
	metSetAside:        seeds.AtLeast(0.005),
	metRollback:        seeds.AtLeast(0.007),

	exceptDeposedLeader:       seeds.AtMost(0.001),
	exceptRolledBack:          seeds.AtMost(0.003),
	exceptRolledBackLoss:      seeds.AtMost(0.001),
	exceptRepeatedLoss:        seeds.AtMost(0.001),
	exceptEndInGap:            seeds.AtMost(0.001),
	exceptUnproven:            seeds.AtMost(0.0005),
	exceptMovedAway:           seeds.AtMost(0.05),
	exceptReturnedTransaction: seeds.AtMost(0.001),
}

func TestHistories(t *testing.T) {
	failed := []uint64{
		1962, 4200, 4290, 5507, 9054, 10948, 10968, 14296, 21222, 22726, 22844, 28678, 34275, 49265, 56449,
		89160, 99724, 100720, 106998, 111095, 118946, 120438,
	}
	plan := seeds.Plan{Default: 150, CI: 4000, Long: 10_000, Failed: failed}
	tally := seeds.NewTally(t, historyBounds)
	eachSeed(t, plan.List(), func(t *testing.T, seed uint64, pool *actorPool) bool {
		h := generate(seed)
		c := &cluster{settings: h.settings, pool: pool}
		if h.runOn(c, nil) == "" {
			tally.Add(c.tally)
			return true
		}
		if !*noShrink {
			h = h.shrink(pool)
		}
		var trace strings.Builder
		violation := h.run(pool, &trace)
		t.Errorf("seed %d, %+v:\n%s\n%s", seed, h.settings, &trace, violation)
		return *keepGoing
	})
}

func TestHistoriesRepeat(t *testing.T) {
	eachSeed(t, seeds.Plan{Default: 10, CI: 200, Long: 1000}.List(), func(t *testing.T, seed uint64, pool *actorPool) bool {
		var first, second strings.Builder
		generate(seed).run(pool, &first)
		generate(seed).run(pool, &second)
		if first.String() != second.String() {
			t.Errorf("seed %d ran as\n%s\nand then as\n%s", seed, &first, &second)
		}
		return !t.Failed()
	})
}
