package simulation

import (
	"flag"
	"fmt"
	"strconv"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/seeds"
)

var clockSteps = flag.Bool("clock-steps", false, "also step wall clocks; needs the build of make test SUITE=clocks")

// failedWithClockSteps replaces the failed seeds of a plan under -clock-steps, where a seed draws another history.
var failedWithClockSteps = []uint64{19}

// simulateSeeds simulates one history for each seed. A history counts for a bound if it has logged "SIMULATION: " and the bound's name.
func simulateSeeds(t *testing.T, plan seeds.Plan, bounds seeds.Bounds, history func(*cluster)) {
	if *clockSteps {
		plan.CI, plan.Failed = plan.CI/2, failedWithClockSteps
	}
	if golden.Brief() {
		plan.Default = 1
	}
	tally := seeds.NewTally(t, bounds)
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			log, happened := runInBubble(t, seed, history), map[string]bool{}
			for what := range bounds {
				happened[what] = strings.Contains(log, "msg="+strconv.Quote("SIMULATION: "+what))
			}
			tally.Add(happened)
		})
	}
}

// note logs a situation or an exception, for the bounds of simulateSeeds.
func (c *cluster) note(what string) { c.log.Info("SIMULATION: " + what) }
