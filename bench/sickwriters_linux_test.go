package bench

import (
	"bufio"
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
)

// writeInterval is the time between two records of a partition, and so the gap without a fault.
const writeInterval = 200 * time.Millisecond

// writerNames are the clients. Each writes to the topic of its name, with the timeouts of docs/how-to/cluster.md.
var writerNames = []string{"Java", "librdkafka", "franz-go"}

func (c *sickCluster) startWriters(partitions int) {
	brokers := []string{c.nodes[0].addr, c.nodes[1].addr, c.nodes[2].addr}
	c.writers = map[string]*writeHistory{}
	for _, name := range writerNames {
		c.writers[name] = &writeHistory{acknowledged: make([][]time.Time, partitions)}
	}
	intervalMs := fmt.Sprint(writeInterval.Milliseconds())
	for name, process := range map[string]*exec.Cmd{
		"Java":       exec.Command("java", "-Xmx128M", "-cp", javaClassPath(), "testdata/SteadyWriter.java"),
		"librdkafka": exec.Command("python3", "testdata/steady_writer.py"),
	} {
		process.Args = append(process.Args, strings.Join(brokers, ","), name, fmt.Sprint(partitions), intervalMs)
		c.startWriterProcess(name, process)
	}
	c.startFranzWriter("franz-go", brokers, partitions)
}

// startWriterProcess starts a client that prints "acknowledged PARTITION" or "failed ERROR" for each record.
func (c *sickCluster) startWriterProcess(name string, process *exec.Cmd) {
	process.Stderr = c.createLog(name)
	output, err := process.StdoutPipe()
	c.must(err)
	c.must(process.Start())
	var reader sync.WaitGroup
	reader.Go(func() {
		lines := bufio.NewScanner(output)
		for lines.Scan() {
			var partition int32
			if _, err := fmt.Sscanf(lines.Text(), "acknowledged %d", &partition); err == nil {
				c.writers[name].acknowledge(partition)
			} else if reason, ok := strings.CutPrefix(lines.Text(), "failed "); ok {
				c.writers[name].fail(reason)
			}
		}
		if c.b.Context().Err() == nil {
			c.b.Errorf("the output of %s ended early (error: %v); -sick-logs keeps its log", name, lines.Err())
		}
	})
	c.b.Cleanup(func() {
		c.must(process.Process.Kill())
		reader.Wait()
		c.awaitExit(process)
	})
}

func (c *sickCluster) startFranzWriter(name string, brokers []string, partitions int) {
	client, err := kgo.NewClient(
		kgo.SeedBrokers(brokers...),
		kgo.RecordPartitioner(kgo.ManualPartitioner()),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.WithLogger(kgo.BasicLogger(c.createLog(name), kgo.LogLevelInfo, func() string { return time.Now().Format(time.StampMilli) })),
		kgo.ProduceRequestTimeout(4*time.Second),
		kgo.RequestTimeoutOverhead(time.Second),
		kgo.DialTimeout(2*time.Second),
		kgo.MetadataMinAge(250*time.Millisecond),
	)
	c.must(err)
	c.b.Cleanup(client.Close)
	report := func(record *kgo.Record, err error) {
		if err != nil {
			c.writers[name].fail(err.Error())
			return
		}
		c.writers[name].acknowledge(record.Partition)
	}
	ctx := c.b.Context()
	go func() {
		for sleepWithin(ctx, writeInterval) {
			for partition := range int32(partitions) {
				client.Produce(ctx, &kgo.Record{Topic: name, Partition: partition, Value: make([]byte, 1024)}, report)
			}
		}
	}()
}

// awaitWrites returns when each client has a new acknowledgement for each partition.
func (c *sickCluster) awaitWrites() {
	now := time.Now()
	for _, history := range c.writers {
		c.await(func(context.Context) bool {
			if c.b.Failed() {
				c.b.FailNow()
			}
			return history.wroteAllSince(now)
		})
	}
}

// A writeHistory has the outcomes of one client's writes.
type writeHistory struct {
	mu           sync.Mutex
	acknowledged [][]time.Time // by partition
	failures     []string
}

func (h *writeHistory) acknowledge(partition int32) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.acknowledged[partition] = append(h.acknowledged[partition], time.Now())
}

func (h *writeHistory) fail(reason string) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.failures = append(h.failures, reason)
}

func (h *writeHistory) failed() []string {
	h.mu.Lock()
	defer h.mu.Unlock()
	return slices.Clone(h.failures)
}

func (h *writeHistory) wroteAllSince(since time.Time) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, times := range h.acknowledged {
		if !slices.ContainsFunc(times, since.Before) {
			return false
		}
	}
	return true
}

// describe gives the longest gap of any partition during a fault. Each partition must have a write from before the fault.
func (h *writeHistory) describe(began, ended time.Time) string {
	h.mu.Lock()
	defer h.mu.Unlock()
	var longest, unfinished time.Duration
	for _, times := range h.acknowledged {
		previous := times[0]
		for _, at := range times[1:] {
			if at.After(began) {
				longest = max(longest, at.Sub(previous))
			}
			previous = at
		}
		unfinished = max(unfinished, ended.Sub(previous))
	}
	text := fmt.Sprintf("%.1f s", longest.Seconds())
	if unfinished > longest {
		text = fmt.Sprintf("Over %.1f s, to the end", unfinished.Seconds())
	}
	if len(h.failures) > 0 {
		text += fmt.Sprintf(" (%d failed)", len(h.failures))
	}
	return text
}

func TestLongestGapIsThatOfTheWorstPartition(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	steady := []time.Time{at(0), at(9), at(11), at(13), at(15)}
	for want, other := range map[string][]time.Time{
		"2.0 s":                  steady,
		"5.0 s":                  {at(9), at(14)},
		"Over 6.0 s, to the end": {at(9)},
	} {
		history := writeHistory{acknowledged: [][]time.Time{steady, other}}
		if got := history.describe(at(10), at(15)); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
