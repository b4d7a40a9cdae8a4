package guardtest

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/guard"
)

var (
	expectedMu sync.Mutex
	// expectedBy has the names of the tests that expect a guard. A name also covers the T of a synctest bubble.
	expectedBy = map[guard.Guard][]string{}
)

// Expect lets guards fire in a test. It does not require that they do: Fired tells that.
// A helper that injects a fault calls it with all that the fault can cause.
func Expect(t testing.TB, guards ...guard.Guard) {
	expectedMu.Lock()
	defer expectedMu.Unlock()
	for _, g := range guards {
		if !slices.Contains(expectedBy[g], t.Name()) {
			expectedBy[g] = append(expectedBy[g], t.Name())
		}
	}
}

// expected keeps I2.
func expected(t testing.TB, g guard.Guard) bool {
	expectedMu.Lock()
	defer expectedMu.Unlock()
	return slices.ContainsFunc(expectedBy[g], func(name string) bool { return within(name, t.Name()) || within(t.Name(), name) })
}

// within reports whether a test is another one, or one of its subtests.
func within(test, other string) bool { return strings.HasPrefix(test+"/", other+"/") }
