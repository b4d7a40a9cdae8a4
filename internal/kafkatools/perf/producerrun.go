package perf

import (
	"context"
	"errors"
	"fmt"
	"math"
	"slices"
	"sync"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

// perfRun is the state and the measurements of one run.
type perfRun struct {
	env      command.Env
	o        *perfOptions
	producer *client.Producer

	// answered is called at the first response. Until then franz-go does not know the broker's Produce version, assumes the largest
	// overhead, and ends its batches a few records early.
	answered func()
	first    <-chan struct{}

	// mu guards the fields below, which franz-go's callbacks share. Nothing is locked under it.
	mu            sync.Mutex
	stats, steady *perfStats // steady is nil before the warm-up is over, and without one
}

// all sends every record and prints what it measured. It ends early when ctx does.
func (p *perfRun) all(ctx context.Context) error {
	o, cl := p.o, p.producer.Client
	if e := client.CheckLogin(ctx, cl); e != nil {
		return e
	}
	if o.transactional != "" {
		if err := p.initTransactions(ctx); err != nil {
			return err
		}
	}
	if o.warmup > 0 {
		fmt.Fprintf(p.env.Stdout, "Warmup first %d records. Steady state results will print after the complete test summary.\n", o.warmup)
	}
	answered := make(chan struct{})
	p.first, p.answered = answered, sync.OnceFunc(func() { close(answered) })
	start := time.Now()
	p.stats = newPerfStats(o.records, o.reporting, false, start)
	random := &splittableRandom{uint64(o.seed)}
	var began time.Time // of the open transaction
	open := false
	handed := int64(0)
	for i := range o.records {
		if ctx.Err() != nil {
			return ctx.Err()
		}
		value := o.payload(random, i)
		if o.transactional != "" && !open {
			if err := cl.BeginTransaction(); err != nil {
				return javacompat.AsException(err)
			}
			open, began = true, time.Now()
		}
		sent := time.Now()
		if o.warmup > 0 && i == o.warmup {
			p.mu.Lock()
			p.steady = newPerfStats(o.records-o.warmup, o.reporting, true, sent)
			p.stats.silent = true
			p.mu.Unlock()
		}
		p.send(ctx, o.key(random, i), value, sent)
		if handed < p.producer.Config.BatchSize {
			if handed += int64(len(value)); handed >= p.producer.Config.BatchSize {
				p.awaitFirst(ctx) // the first batch is full, and the second begun
			}
		}
		if open && sent.Sub(began) >= o.transactionEvery {
			if err := p.commit(ctx); err != nil {
				return err
			}
			open = false
		}
		p.throttle(ctx, start, i)
	}
	if open {
		if err := p.commit(ctx); err != nil {
			return err
		}
	}
	if ctx.Err() != nil {
		return ctx.Err()
	}
	if err := cl.Flush(ctx); err != nil {
		return javacompat.AsException(err)
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	p.stats.printTotal(p.env)
	if p.steady != nil {
		p.steady.printTotal(p.env)
	}
	if o.metrics {
		p.printMetrics()
	}
	return nil
}

// initTransactions asks for the transactional id's producer id, for max.block.ms at most.
func (p *perfRun) initTransactions(ctx context.Context) error {
	wait := p.producer.Config.MaxBlock
	limited, cancel := context.WithTimeout(ctx, wait)
	defer cancel()
	_, _, err := p.producer.Client.ProducerID(limited)
	if err != nil && limited.Err() != nil {
		message := fmt.Sprintf("Timeout expired after %dms while awaiting InitProducerId", wait.Milliseconds())
		timeout := javacompat.Throw(javacompat.KafkaErrors+"TimeoutException", message)
		// The retries hide that the broker closes each connection, as it does if a login is missing.
		probe, cancel := context.WithTimeout(ctx, time.Second)
		defer cancel()
		for range 3 { // a ping can share its connection with one of those retries, which then gets the error
			if errors.As(p.producer.Client.Ping(probe), new(*kgo.ErrFirstReadEOF)) {
				return timeout.CausedBy(errors.New("the broker closes each connection; it may need a SASL login: check security.protocol"))
			}
		}
		return timeout
	}
	if err != nil {
		return javacompat.AsException(err)
	}
	return nil
}

// send queues one record. A failure is printed as by Java's callback, and does not end the run.
func (p *perfRun) send(ctx context.Context, key, value []byte, sent time.Time) {
	rec := &kgo.Record{Topic: p.o.topic, Key: key, Value: value}
	p.mu.Lock()
	steady := p.steady
	p.mu.Unlock()
	done := func(rec *kgo.Record, err error) {
		p.answered()
		now := time.Now()
		p.mu.Lock()
		defer p.mu.Unlock()
		if err != nil {
			fmt.Fprintln(p.env.Stderr, javacompat.AsException(err).Trace())
			return
		}
		latency := now.Sub(sent).Milliseconds()
		p.stats.record(p.env, latency, len(rec.Value), now)
		if steady != nil {
			steady.record(p.env, latency, len(rec.Value), now)
		}
	}
	p.producer.Send(ctx, rec, done)
}

// awaitFirst waits until a broker answered.
func (p *perfRun) awaitFirst(ctx context.Context) {
	select {
	case <-p.first:
	case <-ctx.Done():
	}
}

func (p *perfRun) commit(ctx context.Context) error {
	if err := p.producer.Flush(ctx); err != nil {
		return javacompat.AsException(err)
	}
	if err := client.EndTransaction(ctx, p.producer.Client, kgo.TryCommit, p.producer.Config.MaxBlock); err != nil {
		return javacompat.AsException(err)
	}
	return nil
}

// throttle waits until the target throughput allows the records sent so far.
func (p *perfRun) throttle(ctx context.Context, start time.Time, sent int64) {
	if p.o.perSecond < 0 {
		return
	}
	wait := time.Duration(math.MaxInt64)
	if p.o.perSecond > 0 {
		wait = time.Until(start.Add(time.Duration(float64(sent) / p.o.perSecond * float64(time.Second))))
	}
	if wait < time.Millisecond {
		return
	}
	timing.Sleep(ctx, wait)
}

// latencySamplesMax bounds the latencies that are kept. With more records, every nth is sampled.
const latencySamplesMax = 500000

// perfStats counts what was acknowledged, from the start and in the current interval. Times are in ms.
type perfStats struct {
	start, windowStart                          time.Time
	reporting                                   time.Duration
	steady                                      bool
	silent                                      bool // report no more intervals
	sampling                                    int64
	latencies                                   []int32
	count, bytes, total, most                   int64
	windowCount, windowBytes, windowTotal, peak int64
}

func newPerfStats(records int64, reporting time.Duration, steady bool, now time.Time) *perfStats {
	return &perfStats{start: now, windowStart: now, reporting: reporting, steady: steady, sampling: records / min(records, latencySamplesMax)}
}

func (s *perfStats) record(env command.Env, latency int64, size int, now time.Time) {
	if s.count%s.sampling == 0 {
		s.latencies = append(s.latencies, int32(min(latency, math.MaxInt32)))
	}
	s.count++
	s.bytes += int64(size)
	s.total += latency
	s.most = max(s.most, latency)
	s.windowCount++
	s.windowBytes += int64(size)
	s.windowTotal += latency
	s.peak = max(s.peak, latency)
	if now.Sub(s.windowStart) < s.reporting {
		return
	}
	if s.steady && s.count == s.windowCount {
		fmt.Fprintln(env.Stdout, "In steady state.")
	}
	if !s.silent {
		perSecond, mb := s.rates(s.windowCount, s.windowBytes, now.Sub(s.windowStart))
		fmt.Fprintf(env.Stdout, "%d records sent, %.1f records/sec (%.2f MB/sec), %.1f ms avg latency, %.1f ms max latency.\n",
			s.windowCount, perSecond, mb, float64(s.windowTotal)/float64(s.windowCount), float64(s.peak))
	}
	s.windowStart, s.windowCount, s.windowBytes, s.windowTotal, s.peak = now, 0, 0, 0, 0
}

// rates returns records and MiB per second. Java counts whole milliseconds and may divide by zero; here the time is at least 1 ms.
func (s *perfStats) rates(count, bytes int64, elapsed time.Duration) (perSecond, mb float64) {
	ms := float64(max(elapsed.Milliseconds(), 1))
	return 1000 * float64(count) / ms, 1000 * float64(bytes) / ms / (1 << 20)
}

func (s *perfStats) printTotal(env command.Env) {
	perSecond, mb := s.rates(s.count, s.bytes, time.Since(s.start))
	slices.Sort(s.latencies)
	percentile := func(share float64) int32 {
		if len(s.latencies) == 0 {
			return 0
		}
		return s.latencies[int(share*float64(len(s.latencies)))]
	}
	kind := ""
	if s.steady {
		kind = " steady state"
	}
	average := math.NaN()
	if s.count > 0 {
		average = float64(s.total) / float64(s.count)
	}
	fmt.Fprintf(env.Stdout, "%d%s records sent, %f records/sec (%.2f MB/sec), %.2f ms avg latency, %.2f ms max latency, %d ms 50th, %d ms 95th, %d ms 99th, %d ms 99.9th.\n",
		s.count, kind, perSecond, mb, average, float64(s.most), percentile(0.5), percentile(0.95), percentile(0.99), percentile(0.999))
}

// printMetrics prints the subset of Java's metrics that is measured here, in Java's format. mu is held.
func (p *perfRun) printMetrics() {
	seconds := max(time.Since(p.stats.start).Seconds(), 0.001)
	printJavaMetrics(p.env.Stdout, "producer-metrics", p.o.props["client.id"], []javaMetric{
		{"record-send-rate", float64(p.stats.count) / seconds}, {"record-send-total", float64(p.stats.count)},
	})
}
