package bench

import (
	"fmt"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// BenchmarkScale grows one dimension of a node tenfold. An iteration restarts the node, and measures the time to the first
// acknowledged write and to a list of all logs. It then measures resident memory and the CPU of a 1 KiB produce request.
func BenchmarkScale(b *testing.B) {
	const step = 1000
	for _, dimension := range []struct {
		name     string
		usual    int
		restarts bool
		addStep  func(c *cluster, topic string)
	}{
		{"partitions", 10_000, true, func(c *cluster, topic string) { c.create(topic, step, 0) }},
		{"segments", 10_000, true, func(c *cluster, _ string) {
			c.must(pipeline(dial(c.b, c.nodes[0]), "rolls", 0, oneRecord(), step))
		}},
		{"connections", 1000, false, func(c *cluster, _ string) {
			for range step {
				c.connect(0)
			}
		}},
	} {
		b.Run(dimension.name, func(b *testing.B) {
			eachClusterOf(b, 1, func(c *cluster) {
				c.start(0)
				c.create("rolls", 1, 0, "internal.segment.bytes=2000")
				have := 0
				for _, size := range []int{dimension.usual, 10 * dimension.usual} {
					c.b.Run(fmt.Sprint(size), func(b *testing.B) {
						if size > 10_000 && c.port != basePort {
							b.Skip("Kafka needs a descriptor and two memory maps for each, more than usual limits allow")
						}
						for ; have < size; have += step {
							dimension.addStep(c, fmt.Sprint("t", have))
						}
						reportRounds(b, func() (figures []figure) {
							if dimension.restarts {
								figures = c.restart("rolls")
							}
							o := c.produceRound(oneRecord(), 16, 1)
							return append(figures, figure{"MiB", c.residentMiB()}, o.perRequest()[1])
						})
					})
				}
			})
		})
	}
}

// restart stops node 0 cleanly, and times its start.
func (c *cluster) restart(topic string) []figure {
	c.stop()
	return c.timeStart(topic)
}

// stop stops node 0 cleanly.
func (c *cluster) stop() {
	c.processes[0].Stop()
	c.processes[0] = nil
}

// timeStart starts node 0, and times that up to a write to topic, and up to DescribeLogDirs of all partitions.
func (c *cluster) timeStart(topic string) []figure {
	began := time.Now()
	c.start(0)
	c.write(0, topic, 0)
	served := time.Since(began)
	conn := c.connect(0)
	defer conn.Close()
	_, err := stream{request: &kmsg.DescribeLogDirsRequest{Version: 4}}.repeat(conn, 1, time.Now().Add(time.Minute), 1)
	c.must(err)
	return []figure{{"start s", served.Seconds()}, {"all open s", time.Since(began).Seconds()}}
}
