package ordinary

import (
	"slices"
	"strings"
)

// A knownFailure is a fault that has an open issue. The commit that mends it removes its row.
type knownFailure struct {
	issue int
	cause string
	// example is a situation that shows it.
	example string
	// in says where it may show: a situation must have one word of each string.
	in []string
	// findings are the beginnings of their names.
	findings []string
}

var knownFailures = []knownFailure{}

func (k knownFailure) appliesTo(s situation) bool {
	return !slices.ContainsFunc(k.in, func(words string) bool { return !s.has(strings.Fields(words)...) })
}

func findKnown(s situation, f finding) *knownFailure {
	for _, k := range knownFailures {
		if k.appliesTo(s) && slices.ContainsFunc(k.findings, func(name string) bool { return strings.HasPrefix(f.name(), name) }) {
			return &k
		}
	}
	return nil
}
