package bench

import (
	"context"
	"fmt"
	"net/http"
	"os/exec"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
)

// BenchmarkStatus times quire cluster status and a scrape on three nodes with 20,000 partitions of three replicas. Each of 1,000
// groups is behind on the 20 partitions of a topic. It then times the status while two nodes hang, and after they were killed.
func BenchmarkStatus(b *testing.B) {
	const topics, partitions = 1000, 20
	c := newCluster(b, "quire", 3)
	c.start(0, 1, 2)
	for i := range topics {
		topic := fmt.Sprint("t", i)
		c.create(topic, partitions, 0)
		for p := int32(16); p < partitions; p++ { // create has written to the others
			c.write(int(p%3), topic, p)
		}
		c.commitStart(fmt.Sprint("g", i), topic, partitions)
	}
	quire, err := program()
	c.must(err)
	status := func(want string) figure {
		began := time.Now()
		out, err := exec.Command(quire, "cluster", "status", "--bootstrap-server", c.nodes[0].addr).Output()
		if !strings.Contains(string(out), want) {
			b.Fatalf("the status lacks %q (%v):\n%s", want, err, out)
		}
		return figure{"status s", time.Since(began).Seconds()}
	}
	b.Run("healthy", func(b *testing.B) {
		reportRounds(b, func() []figure {
			figures, slowest, totals := []figure{status("The cluster survives")}, 0.0, 0
			for _, n := range c.nodes {
				began := time.Now()
				body, code, err := private.ReadAdminResponse(n.Request(b.Context(), private.AdminRequest("/metrics", nil)))
				if err != nil || code != http.StatusOK {
					b.Fatal(code, err)
				}
				slowest = max(slowest, time.Since(began).Seconds())
				totals += strings.Count(string(body), "\nquire_group_topic_lag_records{")
			}
			if totals != topics {
				b.Fatalf("%d of %d groups have a total", totals, topics)
			}
			return append(figures, figure{"scrape s", slowest})
		})
	})
	outage := func(b *testing.B) {
		reportRounds(b, func() []figure { return []figure{status("no active controller")} })
	}
	for _, id := range []int{1, 2} {
		c.processes[id].Signal(syscall.SIGSTOP)
	}
	c.await(func(context.Context) bool {
		return exec.Command(quire, "cluster", "status", "--bootstrap-server", c.nodes[0].addr).Run() != nil
	})
	b.Run("two hang", outage)
	c.kill(1, 2)
	b.Run("two are dead", outage)
}

// commitStart commits offset 0 of each partition of a topic.
func (c *cluster) commitStart(group, topic string, partitions int32) {
	t := kmsg.OffsetCommitRequestTopic{Topic: topic}
	for p := range partitions {
		t.Partitions = append(t.Partitions, kmsg.OffsetCommitRequestTopicPartition{Partition: p, LeaderEpoch: -1})
	}
	c.await(func(ctx context.Context) bool {
		meta, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(ctx, c.nodes[0])
		c.must(err)
		t.TopicID = meta.Topics[0].TopicID
		found, err := (&kmsg.FindCoordinatorRequest{CoordinatorKeys: []string{group}}).RequestWith(ctx, c.nodes[0])
		if err != nil || found.Coordinators[0].ErrorCode != 0 {
			return false
		}
		req := &kmsg.OffsetCommitRequest{Group: group, Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{t}}
		resp, err := req.RequestWith(ctx, c.nodes[found.Coordinators[0].NodeID])
		return err == nil && kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode) == nil
	})
}
