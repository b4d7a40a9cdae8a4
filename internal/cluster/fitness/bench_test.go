package fitness

import (
	"math/rand/v2"
	"testing"
	"time"
)

// Each voter takes a step every 50 ms, under the lock that pings need.
func BenchmarkAStepWithFiftyBrokers(b *testing.B) {
	const size, followers = 50, 32
	for name, slow := range map[string]int32{"all are late": size, "twenty are slow": 20} {
		b.Run(name, func(b *testing.B) {
			c, random := newCourt(size), rand.New(rand.NewPCG(1, 1))
			pings := make([]map[int32]Broker, 20)
			for i := range pings {
				pings[i] = replication(size, func(leader, follower int32) time.Duration {
					switch {
					case (follower-leader+size)%size > followers:
						return 0
					case min(leader, follower) > slow:
						return prompt
					}
					return 2*time.Second + time.Duration(random.IntN(2000))*time.Millisecond
				})
			}
			next := func() { c.run(step, pings[random.IntN(len(pings))]) }
			for range 4 * patience / step {
				next()
			}
			for b.Loop() {
				next()
			}
		})
	}
}
