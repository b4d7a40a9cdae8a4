package ordinary

import (
	"fmt"
	"slices"
	"strings"
)

// A knownFailure is a fault that has an open issue. The commit that mends it removes its row.
type knownFailure struct {
	issue int
	cause string
	// example is a situation that shows it.
	example string
	// in is the pattern of the situations in which it may show.
	in string
	// findings are the beginnings of their names.
	findings []string
	// effects are like findings, but pass only in a run that has one of those.
	effects []string
}

var knownFailures []knownFailure

func nameBeginsWith(prefixes []string) func(finding) bool {
	return func(f finding) bool {
		return slices.ContainsFunc(prefixes, func(prefix string) bool { return strings.HasPrefix(f.name(), prefix) })
	}
}

// mark marks the findings of one run that are this failure.
func (k knownFailure) mark(s situation, findings []finding) {
	shows := func(f finding) bool { return f.exceeds(0) && nameBeginsWith(k.findings)(f) }
	if !s.matches(k.in) || !slices.ContainsFunc(findings, shows) {
		return
	}
	belongs := nameBeginsWith(slices.Concat(k.findings, k.effects))
	for i, f := range findings {
		if belongs(f) {
			findings[i].known = fmt.Sprintf("issue %d: %s", k.issue, k.cause)
		}
	}
}
