package bench

import (
	"fmt"
	"os"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/testing/must"
)

const (
	diskNodes = 3
	// javaBatchBytes are 15 records. Unlike batch.size, that is no multiple of a page, which costs the kernel more.
	javaBatchBytes = 15_640
)

// fullRateWriters makes the writes of a keyed round of BenchmarkJavaClients.
func fullRateWriters(b *testing.B) {
	eachFlush(b, func(b *testing.B, configs []string) {
		plan := brokersPlan(durablePartitions)
		plan.durable = len(configs) > 0
		reportRounds(b, func() []figure { return fullRateDiskRound(b, plan) })
	})
}

// fullRateDiskRound ends when all segments are on the disk. No node waits for another, and each group has the size at which a broker's
// writers wait. Unlike a broker, a node does not append during its journal's fsync, and starts all due flushes at once.
func fullRateDiskRound(b *testing.B, plan diskPlan) []figure {
	return runDiskNodes(b, plan, javaRoundCache, func(_ int, n *diskNode) (err error) {
		for n.written < javaRoundBytes && err == nil {
			err = n.writeGroup(groupBytesMax, plan.batchBytes)
		}
		if err != nil {
			return err
		}
		return n.syncVolume()
	}).perByte(javaRoundBytes)
}

// diskLimits measures the bytes of a keyed round with fsync, without brokers: in sequence, and in the files to which brokers write them.
func diskLimits(b *testing.B) []figure {
	return []figure{
		{"MB/s of the disk", valueOf(sequentialRound(b), "MB/s")},
		{"MB/s of the writes alone", valueOf(fullRateDiskRound(b, brokersPlan(durablePartitions)), "MB/s")},
	}
}

// steadyDiskRound makes the writes of BenchmarkDurableSteady. A record waits for one fsync on each node, and for no fetch.
func steadyDiskRound(b *testing.B, plan diskPlan) []figure {
	var each [diskNodes][]time.Duration
	runDiskNodes(b, plan, 0, func(i int, n *diskNode) (err error) {
		each[i], err = n.writeSteadily()
		return err
	})
	latencies := each[0]
	for n := range latencies {
		latencies[n] = max(each[0][n], each[1][n], each[2][n])
	}
	return steadyFigures(latencies)
}

// compareCheckpoints measures ways to flush the segments. Each round tries all of them.
func compareCheckpoints(b *testing.B) {
	ways := []struct {
		name   string
		change func(*diskPlan)
	}{
		{"fixed cycle", func(*diskPlan) {}},
		{"32 together", func(p *diskPlan) { p.together = 32 }},
		{"syncfs", func(p *diskPlan) { p.together, p.syncsVolume = p.logs, true }},
		{"whole pages", func(p *diskPlan) { p.batchBytes = 16 << 10 }},
		{"long cycle", func(p *diskPlan) { p.cycleBytes *= 4 }},
	}
	for _, logs := range []int{durablePartitions, manyPartitions} {
		compare := func(b *testing.B, unit string, round func(*testing.B, diskPlan) []figure) {
			reportRounds(b, func() (figures []figure) {
				for _, way := range ways {
					plan := brokersPlan(logs)
					way.change(&plan)
					figures = append(figures, figure{way.name + " " + unit, valueOf(round(b, plan), unit)})
				}
				return figures
			})
		}
		b.Run(fmt.Sprintf("logs=%d/rate", logs), func(b *testing.B) { compare(b, "MB/s", fullRateDiskRound) })
		b.Run(fmt.Sprintf("logs=%d/steady", logs), func(b *testing.B) { compare(b, "p95 ms", steadyDiskRound) })
	}
}

// sequentialRound writes the bytes of fullRateWriters in the way that suits a disk. Each node fsyncs its journal in groups of the largest
// size, and beside that writes a single segment, which it fsyncs once.
func sequentialRound(b *testing.B) []figure {
	return runDiskNodes(b, brokersPlan(1), javaRoundCache, func(_ int, n *diskNode) error {
		var writers errgroup.Group
		writers.Go(func() error { return writeThenSync(n.segments[0], n.block, javaRoundBytes) })
		writers.Go(func() (err error) {
			for n.written < javaRoundBytes && err == nil {
				n.written += groupBytesMax
				err = n.commit(groupBytesMax)
			}
			return err
		})
		return writers.Wait()
	}).perByte(javaRoundBytes)
}

// writeThenSync repeats a block, and has the kernel start to write each at once.
func writeThenSync(f *os.File, block []byte, bytes int) error {
	for pos := 0; pos < bytes; pos += len(block) {
		if _, err := f.Write(block); err != nil {
			return err
		}
		if err := unix.SyncFileRange(int(f.Fd()), int64(pos), int64(len(block)), unix.SYNC_FILE_RANGE_WRITE); err != nil {
			return err
		}
	}
	return f.Sync()
}

// runDiskNodes measures work on all nodes at once, after it has warmed some bytes of the page cache.
func runDiskNodes(b *testing.B, plan diskPlan, warmBytes int, work func(int, *diskNode) error) outcome {
	var nodes [diskNodes]*diskNode
	for i := range nodes {
		nodes[i] = newDiskNode(b, plan)
		defer func() { must.Succeed(b, nodes[i].remove()) }()
	}
	unix.Sync()
	awaitQuietDisk(b)
	self := &cluster{b: b, nodes: []node{{pid: os.Getpid()}}}
	self.warmPageCache(warmBytes)
	return self.measure(func() {
		var writers errgroup.Group
		for i, n := range nodes {
			writers.Go(func() error { return work(i, n) })
		}
		must.Succeed(b, writers.Wait())
	})
}
