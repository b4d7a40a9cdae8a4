package bench

import (
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/testing/rig"
)

var (
	volumeRate    = flag.Float64("volume-rate", 20, "the MB a second of each volume of the benchmarks named Volume")
	volumeLatency = flag.Duration("volume-latency", time.Millisecond, "the time that each write to such a volume takes")
	volumeMerges  = flag.Bool("volume-merges", true, "such a volume counts consecutive writes as one, up to 256 KiB")
	volumeTime    = flag.Duration("volume-time", 15*time.Second, "the length of a round of those benchmarks, at the volume's full rate")
)

// gp3WriteBytes is the ratio of the two limits of Amazon's gp3.
const gp3WriteBytes = 125e6 / 3000

// A volumeCase is a cluster in which each node has a cloud volume of its own.
type volumeCase struct {
	fileSystem        string
	limits            rig.VolumeLimits
	nodes, partitions int
}

// BenchmarkVolumeRate writes random records as fast as Java's producers can, at their default settings.
func BenchmarkVolumeRate(b *testing.B) {
	java := newJavaClients(b)
	eachVolumeCase(b, func(b *testing.B, vc volumeCase) {
		eachKeying(b, func(b *testing.B, keyed bool) {
			for _, producers := range []int{1, 8} {
				b.Run(fmt.Sprint("producers=", producers), func(b *testing.B) {
					java.skipWithoutJars(b)
					vc.compare(b, func(c *cluster, volumes []*rig.Volume) []figure {
						return java.fillVolumes(c, volumes, keyed, producers)
					})
				})
			}
		})
	})
}

// BenchmarkVolumeLatency writes and reads at -latency-rate, or at a third of the volume's rate if that is less.
func BenchmarkVolumeLatency(b *testing.B) {
	java := newJavaClients(b)
	eachVolumeCase(b, func(b *testing.B, vc volumeCase) {
		java.skipWithoutJars(b)
		vc.compare(b, func(c *cluster, _ []*rig.Volume) []figure {
			perSecond := min(*latencyRate, int(vc.limits.BytesPerSecond/3/valueBytes))
			java.do(c, "open", c.nodes[0].addr, "t")
			defer java.do(c, "close")
			java.pace(c, perSecond, 3*time.Second)
			if c.isKafka {
				java.pace(c, perSecond, time.Duration(*warmUps)**volumeTime) // compiles its code
			}
			p50, p99 := java.pace(c, perSecond, *volumeTime)
			return []figure{{"p50 ms", p50}, {"p99 ms", p99}}
		})
	})
}

func eachVolumeCase(b *testing.B, run func(*testing.B, volumeCase)) {
	if os.Getuid() != 0 {
		b.Skip("mounting a volume needs root")
	}
	for _, fileSystem := range []string{"xfs", "ext4"} {
		for _, limit := range []string{"bytes", "gp3"} {
			limits := rig.VolumeLimits{
				BytesPerSecond: *volumeRate * 1e6, Merges: *volumeMerges, Burst: 100 * time.Millisecond, Latency: *volumeLatency,
			}
			if limit == "gp3" {
				limits.WritesPerSecond = limits.BytesPerSecond / gp3WriteBytes
			}
			for _, nodes := range []int{1, 3} {
				for _, partitions := range []int{6, 100, 1000, manyPartitions} {
					name := fmt.Sprintf("%s/limit=%s/nodes=%d/partitions=%d", fileSystem, limit, nodes, partitions)
					b.Run(name, func(b *testing.B) { run(b, volumeCase{fileSystem, limits, nodes, partitions}) })
				}
			}
		}
	}
}

