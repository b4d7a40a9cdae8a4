package node

import (
	"runtime"
	"slices"
	"strings"
)

// statefulPackages hold locks and run state machines on the goroutines of request handlers.
var statefulPackages = []string{"cluster", "coordinator", "erase", "hold", "replica", "share", "storage", "tiered"}

// panicLeftNoState reports whether the panic that is being recovered has passed through none of the statefulPackages. Only then may the
// node go on. Otherwise a lock may stay held for ever, and leadership moves only if the process ends.
func panicLeftNoState() bool {
	callers := make([]uintptr, 256)
	n := runtime.Callers(0, callers)
	frames := runtime.CallersFrames(callers[:n])
	for more := true; more; {
		var frame runtime.Frame
		if frame, more = frames.Next(); isStateful(frame.Function) {
			return false
		}
	}
	return n < len(callers)
}

// isStateful takes the full name of a function.
func isStateful(function string) bool {
	rest, own := strings.CutPrefix(function, "github.com/quire-log/quire/internal/")
	end := strings.IndexAny(rest, "./")
	return own && end >= 0 && slices.Contains(statefulPackages, rest[:end])
}
