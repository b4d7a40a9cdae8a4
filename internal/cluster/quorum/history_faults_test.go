package quorum

import (
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
)

// TestPastFaults replays the histories that have found faults.
func TestPastFaults(t *testing.T) {
	for name, past := range map[string]struct {
		settings
		steps string
	}{
		"a voter starts after its upgrade to kraft.version 1 was truncated": {
			settings{voters: 3, elected: true},
			"depose 1 1177346521, reconnect 1 13954741, receive 1 3033351771, change voter 4 273247603, depose 5 317694389, " +
				"run 1 1869210106, reconnect 3 3016400754, depose 3 2057425611, restart 2 1913032973",
		},
		"a voter whose removed log named the voters does not elect a stale candidate": {
			settings{voters: 3, formatted: true, elected: true},
			"cut power soon 3 1063569561, change voter 5 3849111502, run 1 812417380, wipe 1 284179210, isolate 2 538826577, " +
				"start all 5 2709261996, run 1 1176748734",
		},
		"a voter that was removed while it began a later epoch follows the leader": {
			settings{voters: 3, formatted: true},
			"run 5 84259873, write 5 1160406000, exchange 1 1476765124, wait 1 2722095783, " +
				"exchange 1 3136025962, wait 5 1480878797, exchange 5 2671165277, run 2 4165922976, depose 2 907338555",
		},
		"no voter is added after the upgrade to kraft.version 1 was truncated": {
			settings{voters: 5, elected: true},
			"depose 6 3835226919, change voter 2 3121695627, reconnect 5 3029396200, exchange 1 2975246697, " +
				"depose 4 2519986584, run 7 3824984847, snapshot leader 7 1425455794",
		},
	} {
		t.Run(name, func(t *testing.T) {
			var trace strings.Builder
			if violation := (history{past.settings, parseSteps(t, past.steps)}).run(t, &trace); violation != "" {
				t.Errorf("%s\n%s", &trace, violation)
			}
		})
	}
}

func parseSteps(t *testing.T, text string) (steps []step) {
	for one := range strings.SplitSeq(text, ", ") {
		words := strings.Fields(one)
		name, numbers := strings.Join(words[:len(words)-2], " "), words[len(words)-2:]
		kind := slices.IndexFunc(stepKinds, func(k *stepKind) bool { return k.name == name })
		if kind < 0 {
			t.Fatalf("no step is named %q", name)
		}
		node, err := strconv.Atoi(numbers[0])
		must.Succeed(t, err)
		arg, err := strconv.ParseUint(numbers[1], 10, 32)
		must.Succeed(t, err)
		steps = append(steps, step{stepKinds[kind], node - 1, uint32(arg)})
	}
	return steps
}
