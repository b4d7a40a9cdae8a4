package bench

import (
	"context"
	"fmt"
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/sync/errgroup"

	"github.com/quire-log/quire/internal/record"
)

// BenchmarkManyReplays has 256 consumers replay 8 MiB of a remote partition each, from a directory, in fetches of 1 MiB.
func BenchmarkManyReplays(b *testing.B) {
	const consumers, batches = 256, 64
	c, admin := newCluster(b, "quire", 1), fmt.Sprint("127.0.0.1:", basePort+40)
	c.set(fmt.Sprintf(`remote.log.storage.system.enable=true
remote.log.storage.url=file://%s
remote.log.manager.task.interval.ms=200
rlmm.config.remote.log.metadata.topic.num.partitions=1
log.retention.check.interval.ms=200
admin.listener=%s
`, b.TempDir(), admin))
	c.start(0)
	cl, err := kgo.NewClient(kgo.SeedBrokers(c.nodes[0].addr))
	c.must(err)
	defer cl.Close()
	batch, conn := pack(128<<10, 1000), dial(b, c.nodes[0])
	end := batches * int64(record.Batch(batch).Count())
	round := 0
	reportRounds(b, func() []figure {
		round++
		var topics []string
		for n := range consumers {
			topics = append(topics, fmt.Sprint("t", round, "-", n))
			c.create(topics[n], 1, 0, "remote.storage.enable=true", "local.retention.bytes=1", fmt.Sprint("segment.bytes=", batches*len(batch)+1000))
			c.must(pipeline(conn, topics[n], 0, batch, batches+1))
		}
		c.await(func(ctx context.Context) bool {
			starts, err := kadm.NewClient(cl).ListLocalLogStartOffsets(ctx, topics...)
			remote := 0
			starts.Each(func(o kadm.ListedOffset) {
				if o.Offset >= end {
					remote++
				}
			})
			return err == nil && remote == consumers
		})
		var replays errgroup.Group
		before, began := c.metric(admin, "quire_remote_fetch_bytes_total"), time.Now()
		for _, topic := range topics {
			replays.Go(func() error { return c.replay(topic, end) })
		}
		c.must(replays.Wait())
		slowest, downloaded := time.Since(began), c.metric(admin, "quire_remote_fetch_bytes_total")-before
		return []figure{{"slowest s", slowest.Seconds()}, {"downloaded/served", downloaded / float64(consumers*batches*len(batch))}}
	})
	b.ReportMetric(c.peakMiB(), "peak-MiB")
}

// metric reads one series. Its name includes its labels.
func (c *cluster) metric(address, name string) (value float64) {
	resp, err := http.Get("http://" + address + "/metrics")
	c.must(err)
	defer resp.Body.Close()
	text, err := io.ReadAll(resp.Body)
	c.must(err)
	_, rest, _ := strings.Cut(string(text), "\n"+name+" ")
	_, err = fmt.Sscan(rest, &value)
	c.must(err)
	return value
}
