package bench

import (
	"context"
	"os/exec"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/guardtest"
)

// BenchmarkProduceDuringMove is the p99 of acks=all writes of 1 KiB, a thousand a second, on an idle cluster and while their
// leader sends another partition to both followers at the default throttle.
func BenchmarkProduceDuringMove(b *testing.B) {
	guardtest.Expect(b, guardtest.Reassignment...)
	const backlog, window = 150 << 20, 5 * time.Second
	c := newCluster(b, "quire", 3)
	c.start(0, 1, 2)
	c.create("t", 1, 0)
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{{
		Topic: "moved", NumPartitions: -1, ReplicationFactor: -1, ReplicaAssignment: []kmsg.CreateTopicsRequestTopicReplicaAssignment{{Replicas: []int32{0}}},
		Configs: []kmsg.CreateTopicsRequestTopicConfig{{Name: "min.insync.replicas", Value: new("1")}},
	}}}).RequestWith(b.Context(), c.nodes[0])
	c.must(err)
	c.must(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	c.write(0, "moved", 0)
	conn, small := c.connect(0), pack(1200, 1024)
	defer conn.Close()
	c.must(pipeline(conn, "moved", 0, pack(64<<10, 1024), backlog/(64<<10)))
	c.warmPageCache(3 * backlog)
	p99 := func() float64 {
		var latencies []time.Duration
		for end := time.Now().Add(window); time.Now().Before(end); time.Sleep(time.Millisecond) {
			began := time.Now()
			c.must(pipeline(conn, "t", 0, small, 1))
			latencies = append(latencies, time.Since(began))
		}
		slices.Sort(latencies)
		return latencies[len(latencies)*99/100].Seconds() * 1000
	}
	quire := func(args ...string) {
		out, err := exec.Command(filepath.Join(c.bin, "quire"), append(args, "--bootstrap-server", c.nodes[0].addr)...).CombinedOutput()
		if err != nil {
			b.Fatalf("%v: %s", err, out)
		}
	}
	replicas := func(ctx context.Context) (assigned, inSync int) {
		meta, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("moved")}}}).RequestWith(ctx, c.nodes[0])
		c.must(err)
		return len(meta.Topics[0].Partitions[0].Replicas), len(meta.Topics[0].Partitions[0].ISR)
	}
	var idle, moving, ratios []float64
	for b.Loop() {
		idle = append(idle, p99())
		quire("topic", "set-replication", "moved", "3", "--yes", "--detach")
		c.await(func(ctx context.Context) bool { assigned, _ := replicas(ctx); return assigned == 3 })
		moving = append(moving, p99())
		if _, inSync := replicas(b.Context()); inSync > 1 {
			b.Fatal("the move ended before the measurement")
		}
		ratios = append(ratios, moving[len(moving)-1]/idle[len(idle)-1])
		quire("topic", "set-replication", "moved", "--cancel")
	}
	c.reportMedian(idle, "idle-p99-ms")
	c.reportMedian(moving, "moving-p99-ms")
	c.reportMedian(ratios, "ratio")
}
