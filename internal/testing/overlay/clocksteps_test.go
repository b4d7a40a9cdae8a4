package overlay

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

var (
	clockFirst = flag.String("clock-first", "0", "the first of -clock-seeds")
	clockSeeds = flag.String("clock-seeds", "", "how many seeds to simulate with steps of wall clocks; 0 is each test's own number")
)

// steppedNow replaces time.Now. On the simulated clock, the monotonic reading is the simulated time, and the wall
// reading differs from it by what the simulation sets for the node of the calling goroutine.
const steppedNow = `
//go:linkname wallOffset
var wallOffset func() Duration

func Now() Time {
	if !runtimeIsBubbled() || wallOffset == nil {
		return systemNow()
	}
	simulated := systemNow()
	t := simulated.Add(wallOffset())
	return Time{hasMonotonic | uint64(t.sec()-minWall)<<nsecShift | uint64(t.nsec()), simulated.UnixNano(), Local}
}
`

// steppedClocks returns the overlay of package time with which the simulation can step each node's wall clock.
func steppedClocks(t *testing.T) (original string, replacement []byte) {
	root, err := exec.Command("go", "env", "GOROOT").Output()
	must.Succeed(t, err)
	original = filepath.Join(strings.TrimSpace(string(root)), "src", "time", "time.go")
	source, err := os.ReadFile(original)
	must.Succeed(t, err)
	replacement = bytes.Replace(source, []byte("\nfunc Now() Time {"), []byte("\nfunc systemNow() Time {"), 1)
	return original, append(replacement, steppedNow...)
}

// goTestWith runs go test with some files replaced.
func goTestWith(t *testing.T, files map[string][]byte, args ...string) ([]byte, error) {
	paths := map[string]string{}
	for original, content := range files {
		paths[original] = filepath.Join(t.TempDir(), "replaced.go")
		must.Succeed(t, os.WriteFile(paths[original], content, 0o600))
	}
	overlay, err := json.Marshal(map[string]any{"Replace": paths})
	must.Succeed(t, err)
	overlayFile := filepath.Join(t.TempDir(), "overlay.json")
	must.Succeed(t, os.WriteFile(overlayFile, overlay, 0o600))
	args = append([]string{"test", "-vet=off", "-tags", "invariants,synctests", "-overlay", overlayFile}, args...)
	cmd := exec.Command("go", args...)
	cmd.Dir = golden.Root(t)
	return cmd.CombinedOutput()
}

func TestClockSteps(t *testing.T) {
	if *clockSeeds == "" {
		t.Skip("run by make test-clocks, because it compiles everything again")
	}
	original, replacement := steppedClocks(t)
	out, err := goTestWith(t, map[string][]byte{original: replacement}, "./internal/testing/simulation",
		"-count=1", "-timeout", "0", "-run", "Seeds|DamageHistories|LastingFaults",
		"-first", *clockFirst, "-seeds", *clockSeeds, "-clock-steps")
	if err != nil {
		t.Fatalf("%v:\n%s", err, out)
	}
}
