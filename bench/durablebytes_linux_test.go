package bench

import (
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/testing/must"
)

// BenchmarkDurableBytes writes 10 MB/s with keys to three nodes, and counts what their device gets for each byte in their segments.
// librdkafka sends each partition's batch in a request of its own, and with idempotence has five in flight for each broker.
// So the journal's groups are smaller with it.
func BenchmarkDurableBytes(b *testing.B) {
	const perSecond = 10_000
	b.Run("franz-go", func(b *testing.B) {
		countDeviceBytes(b, func(c *cluster) []time.Duration {
			cl := c.warmProducer("t")
			defer cl.Close()
			return c.paced(cl, "t", true, perSecond, *steadyTime)
		})
	})
	b.Run("librdkafka", func(b *testing.B) {
		skipWithoutLibrdkafka(b)
		countDeviceBytes(b, func(c *cluster) []time.Duration { return c.pacedByLibrdkafka("t", perSecond) })
	})
}

// BenchmarkJournalBytes counts what the device gets for each byte that a journal alone stores, by the size of its groups.
func BenchmarkJournalBytes(b *testing.B) {
	const written = 16 << 20
	for _, records := range []int{4, 8, 16, 32, 64} {
		b.Run(fmt.Sprintf("group=%dKiB", records), func(b *testing.B) {
			disk := &cluster{b: b, dir: b.TempDir()}
			reportRounds(b, func() []figure {
				j := must.Get(journal.Open(journal.Options{FS: vfs.OS(), Dir: disk.dir, Log: slog.Default()}))
				defer func() { disk.must(j.Close()) }()
				owner := journal.Owner{Flush: func() error { return nil }, Changed: func() {}}
				stream := j.Stream(journal.TopicPartition{Topic: "t"}, journal.NewToken(), owner)
				batch, before := slices.Repeat(sampleValue(), records), disk.deviceBytes()
				for offset := range journal.Offset(written / len(batch)) {
					stream.Add(offset, offset+1, batch)
					if stream.Sync(); stream.Durable(0) <= offset {
						b.Fatalf("the journal did not take a group: %+v", j.Stats())
					}
				}
				return []figure{{"device bytes/byte", (disk.deviceBytes() - before) / written}}
			})
		})
	}
}

func countDeviceBytes(b *testing.B, load func(*cluster) (latencies []time.Duration)) {
	eachFlush(b, func(b *testing.B, configs []string) {
		c, admin := newCluster(b, "quire", 3), fmt.Sprint("127.0.0.1:", basePort+40)
		c.set("admin.listener=" + admin + "\n")
		c.start(0, 1, 2)
		c.createWritten("t", durablePartitions, configs)
		groupCount := fmt.Sprintf("quire_journal_fsync_seconds_count{dir=%q}", filepath.Join(c.dir, "0"))
		reportRounds(b, func() []figure {
			written, stored, groups := c.deviceBytes(), c.segmentBytes("t"), c.metric(admin, groupCount)
			var latencies []time.Duration
			o := c.measure(func() { latencies = load(c) })
			written, stored, groups = c.deviceBytes()-written, c.segmentBytes("t")-stored, c.metric(admin, groupCount)-groups
			figures := []figure{{"device bytes/byte", written / stored}, {"cores", o.cpu / o.seconds}}
			if len(configs) > 0 {
				groupBytes := stored / float64(len(c.nodes)) / groups
				figures = append(figures, figure{"KiB/group", groupBytes / 1024},
					figure{"bytes/byte of the writes alone", c.deviceBytesOfWrites(int(groupBytes))})
			}
			return append(figures, steadyFigures(latencies)[:2]...)
		})
	})
}

// deviceBytesOfWrites counts what the device gets for each byte that a diskNode stores in groups of one size. It writes no headers,
// indexes or zeros, so each fsync stores a new file size. The count includes what the brokers write meanwhile, without any load.
func (c *cluster) deviceBytesOfWrites(groupBytes int) float64 {
	n := newDiskNode(c.b, brokersPlan(durablePartitions))
	defer func() { c.must(n.remove()) }()
	before := c.deviceBytes()
	for n.written < n.cycleBytes {
		c.must(n.writeGroup(min(groupBytes, groupBytesMax), valueBytes))
	}
	c.must(n.checkpoint.Wait())
	return (c.deviceBytes() - before) / float64(n.written)
}

func skipWithoutLibrdkafka(b *testing.B) {
	if err := exec.Command("python3", "-c", "import confluent_kafka").Run(); err != nil {
		b.Skip("python3 cannot import confluent_kafka: ", err)
	}
}

// pacedByLibrdkafka is paced with keys, for a round of steadyTime.
func (c *cluster) pacedByLibrdkafka(topic string, perSecond int) (latencies []time.Duration) {
	records := perSecond * int(steadyTime.Seconds())
	python := exec.CommandContext(c.b.Context(), "python3", "testdata/paced.py", c.nodes[0].addr, topic,
		strconv.Itoa(perSecond), strconv.Itoa(records), strconv.Itoa(valueBytes))
	python.Stderr = os.Stderr
	out, err := python.Output()
	c.must(err)
	for word := range strings.FieldsSeq(string(out)) {
		ns, err := strconv.ParseInt(word, 10, 64)
		c.must(err)
		latencies = append(latencies, time.Duration(ns))
	}
	return latencies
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
