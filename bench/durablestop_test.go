package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// BenchmarkDurableStop is from SIGTERM to the exit of a node whose 10,000 partitions were all written since its start.
func BenchmarkDurableStop(b *testing.B) {
	const topics, partitions = 10, 1000
	eachFlush(b, func(b *testing.B, configs []string) {
		c := startCluster(b, "quire", 1)
		for n := range topics {
			c.create(fmt.Sprint("t", n), partitions, 0, configs...)
		}
		reportRounds(b, func() []figure {
			if c.processes[0] == nil {
				c.start(0)
			}
			for n := range topics {
				c.writeEach(fmt.Sprint("t", n), partitions)
			}
			process, cpuBefore, began := c.processes[0], c.cpu(), time.Now()
			c.stop()
			cpu := process.CPUTime()
			return []figure{{"stop s", time.Since(began).Seconds()}, {"CPU s", cpu.Seconds() - cpuBefore}}
		})
	})
}

// BenchmarkDurableCrashStart writes nearly as much as a journal can hold, kills the node, and times its start. The node frees
// journal files meanwhile, so the size of those that it left is a figure too.
func BenchmarkDurableCrashStart(b *testing.B) {
	const written = 224 << 20
	eachFlush(b, func(b *testing.B, configs []string) {
		c := startCluster(b, "quire", 1)
		reportRounds(b, func() []figure {
			topic, remove := c.scratchTopic(durablePartitions, configs...)
			defer remove()
			cl := c.producer()
			c.produceWhile(cl, topic, true, func(bytes int) bool { return bytes < written })
			c.kill(0)
			cl.Close()
			journal := figure{"journal MiB", c.journalMiB()}
			return append(c.timeStart(topic), journal)
		})
	})
}

// journalMiB is the size of the journal files that a start of node 0 would read.
func (c *cluster) journalMiB() float64 {
	names, err := filepath.Glob(filepath.Join(c.dir, "0", ".quire-journal-v*"))
	c.must(err)
	var bytes int64
	for _, name := range names {
		info, err := os.Stat(name)
		c.must(err)
		bytes += info.Size()
	}
	return float64(bytes) / (1 << 20)
}
