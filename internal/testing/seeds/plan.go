package seeds

import (
	"flag"
	"os"
	"slices"
	"testing"
)

var (
	first = flag.Uint64("first", 0, "the first seed of each random test")
	count = flag.Uint64("seeds", 0, "how many seeds each random test runs, instead of its own number")
)

// A Plan says how many seeds a test runs. With -short it runs one.
type Plan struct {
	Default uint64 // make test
	CI      uint64 // make test SUITE=seeds, which sets QUIRE_TEST_LONG=ci
	Long    uint64 // make test-long, which sets QUIRE_TEST_LONG=1
	// Failed are the seeds that have ever failed. They run in addition to those of CI and Long.
	Failed []uint64
}

// List returns the seeds to run.
func (p Plan) List() []uint64 {
	switch size := os.Getenv("QUIRE_TEST_LONG"); {
	case *count > 0:
		return list(*count, nil)
	case size == "1":
		return list(p.Long, p.Failed)
	case size == "ci":
		return list(p.CI, p.Failed)
	case testing.Short():
		return list(1, nil)
	default:
		return list(p.Default, nil)
	}
}

func list(fresh uint64, failed []uint64) []uint64 {
	all := slices.Clone(failed)
	for i := range fresh {
		all = append(all, *first+i)
	}
	slices.Sort(all)
	return slices.Compact(all)
}
