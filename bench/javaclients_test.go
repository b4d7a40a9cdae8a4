package bench

import "testing"

// BenchmarkJavaClients gives the rate and the latency of Java's clients on three nodes, with and without fsync. The defaults are
// quire/flush=on and kafka/flush=off. One cluster runs all its cases, so that Kafka's JVMs are warm for each.
func BenchmarkJavaClients(b *testing.B) {
	java := newJavaClients(b)
	eachCluster(b, func(c *cluster) {
		java.skipWithoutJars(c.b)
		c.start(0, 1, 2)
		for range 3 * *warmUps {
			java.fullRate(c)
		}
		eachFlush(c.b, func(b *testing.B, configs []string) {
			round := func() []figure {
				awaitQuietDisk(b)
				return append(java.fixedRateWith(c, configs), java.produceRound(c, true, configs)...)
			}
			round()
			reportRounds(b, round)
		})
	})
}
