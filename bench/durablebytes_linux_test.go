package bench

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// BenchmarkDurableBytes writes 10 MB/s with keys to three nodes, and counts what their device gets for each byte in their segments.
func BenchmarkDurableBytes(b *testing.B) {
	const perSecond = 10_000
	eachFlush(b, func(b *testing.B, configs []string) {
		c := startCluster(b, "quire", 3)
		c.createWritten("t", durablePartitions, configs)
		cl := c.warmProducer("t")
		reportRounds(b, func() []figure {
			written, stored := c.deviceBytes(), c.segmentBytes("t")
			var latencies []time.Duration
			o := c.measure(func() { latencies = c.paced(cl, "t", true, perSecond, *steadyTime) })
			ratio := (c.deviceBytes() - written) / (c.segmentBytes("t") - stored)
			return append([]figure{{"device bytes/byte", ratio}, {"cores", o.cpu / o.seconds}}, steadyFigures(latencies)[:2]...)
		})
	})
}

// deviceBytes writes out all dirty pages, and returns the bytes that the nodes' block device has got since the boot.
func (c *cluster) deviceBytes() float64 {
	const sectorsWritten, sectorBytes = 6, 512
	unix.Sync()
	var info unix.Stat_t
	c.must(unix.Stat(c.dir, &info))
	text, err := os.ReadFile(fmt.Sprintf("/sys/dev/block/%d:%d/stat", unix.Major(info.Dev), unix.Minor(info.Dev)))
	c.must(err)
	sectors, err := strconv.ParseFloat(strings.Fields(string(text))[sectorsWritten], 64)
	c.must(err)
	return sectors * sectorBytes
}

func (c *cluster) segmentBytes(topic string) (bytes float64) {
	names, err := filepath.Glob(filepath.Join(c.dir, "*", topic+"-*", "*.log"))
	c.must(err)
	for _, name := range names {
		info, err := os.Stat(name)
		c.must(err)
		bytes += float64(info.Size())
	}
	return bytes
}
