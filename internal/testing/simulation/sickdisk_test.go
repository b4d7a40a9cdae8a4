package simulation

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

// The victim is the active controller, and leads a topic that cannot move. Writes to its logs wait for the disk, and hold their locks.
func TestNoReportWaitsForAHungDisk(t *testing.T) {
	for _, nodes := range []int32{1, 3} {
		simulate(t, 1, func(c *cluster) {
			c.voters = nodes
			c.launch(nodes)
			c.heal()
			victim := c.controller()
			c.must(c.create("t", []int32{victim}, "retention.ms=600000", "retention.hold.groups=g", "retention.hold.max.ms=3600000"))
			c.must(c.create("compacted", []int32{victim}, "cleanup.policy=compact"))
			c.createCoordinators()
			c.heal()
			c.put("x", "y")
			coordinator := c.leader("__consumer_offsets")
			c.await("an offset is committed", func() bool { return c.commit(coordinator, "g", "t", 1) == nil })

			repair := c.slowDown(hung, victim)
			writes := []func() error{
				func() error { return errorOf(c.produce(victim, "t", plain, "z")) },
				func() error { return errorOf(c.produce(victim, "compacted", plain, "k=v")) },
				func() error { return c.commit(c.leader("__consumer_offsets"), "g", "t", 0) },
				func() error { return c.create("new", []int32{victim}) },
			}
			var blocked []<-chan error
			for _, write := range writes {
				blocked = append(blocked, background(write))
			}
			time.Sleep(time.Second)
			for range 2 { // while leadership moves, and afterwards
				for _, id := range c.ids() {
					c.expectQuickReports(id)
				}
				time.Sleep(10 * time.Second)
			}
			for _, id := range c.ids() {
				c.awaitReport(id, 0, "the disk", namesDisk(findings.DiskUnavailable, victim, "is stalled"))
			}
			for i, done := range blocked {
				hasOtherReplicas := nodes > 1 && i >= 2
				switch err := <-done; {
				case err == nil && !hasOtherReplicas:
					c.t.Errorf("SAFETY: the hung disk took write %d", i)
				case errors.Is(err, io.EOF) && nodes > 1: // the unfit broker has released its clients
				case err != nil && !errors.Is(err, context.DeadlineExceeded) && !kerr.IsRetriable(err):
					c.t.Errorf("write %d has ended with an error that a client does not retry: %v", i, err)
				}
			}
			repair()
			for i, write := range writes {
				c.await(fmt.Sprint("write ", i, " succeeds after the repair"), func() bool {
					err := write()
					return err == nil || errors.Is(err, kerr.TopicAlreadyExists)
				})
			}
		})
	}
}

func (c *cluster) expectQuickReports(id int32) {
	requests := map[string]kmsg.Request{"DescribeLogDirs": kmsg.NewPtrDescribeLogDirsRequest()}
	for _, target := range []string{
		"/metrics", "/readyz", "/health", "/cluster?status=true", "/cluster?maintenance=1", "/groups/lag", "/events", "/losses",
		"/explain/leader?topic=t", "/explain/retention?topic=t", "/explain/compaction?topic=compacted",
	} {
		requests[target] = &private.Message{APIKey: private.AdminKey, Body: []byte(target)}
	}
	for _, url := range []string{
		"/cluster", "/health", "/timeline", "/operations", "/topics", "/topics/t", "/topics/t/partitions/0", "/groups", "/groups/g",
		"/topics/t/partitions/0/retention", "/topics/compacted/partitions/0/cleaner", "/group-summaries",
		"/topics/t/offsets", "/topics/t/erasures", "/topics/t/groups", "/topics/t/configs",
	} {
		body, err := json.Marshal(rest.Request{Method: "GET", URL: "/api/v1" + url})
		c.must(err)
		requests["the console's "+url] = &private.Message{APIKey: private.ConsoleKey, Body: body}
	}
	erasures, err := json.Marshal(erase.Query{Op: erase.OpState, TopicID: c.topicID("t")})
	c.must(err)
	requests["the state of erasures"] = &private.Message{APIKey: private.EraseKey, Body: erasures}
	for name, req := range requests {
		began := time.Now()
		resp, err := c.hosts[id].clients.Load().Request(c.t.Context(), address(id, brokerPort), req)
		if took := time.Since(began); err != nil || took > answerWithin {
			c.t.Errorf("REPORT: %s on node %d of %d took %v: %v", name, id, len(c.hosts), took, err)
		} else if key := req.Key(); key == private.AdminKey || key == private.ConsoleKey {
			if body, status, err := private.ReadAdminResponse(resp, nil); err != nil || (status != 200 && status != 503) {
				c.t.Errorf("REPORT: %s on node %d: status %d, %v: %s", name, id, status, err, body)
			}
		}
	}
}

func TestAPartitionThatTakesNoWritesIsReportedBesideAHealthyDirectory(t *testing.T) {
	for errno, text := range map[syscall.Errno]string{
		syscall.EFBIG: "refused its last write", syscall.EMFILE: "refused its last write", syscall.EIO: "is offline",
	} {
		simulate(t, 1, func(c *cluster) {
			c.voters = 1
			c.launch(1)
			c.must(c.create("other", []int32{1}))
			c.must(c.create("t", []int32{1}))
			c.put("x")
			var repaired atomic.Bool
			c.failEvery(1, errno, func(op, name string) bool {
				return !repaired.Load() && op == "write" && strings.Contains(name, "/t-0/")
			})
			if _, err := c.produce(1, "t", plain, "y"); err == nil {
				c.t.Fatalf("%v: the write succeeded", errno)
			}
			named := func(s admin.Status) bool {
				return s.Survives.Writes.Failures < 0 && s.Survives.Writes.Partition == "t-0"
			}
			c.awaitReport(1, 0, "the partition at once", named)
			time.Sleep(20 * time.Second)
			c.must(errorOf(c.produce(1, "other", plain, "x")))
			c.contains(fmt.Sprint(c.awaitReport(1, 0, "the partition", named).Findings), "t-0 "+text)
			repaired.Store(true)
			c.await("it takes a write", func() bool { return errorOf(c.produce(1, "t", plain, "z")) == nil })
			c.awaitReport(1, time.Second, "the repair", func(s admin.Status) bool { return s.Health.Level == health.OK })
		})
	}
}

func TestARefusalEndsWithTheRepairOfItsDirectory(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(1)
		c.must(c.create("t", []int32{1}))
		repair := c.breakDisk(1, syscall.EDQUOT, 0, "write")
		if _, err := c.produce(1, "t", plain, "x"); err == nil {
			c.t.Fatal("a disk beyond its quota took a write")
		}
		time.Sleep(10 * time.Second)
		c.awaitReport(1, 0, "the quota", namesDisk(findings.DiskUnavailable, 1, "refuses writes"))
		repair()
		c.awaitReport(1, reportWithin, "the repair", func(s admin.Status) bool { return s.Health.Level == health.OK })
	})
}
