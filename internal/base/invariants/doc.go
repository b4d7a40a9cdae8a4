// Package invariants switches on the checks of other packages' numbered invariants. They are compiled in
// with the build tag "invariants", which `make test` sets, and cost nothing without it:
//
//	if invariants.Enabled {
//		invariants.Check(hw <= end, "replica I2: high watermark %d is beyond the log end %d", hw, end)
//	}
package invariants

import "fmt"

// Prefix begins the message of every violation, so that a test's output can be searched for it.
const Prefix = "SAFETY: "

// Check panics unless holds is true. The format should begin with the package and the number of the invariant.
func Check(holds bool, format string, args ...any) {
	if !holds {
		Fail(format, args...)
	}
}

// Fail panics with a violation. A hot path tests the condition itself, because the arguments of Check allocate.
func Fail(format string, args ...any) { panic(Prefix + fmt.Sprintf(format, args...)) }
