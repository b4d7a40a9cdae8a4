package simulation

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/seeds"
)

// A backlogTopic gets numbered records of one size.
type backlogTopic struct {
	name           string
	bytes, written int
}

func (b *backlogTopic) value(n int) string { return fmt.Sprint(n, strings.Repeat("x", b.bytes)) }

// TestBacklogHistories moves partitions between a follower's fetchers in drawn ways. keeps replica I26
func TestBacklogHistories(t *testing.T) {
	bounds := seeds.Bounds{"large batches": seeds.AtLeast(0.5), "interrupted catch-up": seeds.AtLeast(0.3)}
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 6, Long: 100}, bounds, func(c *cluster) {
		c.beginScenario("log.flush.interval.messages=1", "replica.lag.time.max.ms",
			fmt.Sprint("replica.fetch.response.max.bytes=", 250_000<<c.random.IntN(6)))
		c.put("first")
		all := c.createBacklogTopics()
		write := func() (bytes int) {
			b := all[c.random.IntN(len(all))]
			if _, err := c.produce(c.leader(b.name), b.name, plain, b.value(b.written)); err != nil {
				c.t.Errorf("a write to %s: %v", b.name, err)
			}
			b.written++
			return b.bytes + 10_000
		}
		isInSync := func() bool {
			return !slices.ContainsFunc(all, func(b *backlogTopic) bool { return !c.allInSync(b.name, 3)() })
		}
		for range 2 {
			c.stop(C)
			c.limitVolumes(0)
			c.net.setRoundTrip(0)
			for left := c.random.IntN(bulkBytes / 4); left > 0; {
				left -= write()
			}
			c.limitVolumes(bulkRate)
			c.net.setRoundTrip(time.Duration(c.random.IntN(30)) * time.Millisecond)
			c.start(C)
			if c.random.IntN(3) == 0 {
				c.note("interrupted catch-up")
				time.Sleep(time.Duration(c.random.IntN(1000)) * time.Millisecond)
				c.stop(C)
				c.start(C)
			}
			stop := repeat(time.Duration(300+c.random.IntN(500))*time.Millisecond, func() { write() })
			began := time.Now()
			c.writeBeside("the catch-up", 10*time.Second, func() bool { return isInSync() && time.Since(began) > 3*time.Second })
			stop()
		}
		c.heal()
		for _, b := range all {
			c.checkBacklogTopic(b)
		}
	})
}

func (c *cluster) createBacklogTopics() (all []*backlogTopic) {
	for n := range 1 + c.random.IntN(12) {
		b := &backlogTopic{name: fmt.Sprint("bulk-", n), bytes: []int{100, 20_000, bulkRecordBytes, 600_000}[c.random.IntN(4)]}
		if b.bytes > bulkRecordBytes {
			c.note("large batches")
		}
		c.must(c.create(b.name, [][]int32{{A, B, C}, {B, A, C}}[c.random.IntN(2)]))
		all = append(all, b)
	}
	return all
}

func (c *cluster) checkBacklogTopic(b *backlogTopic) {
	records := c.converged(b.name)
	if len(records) != b.written {
		c.t.Fatalf("SAFETY: %s has %d records, and %d were acknowledged", b.name, len(records), b.written)
	}
	for n, r := range records {
		if r.value != b.value(n) {
			c.t.Fatalf("SAFETY: %s has %.20q in place of record %d", b.name, r.value, n)
		}
	}
}
