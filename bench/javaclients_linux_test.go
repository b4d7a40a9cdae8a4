package bench

import (
	"flag"
	"math"
	"os"
	"slices"
	"sort"
	"testing"
	"time"
)

var latencyRate = flag.Int("latency-rate", 2000, "the records a second at which JavaClients measures the latency")

const (
	// idleCoresMin must be left in a round of latency. With less, the round measures the wait for a CPU, and not the broker.
	idleCoresMin = 0.5
	// sustainedP99 is the latency in milliseconds up to which a cluster holds a rate.
	sustainedP99 = 50
)

// A contender is a cluster, and the configs of the topics that it gets.
type contender struct {
	name    string
	cluster *cluster
	configs []string
}

// BenchmarkJavaClients gives the rate and the latency of Java's clients on three nodes. The contenders without "fsync" in their names
// have their broker's default. Each round measures all of them, because a machine's speed can drift by more than they differ.
func BenchmarkJavaClients(b *testing.B) {
	java := newJavaClients(b)
	java.skipWithoutJars(b)
	quire := startCluster(b, "quire", 3)
	clusters := []*cluster{quire}
	all := []contender{{"Quire", quire, quire.defaults}, {"Quire without fsync", quire, nil}}
	var slow []contender
	if os.Getenv("KAFKA_BIN") != "" {
		kafka := startCluster(b, "kafka", 3)
		clusters = append(clusters, kafka)
		all, slow = slices.Insert(all, 1, contender{"Kafka", kafka, nil}), []contender{{"Kafka with fsync", kafka, quire.defaults}}
	}
	for _, c := range clusters {
		for range 3 * *warmUps {
			java.fullRate(c)
		}
	}
	rate := func(c *cluster, configs []string) []figure { return java.produceRound(c, true, configs) }
	b.Run("rate", func(b *testing.B) {
		brokers := alternate(b, slices.Concat(all, slow), rate)
		reportRounds(b, func() []figure { return append(brokers(), diskLimits(b)...) })
	})
	b.Run("latency", func(b *testing.B) { reportRounds(b, alternate(b, all, java.unsaturatedLatency)) })
	b.Run("sustained", func(b *testing.B) { reportRounds(b, alternate(b, all, java.sustainedRate)) })
}

// alternate returns a round that measures each contender. Each call reverses the order.
// It also counts the elections of the quorum, which show that a contender's nodes had too little of the machine.
func alternate(b *testing.B, contenders []contender, measure func(*cluster, []string) []figure) func() []figure {
	reversed := false
	return func() []figure {
		order := slices.All(contenders)
		if reversed = !reversed; reversed {
			order = slices.Backward(contenders)
		}
		results := make([][]figure, len(contenders))
		for i, who := range order {
			awaitQuietDisk(b)
			c := *who.cluster
			c.b = b
			epoch := c.quorum().LeaderEpoch
			figures := measure(&c, who.configs)
			elections := figure{"controller elections", float64(c.quorum().LeaderEpoch - epoch)}
			for _, f := range append(figures, elections) {
				results[i] = append(results[i], figure{who.name + " " + f.unit, f.value})
			}
		}
		return slices.Concat(results...)
	}
}

// unsaturatedLatency fails if the machine had too little idle time.
func (j *javaClients) unsaturatedLatency(c *cluster, configs []string) []figure {
	defer j.open(c, 6, configs...)()
	j.pace(c, *latencyRate, time.Second)
	var p50, p99 float64
	idle := c.idleCores(func() { p50, p99 = j.pace(c, *latencyRate, 10*time.Second) })
	if idle < idleCoresMin {
		c.b.Fatalf("only %.2f cores were idle at %d records a second: lower -latency-rate", idle, *latencyRate)
	}
	return []figure{{"p50 ms", p50}, {"p99 ms", p99}, {"idle cores", idle}}
}

// sustainedRate searches the highest rate that keeps sustainedP99, in steps of 19%.
func (j *javaClients) sustainedRate(c *cluster, configs []string) []figure {
	const steps, lowest = 31, 1000
	defer j.open(c, 6, configs...)()
	rateOf := func(step int) float64 { return lowest * math.Exp2(float64(step)/4) }
	tooFast := sort.Search(steps, func(step int) bool {
		_, p99 := j.pace(c, int(rateOf(step)), 3*time.Second)
		return p99 > sustainedP99
	})
	if tooFast == 0 {
		return []figure{{"records/s", 0}}
	}
	return []figure{{"records/s", rateOf(tooFast - 1)}}
}
