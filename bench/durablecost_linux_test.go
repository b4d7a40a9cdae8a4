package bench

import (
	"fmt"
	"testing"
)

// BenchmarkDurableCost compares the latency of three nodes with fsync to that without it, and to the disk alone. Each round measures
// all three, because a machine's speed can drift by more than they differ.
func BenchmarkDurableCost(b *testing.B) {
	for _, partitions := range []int{durablePartitions, manyPartitions} {
		b.Run(fmt.Sprint("steady/partitions=", partitions), func(b *testing.B) {
			eachKeying(b, func(b *testing.B, keyed bool) { costAtSteadyRate(b, partitions, keyed) })
		})
	}
}

func costAtSteadyRate(b *testing.B, partitions int, keyed bool) {
	plan := brokersPlan(partitions)
	plan.keyed = keyed
	c := startCluster(b, "quire", diskNodes)
	produce := inTurns(c.steadyRounds("without-fsync", partitions, keyed, nil), c.steadyRounds("with-fsync", partitions, keyed, c.defaults))
	reportRounds(b, func() []figure {
		off, on := produce()
		return []figure{
			{"p95 ms", valueOf(on, "p95 ms")},
			{"p95 ms without fsync", valueOf(off, "p95 ms")},
			{"p95 ms added", valueOf(on, "p95 ms") - valueOf(off, "p95 ms")},
			{"p95 ms of the disk", valueOf(steadyDiskRound(b, plan), "p95 ms")},
			{"p99 ms", valueOf(on, "p99 ms")},
			{"idle cores", valueOf(on, "idle cores")},
			{"idle cores without fsync", valueOf(off, "idle cores")},
		}
	})
}

// inTurns returns a function that runs a round without fsync and one with it. Each call reverses the order.
func inTurns(without, with func() []figure) func() (off, on []figure) {
	offFirst := false
	return func() (off, on []figure) {
		if offFirst = !offFirst; offFirst {
			return without(), with()
		}
		on = with()
		return without(), on
	}
}
