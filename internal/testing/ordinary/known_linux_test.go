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
	// in is the pattern of the situations in which it may show.
	in string
	// findings are the beginnings of their names.
	findings []string
}

// verdictFindings are a verdict, and what follows from it.
var verdictFindings = []string{
	"guard: unfit", "guard: handover", "guard: controller-yield", "guard: self-demotion", "guard: disconnect-clients", "guard: repeated-refusal",
}

var knownFailures = []knownFailure{
	{
		issue: 90, cause: "a fetch that takes long counts as stopped",
		example: "full-cards", in: "full-cards|large-records|throttled-reassignment replicas=2|replicas=3",
		findings: verdictFindings,
	},
	{
		issue: 90, cause: "a slow fsync gets a verdict although nobody waits for it",
		example: "fsync=false slow-disk", in: "fsync=false slow-disk",
		findings: verdictFindings,
	},
	{
		issue: 90, cause: "a node keeps its connection to the wrong peer",
		example: "nodes=6 new-addresses", in: "new-addresses",
		findings: append([]string{"unfinished: " + allInSync, "unfinished: " + clientsAreServed}, verdictFindings...),
	},
	{
		issue: 91, cause: "the budget refuses or cuts a record that the settings permit",
		example: "seed=2 memory-256m large-records", in: "memory-256m large-records",
		findings: []string{"guard: memory-refusal", "guard: slow-client", "unfinished: large-records"},
	},
	{
		issue: 91, cause: "the cleaner calls a batch corrupt that expands beyond its share of memory",
		example: "memory-256m compressed-records", in: "memory-256m compressed-records",
		findings: []string{"guard: uncleanable", "unfinished: compressed records are compacted"},
	},
	{
		issue: 92, cause: "a kill counts as a power cut",
		example: "fsync=false kill-all", in: "fsync=false kill-all",
		findings: []string{"guard: unclean-election"},
	},
}

func findKnown(s situation, f finding) *knownFailure {
	for _, k := range knownFailures {
		if s.matches(k.in) && slices.ContainsFunc(k.findings, func(name string) bool { return strings.HasPrefix(f.name(), name) }) {
			return &k
		}
	}
	return nil
}
