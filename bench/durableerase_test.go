package bench

import (
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"
)

// BenchmarkDurableErase erases a key from 100 partitions of one node while all of them are written. Each purge of the journal begins a
// new file. The writes are too few to fill one.
func BenchmarkDurableErase(b *testing.B) {
	const partitions = 100
	eachFlush(b, func(b *testing.B, configs []string) {
		c := startCluster(b, "quire", 1)
		quire, err := program()
		c.must(err)
		reportRounds(b, func() []figure {
			topic, remove := c.scratchTopic(partitions, configs...)
			defer remove()
			cl := c.warmProducer(topic)
			defer cl.Close()
			var erased atomic.Bool
			var writer errgroup.Group
			writer.Go(func() error {
				acks := kgo.AbortingFirstErrPromise(cl)
				for n := 0; !erased.Load(); n++ {
					key := strconv.AppendInt([]byte("other"), int64(n), 10)
					cl.Produce(b.Context(), &kgo.Record{Topic: topic, Key: key}, acks.Promise())
					if n%10 == 0 {
						time.Sleep(time.Millisecond)
					}
				}
				return acks.Err()
			})
			files, began := c.journalSequence(), time.Now()
			erase := exec.Command(quire, "erase", "--topic", topic, "--key", "7", "--yes", "--bootstrap-server", c.nodes[0].addr)
			if out, err := erase.CombinedOutput(); err != nil {
				b.Fatalf("%v: %s", err, out)
			}
			figures := []figure{{"erase s", time.Since(began).Seconds()}, {"purges", float64(c.journalSequence() - files)}}
			erased.Store(true)
			c.must(writer.Wait())
			return figures
		})
	})
}

// journalSequence is the number of the newest journal file of node 0, or 0.
func (c *cluster) journalSequence() (newest int) {
	entries, err := os.ReadDir(filepath.Join(c.dir, "0"))
	c.must(err)
	for _, e := range entries {
		if rest, ok := strings.CutPrefix(e.Name(), ".quire-journal-v1-"); ok {
			sequence, _, _ := strings.Cut(rest, "-")
			newest, err = strconv.Atoi(sequence)
			c.must(err)
		}
	}
	return newest
}