// compare measures Quire, and the brokers of QUIRE_PREVIOUS and KAFKA_BIN if those are set. Each round reverses their order.
func (vc volumeCase) compare(b *testing.B, measure func(*cluster, []*rig.Volume) []figure) {
	brokers := []string{"quire"}
	if os.Getenv("QUIRE_PREVIOUS") != "" {
		brokers = append(brokers, "previous")
	}
	if os.Getenv("KAFKA_BIN") != "" {
		brokers = append(brokers, "kafka")
	}
	order := slices.Clone(brokers)
	reportRounds(b, func() (figures []figure) {
		results := map[string][]figure{}
		for _, broker := range order {
			results[broker] = vc.run(b, broker, measure)
		}
		slices.Reverse(order)
		for _, broker := range brokers {
			for _, f := range results[broker] {
				figures = append(figures, figure{broker + " " + f.unit, f.value})
			}
		}
		return figures
	})
}

// run measures new nodes, which have the topic t with their broker's defaults, and know nothing of their volumes yet.
func (vc volumeCase) run(b *testing.B, broker string, measure func(*cluster, []*rig.Volume) []figure) []figure {
	c := newCluster(b, broker, vc.nodes)
	var volumes []*rig.Volume
	for id := range c.nodes {
		v := rig.MountVolume(b, filepath.Join(c.dir, fmt.Sprint(id)), vc.fileSystem)
		defer v.Unmount()
		volumes = append(volumes, v)
		v.Limit(rig.VolumeLimits{Latency: vc.limits.Latency})
	}
	defer c.end()
	c.start([]int{0, 1, 2}[:vc.nodes]...)
	c.createWritten("t", vc.partitions, c.defaults)
	for _, v := range volumes {
		c.must(v.Sync())
		v.Limit(vc.limits)
	}
	return measure(c, volumes)
}

// end kills all nodes before one of them can miss another.
func (c *cluster) end() {
	running := slices.DeleteFunc(slices.Clone(c.processes[:]), func(p *rig.Process) bool { return p == nil })
	for _, p := range running {
		p.Signal(syscall.SIGSTOP)
	}
	for _, p := range running {
		p.Kill()
	}
}

// fillVolumes ends when the page cache is written out. Its figures are those of the first node's volume, for the bytes of its segments.
func (j *javaClients) fillVolumes(c *cluster, volumes []*rig.Volume, keyed bool, producers int) []figure {
	flood := func(records int) {
		if c.isKafka {
			defer keepWriting(c, volumes)()
		}
		j.do(c, "flood", c.nodes[0].addr, "t", records, keyed, producers)
		c.must(syncAll(volumes))
	}
	records := int(*volumeRate * 1e6 * volumeTime.Seconds() / valueBytes)
	if c.isKafka {
		flood(records) // compiles its code
	}
	flood(producers) // starts the clients' JVM
	stored := -c.segmentBytes("t")
	bytesBefore, writesBefore := volumes[0].Written()
	var o outcome
	idle := c.idleCores(func() { o = c.measure(func() { flood(records) }) })
	stored = (stored + c.segmentBytes("t")) / float64(len(c.nodes))
	bytes, writes := volumes[0].Written()
	return append(o.perByte(int(stored)), figure{"bytes/byte", float64(bytes-bytesBefore) / stored},
		figure{"writes/s", float64(writes-writesBefore) / o.seconds}, figure{"idle cores", idle})
}

// keepWriting writes out the page cache all the time, as the kernel does once a long run has filled it. A short round would otherwise
// leave the volumes idle until its last record.
func keepWriting(c *cluster, volumes []*rig.Volume) (stop func()) {
	var stopped atomic.Bool
	var writers errgroup.Group
	for _, v := range volumes {
		writers.Go(func() error {
			for ; !stopped.Load(); time.Sleep(100 * time.Millisecond) {
				if err := v.Sync(); err != nil {
					return err
				}
			}
			return nil
		})
	}
	return func() {
		stopped.Store(true)
		c.must(writers.Wait())
	}
}

func syncAll(volumes []*rig.Volume) error {
	var syncs errgroup.Group
	for _, v := range volumes {
		syncs.Go(v.Sync)
	}
	return syncs.Wait()
}
