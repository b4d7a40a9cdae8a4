package bench

import (
	"errors"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// The benchmarks named Durable measure what flush.messages=1 costs. Each case has nodes of its own.

const (
	durablePartitions = 256
	manyPartitions    = 4000
	valueBytes        = 1024

	// A round at full rate spans many checkpoints of the journal.
	fullRateTime  = 6 * time.Second
	fullRateBytes = 4 << 30
)

// eachFlush runs a case without and with flush.messages=1. configs are the topic's.
func eachFlush(b *testing.B, run func(b *testing.B, configs []string)) {
	b.Run("flush=off", func(b *testing.B) { run(b, nil) })
	b.Run("flush=on", func(b *testing.B) { run(b, []string{"flush.messages=1"}) })
}

// eachKeying runs a case with keys, which spread each request over all partitions, and without, which fills one batch after another.
func eachKeying(b *testing.B, run func(b *testing.B, keyed bool)) {
	b.Run("keys=on", func(b *testing.B) { run(b, true) })
	b.Run("keys=off", func(b *testing.B) { run(b, false) })
}

func startCluster(b *testing.B, name string, size int) *cluster {
	c := newCluster(b, name, size)
	c.start([]int{0, 1, 2}[:size]...)
	return c
}

// producer returns an idempotent producer with acks=all and linger.ms=1.
func (c *cluster) producer(options ...kgo.Opt) *kgo.Client {
	defaults := []kgo.Opt{
		kgo.SeedBrokers(c.nodes[0].addr),
		kgo.ProducerBatchCompression(kgo.NoCompression()),
		kgo.ProducerLinger(time.Millisecond),
		kgo.MetadataMinAge(100 * time.Millisecond),
	}
	cl, err := kgo.NewClient(append(defaults, options...)...)
	c.must(err)
	c.b.Cleanup(cl.Close)
	return cl
}

// createWritten creates a topic, and writes to each partition, so that all replicas have their files.
func (c *cluster) createWritten(topic string, partitions int, configs []string) {
	c.create(topic, int32(partitions), 0, configs...)
	c.writeEach(topic, partitions)
}

// writeEach writes one record to each partition of a topic.
func (c *cluster) writeEach(topic string, partitions int) {
	cl := c.producer(kgo.RecordPartitioner(kgo.ManualPartitioner()))
	defer cl.Close()
	records := make([]*kgo.Record, partitions)
	for p := range records {
		records[p] = &kgo.Record{Topic: topic, Partition: int32(p), Value: sampleValue()}
	}
	c.must(cl.ProduceSync(c.b.Context(), records...).FirstErr())
}

var valueByte = flag.Uint("value-byte", 'x', "fills the values of the benchmarks named Durable and Java; runs of 0 cost more fsyncs")

var sampleValue = sync.OnceValue(func() []byte { return slices.Repeat([]byte{byte(*valueByte)}, valueBytes) })

// numbered returns a record whose key, if it has one, is n.
func numbered(topic string, n int, keyed bool) *kgo.Record {
	r := &kgo.Record{Topic: topic, Value: sampleValue()}
	if keyed {
		r.Key = strconv.AppendInt(nil, int64(n), 10)
	}
	return r
}

// produceWhile writes records as fast as the client can, and returns their bytes when all are acknowledged.
func (c *cluster) produceWhile(cl *kgo.Client, topic string, keyed bool, more func(bytes int) bool) int {
	acks, count := kgo.AbortingFirstErrPromise(cl), 0
	for ; more(count * valueBytes); count++ {
		cl.Produce(c.b.Context(), numbered(topic, count, keyed), acks.Promise())
	}
	c.must(acks.Err())
	return count * valueBytes
}

// warmProducer returns a producer that has its connections and its producer id.
func (c *cluster) warmProducer(topic string) *kgo.Client {
	cl := c.producer()
	c.produceWhile(cl, topic, true, func(bytes int) bool { return bytes < 2000*valueBytes })
	return cl
}

// paced writes records at a fixed rate, and returns the time from when each was due to its acknowledgement, in the order of writing.
func (c *cluster) paced(cl *kgo.Client, topic string, keyed bool, perSecond int, duration time.Duration) []time.Duration {
	latencies := make([]time.Duration, int(duration.Seconds())*perSecond)
	acks, began := kgo.AbortingFirstErrPromise(cl), time.Now()
	for n := range latencies {
		due := began.Add(time.Duration(n) * time.Second / time.Duration(perSecond))
		if time.Until(due) > 0 { // the timer's own delay does not count
			time.Sleep(time.Until(due))
			due = time.Now()
		}
		acknowledged := acks.Promise()
		cl.Produce(c.b.Context(), numbered(topic, n, keyed), func(r *kgo.Record, err error) {
			latencies[n] = time.Since(due)
			acknowledged(r, err)
		})
	}
	c.must(acks.Err())
	return latencies
}

// pacedRound writes 2,000 records a second for three seconds.
func (c *cluster) pacedRound(cl *kgo.Client, topic string) []figure {
	o := outcome{latencies: c.paced(cl, topic, true, 2000, 3*time.Second)}
	slices.Sort(o.latencies)
	return []figure{o.p50(), o.p99()}
}

// BenchmarkDurableLatency writes at a low, fixed rate to three nodes.
func BenchmarkDurableLatency(b *testing.B) {
	eachFlush(b, func(b *testing.B, configs []string) {
		c := startCluster(b, "quire", 3)
		c.createWritten("t", durablePartitions, configs)
		cl := c.warmProducer("t")
		reportRounds(b, func() []figure { return c.pacedRound(cl, "t") })
	})
}

var steadyTime = flag.Duration("steady-time", time.Minute, "the length of a round of DurableSteady and DurableDisk/steady")

// The default is about 20 MB/s, so that a round spans many cycles of the checkpoint.
var steadyRate = flag.Int("steady-rate", 20_000, "the records a second of those rounds, and of DurableCost/steady")

// BenchmarkDurableSteady writes 20 MB/s to three nodes. DurableDisk/steady is its floor. With keys, nearly every record is a batch of its
// own, and two cores are then fully used even without flush.
func BenchmarkDurableSteady(b *testing.B) {
	eachKeying(b, func(b *testing.B, keyed bool) {
		eachFlush(b, func(b *testing.B, configs []string) {
			c := startCluster(b, "quire", 3)
			reportRounds(b, c.steadyRounds("t", durablePartitions, keyed, configs))
		})
	})
}

// steadyRounds creates a topic, and returns a round on it. All rounds share the topic, because the disk stays busy long after
// thousands of logs were created or deleted. The first round covers the first flush of each log, and is only logged.
func (c *cluster) steadyRounds(topic string, partitions int, keyed bool, configs []string) func() []figure {
	c.createWritten(topic, partitions, configs)
	round := func() []figure {
		cl := c.warmProducer(topic)
		defer cl.Close()
		syscall.Sync()
		awaitQuietDisk(c.b)
		var latencies []time.Duration
		idle := c.idleCores(func() { latencies = c.paced(cl, topic, keyed, *steadyRate, *steadyTime) })
		return append(steadyFigures(latencies), figure{"idle cores", idle})
	}
	c.b.Logf("p95 ms of the first round on %s: %.1f", topic, valueOf(round(), "p95 ms"))
	return round
}

// awaitQuietDisk returns once no fsync has been slow for some seconds, or after a minute. When files are deleted, a virtual machine
// returns their cached pages to its host, in steps that each stall the disk. That is also why a steady round does not warm the page cache.
func awaitQuietDisk(b *testing.B) {
	const slow, quiet = 20 * time.Millisecond, 5 * time.Second
	f, err := os.Create(filepath.Join(b.TempDir(), "probe"))
	for began, slowAt := time.Now(), time.Now(); err == nil && time.Since(slowAt) < quiet && time.Since(began) < time.Minute; {
		at := time.Now()
		_, err = f.WriteAt(sampleValue(), 0)
		if err = errors.Join(err, f.Sync()); time.Since(at) > slow {
			slowAt = time.Now()
		}
		time.Sleep(5 * time.Millisecond)
	}
	if err := errors.Join(err, f.Close()); err != nil {
		b.Fatal(err)
	}
}

// steadyFigures describes latencies that are in the order of writing. A stall that follows the checkpoints shows as many slow seconds.
func steadyFigures(latencies []time.Duration) []figure {
	const slow = 50 * time.Millisecond
	slowSeconds := 0
	for second := range slices.Chunk(latencies, len(latencies)/int(steadyTime.Seconds())) {
		if slices.Max(second) > slow {
			slowSeconds++
		}
	}
	slices.Sort(latencies)
	o, p95 := outcome{latencies: latencies}, latencies[len(latencies)*95/100]
	return []figure{o.p50(), {"p95 ms", p95.Seconds() * 1000}, o.p99(), {"seconds above 50 ms", float64(slowSeconds)}}
}

// BenchmarkDurableFewPartitions writes to six partitions of one node as fast as franz-go can. DurableDisk/append is its floor.
func BenchmarkDurableFewPartitions(b *testing.B) {
	eachKeying(b, func(b *testing.B, keyed bool) {
		eachFlush(b, func(b *testing.B, configs []string) {
			c := startCluster(b, "quire", 1)
			reportRounds(b, func() []figure { return c.fullRateRound(6, keyed, configs) })
		})
	})
}

// BenchmarkDurableRate writes as fast as franz-go can.
func BenchmarkDurableRate(b *testing.B) {
	for _, size := range []int{1, 3} {
		b.Run(fmt.Sprint("nodes=", size), func(b *testing.B) {
			eachKeying(b, func(b *testing.B, keyed bool) {
				eachFlush(b, func(b *testing.B, configs []string) {
					c := startCluster(b, "quire", size)
					reportRounds(b, func() []figure { return c.fullRateRound(durablePartitions, keyed, configs) })
				})
			})
		})
	}
}

func (c *cluster) fullRateRound(partitions int, keyed bool, configs []string) []figure {
	topic, remove := c.scratchTopic(partitions, configs...)
	defer remove()
	c.writeEach(topic, partitions)
	cl := c.warmProducer(topic)
	defer cl.Close()
	c.warmPageCache(fullRateBytes)
	bytes, end := 0, time.Now().Add(fullRateTime)
	o := c.measure(func() {
		bytes = c.produceWhile(cl, topic, keyed, func(bytes int) bool { return bytes < fullRateBytes/len(c.nodes) && time.Now().Before(end) })
	})
	return o.perByte(bytes)
}

// BenchmarkDurableJava writes to three nodes of Quire or Kafka as fast as the Java producer can, at its default settings.
func BenchmarkDurableJava(b *testing.B) {
	java := newJavaClients(b)
	for _, name := range []string{"quire", "kafka"} {
		b.Run(name, func(b *testing.B) {
			eachKeying(b, func(b *testing.B, keyed bool) {
				eachFlush(b, func(b *testing.B, configs []string) {
					java.skipWithoutJars(b)
					c := startCluster(b, name, 3)
					round := func() []figure { return java.produceRound(c, keyed, configs) }
					for range *warmUps {
						round()
					}
					reportRounds(b, round)
				})
			})
		})
	}
}

const (
	// javaRoundBytes span several cycles of the journal's checkpoint.
	javaRoundBytes = 1 << 30
	// javaRoundCache is the page cache that a round of produceRound takes: the segments of three nodes, and their journals.
	javaRoundCache = 3*javaRoundBytes + roundBytes
)

// produceRound gives each node javaRoundBytes. A very slow cluster gets only a part.
func (j *javaClients) produceRound(c *cluster, keyed bool, configs []string) []figure {
	const parts, enough = 8, 20 * time.Second
	defer j.open(c, durablePartitions, configs...)()
	command, bytes := "produce", 0
	if keyed {
		command = "produce-keyed"
	}
	c.warmPageCache(javaRoundCache)
	o := c.measure(func() {
		for began := time.Now(); bytes < javaRoundBytes && time.Since(began) < enough; bytes += javaRoundBytes / parts {
			j.do(c, command, javaRoundBytes/parts/valueBytes)
		}
	})
	return o.perByte(bytes)
}

// BenchmarkDurableTransactions has each producer commit one transaction of four keyed records after another, on three nodes.
func BenchmarkDurableTransactions(b *testing.B) {
	for _, count := range []int{1, 16} {
		b.Run(fmt.Sprint("producers=", count), func(b *testing.B) {
			eachFlush(b, func(b *testing.B, configs []string) {
				c := startCluster(b, "quire", 3)
				c.createWritten("t", durablePartitions, configs)
				producers := make([]*kgo.Client, count)
				for i := range producers {
					producers[i] = c.producer(kgo.TransactionalID(fmt.Sprint("producer-", i)))
				}
				c.transactionRound(producers) // creates the coordinators' topic and the producer ids
				reportRounds(b, func() []figure { return c.transactionRound(producers) })
			})
		})
	}
}

func (c *cluster) transactionRound(producers []*kgo.Client) []figure {
	latencies := make([][]time.Duration, len(producers))
	o := c.measure(func() {
		var clients errgroup.Group
		end := time.Now().Add(roundTime)
		for i, cl := range producers {
			clients.Go(func() error {
				for n := i; time.Now().Before(end); n += len(producers) {
					began := time.Now()
					if err := c.transact(cl, n); err != nil {
						return err
					}
					latencies[i] = append(latencies[i], time.Since(began))
				}
				return nil
			})
		}
		c.must(clients.Wait())
	})
	o.latencies = slices.Concat(latencies...)
	slices.Sort(o.latencies)
	count := float64(len(o.latencies))
	return []figure{{"transactions/s", count / o.seconds}, {"CPU µs/transaction", o.cpu * 1e6 / count}, o.p50(), o.p99()}
}

// transact commits the nth transaction.
func (c *cluster) transact(cl *kgo.Client, n int) error {
	if err := cl.BeginTransaction(); err != nil {
		return err
	}
	records := make([]*kgo.Record, 4)
	for i := range records {
		records[i] = numbered("t", n*len(records)+i, true)
	}
	if err := cl.ProduceSync(c.b.Context(), records...).FirstErr(); err != nil {
		return err
	}
	return cl.EndTransaction(c.b.Context(), kgo.TryCommit)
}
