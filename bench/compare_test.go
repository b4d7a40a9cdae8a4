package bench

import (
	"flag"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/record"
)

var warmUps = flag.Int("warm-ups", 4, "rounds that warm Kafka's JVM up for each workload of BenchmarkCompare")

type namedWorkload struct {
	name string
	run  workload
}

// BenchmarkCompare runs Quire and Kafka side by side and prints a table. An iteration is a round on each.
func BenchmarkCompare(b *testing.B) {
	java := newJavaClients(b)
	b.Run("one", func(b *testing.B) {
		compare(b, 1, []namedWorkload{
			{"Produce 1 KiB, 100 of 1,000 connections", manyConnections},
			{"Produce 100 B records in 16 KiB batches", produceBatches(pack(16<<10, 100), 8, 5)},
			{"Produce 1 MiB batches", produceBatches(pack(1000<<10, 1000), 4, 2)},
			{"Produce 1 MiB batches, lz4", produceCompressed(record.LZ4)},
			{"Produce 1 MiB batches, zstd", produceCompressed(record.Zstd)},
			{"Produce by franz-go", produceIdempotent(false)},
			{"Produce and fsync each record", fsyncEachRecord},
			{"Fetch 64 KiB", fetchCached(64 << 10)},
			{"Fetch 1 MiB", fetchCached(1 << 20)},
			{"Fetch 8 MiB", fetchCached(8 << 20)},
			{"Java clients, full rate", java.fullRate},
			{"Java clients, 10,000 records/s", java.fixedRate},
			{"Commit offsets, 64 groups", commitOffsets},
			{"Transactions, 8 producers", transactions},
			{"Create 1,000 topics", createTopics},
		})
	})
	b.Run("three", func(b *testing.B) {
		compare(b, 3, []namedWorkload{
			{"Produce 16 KiB batches", produceBatches(pack(16<<10, 1000), 9, 5)},
			{"Produce by franz-go", produceIdempotent(false)},
			{"Produce by franz-go over TLS", produceIdempotent(true)},
			{"Java clients, full rate", java.fullRate},
			{"Java clients, 10,000 records/s", java.fixedRate},
			{"Commit offsets, 64 groups", commitOffsets},
		})
	})
}

func compare(b *testing.B, size int, workloads []namedWorkload) {
	kafka, quire := newCluster(b, "kafka", size), newCluster(b, "quire", size)
	for _, c := range []*cluster{kafka, quire} {
		c.addTLSListeners()
		// Quire lets the kernel size its socket buffers. Kafka's fixed defaults would hold it back.
		c.set("socket.send.buffer.bytes=-1\nsocket.receive.buffer.bytes=-1\nreplica.socket.receive.buffer.bytes=-1\n")
		c.start([]int{0, 1, 2}[:size]...)
	}
	// The first workload also compiles the code that all share, in every JVM.
	extraWarmUps := 3 * size * *warmUps
	table := "| Workload | Unit | Quire | Kafka | Ratio |\n|---|---|---|---|---|\n"
	for _, w := range workloads {
		b.Run(w.name, func(sub *testing.B) {
			kafka.b, quire.b = sub, sub
			defer func() { kafka.b, quire.b = b, b }()
			for range *warmUps + extraWarmUps {
				w.run(kafka)
			}
			extraWarmUps = 0
			var ours, theirs [][]figure
			for sub.Loop() {
				ours, theirs = append(ours, w.run(quire)), append(theirs, w.run(kafka))
			}
			sub.ReportMetric(0, "ns/op")
			for i, f := range ours[0] {
				q, k := spreadOf(ours, i), spreadOf(theirs, i)
				sub.ReportMetric(q.median/k.median, strings.ReplaceAll(f.unit, " ", "-")+"-ratio")
				table += fmt.Sprintf("| %s | %s | %s | %s | %.2f |\n", w.name, f.unit, q, k, q.median/k.median)
				w.name = ""
			}
		})
	}
	fmt.Printf("\n%s\n", table)
}

// reportRounds runs round in each iteration. It reports the median of each figure, and logs its spread.
func reportRounds(b *testing.B, round func() []figure) {
	var all [][]figure
	for b.Loop() {
		all = append(all, round())
	}
	for i, f := range all[0] {
		b.ReportMetric(spreadOf(all, i).median, strings.ReplaceAll(f.unit, " ", "-"))
		b.Logf("%s %s", f.unit, spreadOf(all, i))
	}
	b.ReportMetric(0, "ns/op")
}

func valueOf(figures []figure, unit string) float64 {
	return figures[slices.IndexFunc(figures, func(f figure) bool { return f.unit == unit })].value
}

type spread struct{ least, median, most float64 }

// spreadOf summarizes one figure over all rounds.
func spreadOf(rounds [][]figure, index int) spread {
	var values []float64
	for _, figures := range rounds {
		values = append(values, figures[index].value)
	}
	slices.Sort(values)
	last := len(values) - 1
	return spread{values[0], (values[last/2] + values[(last+1)/2]) / 2, values[last]}
}

func (s spread) String() string {
	decimals := 0
	for limit := 10.0; s.median < limit && decimals < 2; limit /= 10 {
		decimals++
	}
	text := func(v float64) string { return strconv.FormatFloat(v, 'f', decimals, 64) }
	return fmt.Sprintf("%s (%s–%s)", text(s.median), text(s.least), text(s.most))
}
