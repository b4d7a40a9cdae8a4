package bench

import (
	"fmt"
	"testing"
)

// BenchmarkDurableCost compares three nodes with fsync to the same nodes without it, and to the disk alone. Each round measures all
// three, because a machine's speed can drift by more than they differ.
func BenchmarkDurableCost(b *testing.B) {
	b.Run("rate", costAtFullRate)
	for _, partitions := range []int{durablePartitions, manyPartitions} {
		b.Run(fmt.Sprint("steady/partitions=", partitions), func(b *testing.B) {
			eachKeying(b, func(b *testing.B, keyed bool) { costAtSteadyRate(b, partitions, keyed) })
		})
	}
}

func costAtFullRate(b *testing.B) {
	java := newJavaClients(b)
	java.skipWithoutJars(b)
	c := startCluster(b, "quire", diskNodes)
	round := func(configs []string) []figure {
		awaitQuietDisk(b)
		return java.produceRound(c, true, configs)
	}
	produce := inTurns(func() []figure { return round(nil) }, func() []figure { return round(c.defaults) })
	for range (*warmUps + 1) / 2 {
		produce()
	}
	reportRounds(b, func() []figure {
		off, on := produce()
		limits := diskLimits(b)
		return append([]figure{
			{"MB/s", valueOf(on, "MB/s")},
			{"MB/s without fsync", valueOf(off, "MB/s")},
			{"rate over the disk's", valueOf(on, "MB/s") / valueOf(limits, "MB/s of the disk")},
			{"CPU s/GiB", valueOf(on, "CPU s/GiB")},
			{"CPU s/GiB without fsync", valueOf(off, "CPU s/GiB")},
			{"CPU ratio", valueOf(on, "CPU s/GiB") / valueOf(off, "CPU s/GiB")},
		}, limits...)
	})
}

// diskLimits measures the bytes of a keyed round with fsync, without brokers: in sequence, and in the files to which brokers write them.
func diskLimits(b *testing.B) []figure {
	return []figure{
		{"MB/s of the disk", valueOf(sequentialRound(b), "MB/s")},
		{"MB/s of the writes alone", valueOf(fullRateDiskRound(b, brokersPlan(durablePartitions)), "MB/s")},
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
