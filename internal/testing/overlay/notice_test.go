package overlay

import (
	"bytes"
	"cmp"
	"flag"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
)

var (
	runMutations  = flag.Bool("mutations", false, "check that the random tests fail when a rule is removed")
	mutationSeeds = flag.String("mutation-seeds", "", "give up on a rule after this many seeds, instead of each test's own limit")
)

// TestMutations shows that the random tests can fail. It runs them with one rule at a time removed from the production code:
// first with the seeds of CI, and then with the full count for the rules that those have missed.
// Without -mutations it only checks that the rules are still where it looks for them.
func TestMutations(t *testing.T) {
	binaries := mutantBinaries{files: mutatedFiles(t), dir: t.TempDir()}
	if !*runMutations || t.Failed() {
		return
	}
	var tried int
	var missed []mutant
	for _, s := range suites {
		for _, m := range s.mutations {
			t.Run(s.prefix+m.rule, func(t *testing.T) {
				tried++
				mutant := mutant{suite: s, rule: m.rule, binary: binaries.of(t, s)}
				if !mutant.noticed(t) {
					t.Log("missed by the seeds of CI")
					missed = append(missed, mutant)
				}
			})
		}
	}
	t.Logf("the seeds of CI have missed %d of %d mutations", len(missed), tried)
	for _, m := range missed {
		t.Run(m.prefix+m.rule+", full count", func(t *testing.T) {
			t.Parallel()
			if count := cmp.Or(*mutationSeeds, m.seeds); !m.noticed(t, "-seeds", count) {
				t.Errorf("none of %s seeds reports a violation", count)
			}
		})
	}
}

// mutantBinaries builds each test binary when it is first needed.
type mutantBinaries struct {
	files map[string][]byte
	dir   string
}

func (b mutantBinaries) of(t *testing.T, s suite) string {
	files, path := maps.Clone(b.files), filepath.Join(b.dir, filepath.Base(s.dir))
	if strings.Contains(s.arguments, "-clock-steps") {
		maps.Copy(files, steppedClocks(t))
		path += "-clocks"
	}
	if _, err := os.Stat(path); err == nil {
		return path
	}
	if out, err := goTestWith(t, files, "-c", "-o", path, "./internal/"+s.dir); err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
	return path
}

// A mutant is a random test that runs without one rule.
type mutant struct {
	suite
	rule, binary string
}

var (
	violationLine = regexp.MustCompile(`((SAFETY|LIVENESS|REPORT):|the guard \S+ fired in) .{0,100}`)
	seedLine      = regexp.MustCompile(`(?:=== RUN   Test(?:Seeds|\w*Histories)/(?:seed=)?|history_test.go:\d+: seed )(\d+)`)
)

// noticed runs seeds up to the first failure, and reports whether that is a violation. The same seed must pass with the rule.
func (m mutant) noticed(t *testing.T, args ...string) bool {
	out, err := m.runWithout(t, m.rule, args...)
	if err == nil {
		return false
	}
	violation, begun := violationLine.Find(out), seedLine.FindAllSubmatch(out, -1)
	if violation == nil || begun == nil {
		t.Logf("the run ended with %v, but without a violation:\n%s", err, whyItEnded(out))
		return false
	}
	seed := string(begun[len(begun)-1][1])
	if out, err := m.runWithout(t, "", "-first", seed, "-seeds", "1"); err != nil {
		t.Fatalf("seed %s also fails with the rule: %v\n%s", seed, err, whyItEnded(out))
	}
	t.Logf("noticed by seed %s: %s", seed, violation)
	return true
}

func (m mutant) runWithout(t *testing.T, rule string, args ...string) ([]byte, error) {
	args = append(strings.Fields(m.arguments+" -test.failfast -test.v -test.timeout 2h"), args...)
	cmd := exec.CommandContext(t.Context(), m.binary, args...)
	cmd.Dir = golden.Root(t, "internal", m.dir)
	cmd.Env = append(cmd.Environ(), "QUIRE_TEST_LONG=ci", ruleVariable+"="+rule)
	return cmd.CombinedOutput()
}

var failureLine = regexp.MustCompile(`(?m)^\s*(panic:|fatal error:|--- FAIL|# )`)

// whyItEnded returns a test run's output from its last seed before the first failure, or its end if nothing failed.
func whyItEnded(out []byte) []byte {
	const shown = 4000
	start := max(0, len(out)-shown)
	if failure := failureLine.FindIndex(out); failure != nil {
		start = max(0, bytes.LastIndex(out[:failure[0]], []byte("=== RUN")), failure[0]-shown/2)
	}
	return out[start:min(len(out), start+shown)]
}
