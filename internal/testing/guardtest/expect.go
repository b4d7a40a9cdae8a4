package guardtest

import (
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/guard"
)

// A registry has the names of some tests for each guard. A name also covers the T of a synctest bubble.
type registry struct {
	mu    sync.Mutex
	tests map[guard.Guard][]string
}

var expectedBy, firedIn registry

func (r *registry) add(g guard.Guard, test string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.tests == nil {
		r.tests = map[guard.Guard][]string{}
	}
	if !slices.Contains(r.tests[g], test) {
		r.tests[g] = append(r.tests[g], test)
	}
}

func (r *registry) has(g guard.Guard, match func(test string) bool) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.tests[g], match)
}

// Expect lets guards fire in a test. A helper that injects a fault calls it with all that the fault can cause.
func Expect(t testing.TB, guards ...guard.Guard) {
	if t.Context().Err() != nil { // keeps I3
		return
	}
	for _, g := range guards {
		expectedBy.add(g, t.Name())
	}
}

// Require is Expect for the test of a guard: it also fails unless each guard fires in that test, or in one of its subtests.
func Require(t testing.TB, guards ...guard.Guard) {
	Expect(t, guards...)
	t.Cleanup(func() {
		for _, g := range guards {
			fired := firedIn.has(g, func(name string) bool { return within(name, t.Name()) })
			if !fired && !t.Skipped() && !t.Failed() {
				t.Errorf("the guard %s did not fire in %s", g, t.Name())
			}
		}
	})
}

// expected keeps I2.
func expected(t testing.TB, g guard.Guard) bool {
	return expectedBy.has(g, func(name string) bool { return within(name, t.Name()) || within(t.Name(), name) })
}

// within reports whether a test is another one, or one of its subtests.
func within(test, other string) bool { return strings.HasPrefix(test+"/", other+"/") }
