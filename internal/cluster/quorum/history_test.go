package quorum

import (
	"crypto/rand"
	"flag"
	"fmt"
	mathrand "math/rand/v2"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// The histories run this package and package metalog, with all their goroutines, on in-memory disks and a fake clock.
// A step gives one input and waits until every goroutine is blocked, so a seed replays exactly. See README.md.

var noShrink = flag.Bool("noshrink", false, "print a failing history whole")

// A history is a cluster's settings and what happens to it. A step that is not possible at its turn does nothing,
// so any part of a history is a history too.
type history struct {
	settings
	steps []step
}

type settings struct {
	// voters is the number of the first voters. The next node is a controller that observes, and the last is a broker.
	voters int
	// formatted means that a snapshot names the first voters (kraft.version 1). Otherwise the configuration does.
	formatted bool
	// elected means that the steps begin after the first election.
	elected bool
}

type step struct {
	kind *stepKind
	node int // from 0
	arg  uint32
}

// String has the form that parseSteps reads.
func (s step) String() string { return fmt.Sprintf("%s %d %d", s.kind.name, s.node+1, s.arg) }

func generate(seed uint64) history {
	r := mathrand.New(mathrand.NewPCG(seed, 1))
	h := history{settings: settings{
		voters:    []int{1, 2, 3, 3, 3, 3, 4, 5}[r.IntN(8)],
		formatted: r.IntN(2) == 0,
		elected:   r.IntN(8) > 0,
	}}
	// Each history leaves out some kinds of steps and favours others, which reaches states that an even mix rarely does.
	var kinds []*stepKind
	for _, kind := range stepKinds {
		weight := kind.weight * []int{0, 1, 1, 3}[r.IntN(4)]
		if kind.weight >= commonWeight {
			weight = max(weight, kind.weight)
		}
		kinds = append(kinds, slices.Repeat([]*stepKind{kind}, weight)...)
	}
	for range 30 + r.IntN(90) {
		h.steps = append(h.steps, step{kinds[r.IntN(len(kinds))], r.IntN(h.voters + 2), r.Uint32()})
	}
	return h
}

// run returns the violation that h leads to, or "". trace, if not nil, gets the events of each step and the state after it.
func (h history) run(t *testing.T, trace *strings.Builder) (violation string) {
	return h.runThen(t, trace, func(*cluster) {})
}

// runThen is run for a caller that looks at the healed cluster.
func (h history) runThen(t *testing.T, trace *strings.Builder, inspect func(*cluster)) (violation string) {
	synctest.Test(t, func(*testing.T) {
		c := newCluster(h.settings, trace)
		original := rand.Reader
		rand.Reader = &c.timeouts
		defer func() {
			if p := recover(); p != nil {
				violation = describePanic(p)
			}
			c.close()
			rand.Reader = original
		}()
		c.create()
		for _, s := range h.steps {
			c.take(s)
		}
		c.heal()
		inspect(c)
	})
	return violation
}

func describePanic(p any) string {
	if text, ok := p.(string); ok && (strings.HasPrefix(text, invariants.Prefix) || strings.HasPrefix(text, "LIVENESS: ")) {
		return text
	}
	return fmt.Sprintf("SAFETY: panic: %v\n%s", p, debug.Stack())
}

// shrink removes steps for as long as the history still fails.
func (h history) shrink(t *testing.T) history {
	for before := 0; before != len(h.steps); {
		before = len(h.steps)
		for _, size := range []int{16, 4, 1} {
			for end := len(h.steps); end >= size; end -= size {
				shorter := history{h.settings, slices.Concat(h.steps[:end-size], h.steps[end:])}
				if shorter.run(t, nil) != "" {
					h = shorter
				}
			}
		}
	}
	return h
}

// eachSeed calls f until the test has failed.
func eachSeed(t *testing.T, plan seeds.Plan, f func(seed uint64)) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // goroutines take turns, which is faster on one thread
	defer debug.SetGCPercent(debug.SetGCPercent(800))
	for _, seed := range plan.List() {
		if t.Failed() {
			return
		}
		f(seed)
	}
}

func TestHistories(t *testing.T) {
	tally := seeds.NewTally(t, seeds.Bounds{
		"several elections":        seeds.AtLeast(0.5),
		"several committed writes": seeds.AtLeast(0.5),
		"a change of the voters":   seeds.AtLeast(0.1),
		"a snapshot":               seeds.AtLeast(0.35),
		"a wiped disk":             seeds.AtLeast(0.09),
	})
	count := func(c *cluster) {
		tally.Add(map[string]bool{
			"several elections":        len(c.model.leaders) > 1,
			"several committed writes": len(c.model.written) > 1,
			"a change of the voters":   len(c.model.last().voters) != c.voters,
			"a snapshot":               slices.ContainsFunc(c.hosts, func(h *host) bool { return h.disk.visible.SnapshotEnd > 0 }),
			"a wiped disk":             slices.ContainsFunc(c.hosts, func(h *host) bool { return h.wiped != nil }),
		})
	}
	eachSeed(t, seeds.Plan{Default: 100, CI: 400, Long: 800}, func(seed uint64) {
		h := generate(seed)
		if h.runThen(t, nil, count) == "" {
			return
		}
		if !*noShrink {
			h = h.shrink(t)
		}
		var trace strings.Builder
		violation := h.run(t, &trace)
		t.Errorf("seed %d, %+v:\n%s\n%s", seed, h.settings, &trace, violation)
	})
}

func TestHistoriesRepeat(t *testing.T) {
	eachSeed(t, seeds.Plan{Default: 10, CI: 20, Long: 50}, func(seed uint64) {
		var first, second strings.Builder
		generate(seed).run(t, &first)
		generate(seed).run(t, &second)
		if first.String() != second.String() {
			t.Errorf("seed %d ran as\n%s\nand then as\n%s", seed, &first, &second)
		}
	})
}
