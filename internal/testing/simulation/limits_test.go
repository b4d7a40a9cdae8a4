package simulation

import (
	"bytes"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
)

func (c *cluster) expectStart(want record.Offset) {
	c.t.Helper()
	for _, id := range []int32{A, B, C} {
		if got := c.replica(id, "t").Log().StartOffset(); got != want {
			c.t.Errorf("SAFETY: broker %d starts at offset %d, want %d", id, got, want)
		}
	}
}

func TestDeleteRecordsSurvivesAPowerCutWithoutFsync(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.putSegments("a", "b", "c")
		began := time.Now()
		if c.deleteRecords("t", 2); time.Since(began) > 100*time.Millisecond {
			t.Errorf("DeleteRecords waits for %v of simulated time", time.Since(began))
		}
		c.cutPower(c.ids()...)
		c.heal()
		c.expectStart(2)
	})
}

func TestNothingIsDeletedWithoutAQuorum(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a", "b")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "retention.ms", "20000"))
		c.heal()
		c.kill(1)
		time.Sleep(time.Minute)
		c.expectStart(0)
		c.shows(A, "/health", "deletions_wait")
		c.heal()
		time.Sleep(10 * time.Second)
		c.expectStart(2)
		if failure := c.node(A).Replicas().CommitFailure(); failure != nil {
			t.Errorf("the finding stays: %v", failure)
		}
	}, "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0")
}

func TestASegmentThatCannotBeOpenedIsCopiedAnew(t *testing.T) {
	for _, base := range []record.Offset{0, 2} {
		scenario(t, func(c *cluster) {
			c.putSegments("a", "b", "c")
			c.stop(A)
			var refused, replaced atomic.Bool
			file := "data/t-0/" + logfile.Name(base, logfile.LogSuffix)
			c.hosts[A].fs.FailEvery(syscall.EACCES, func(op, name string) bool {
				if op == "rename" && (strings.HasSuffix(name, file) || strings.HasSuffix(name, "data/t-0")) {
					replaced.Store(true)
				}
				fails := op == "open" && strings.HasSuffix(name, file) && !replaced.Load()
				refused.CompareAndSwap(false, fails)
				return fails
			})
			c.heal()
			if c.expect("a", "b", "c"); !refused.Load() || !replaced.Load() {
				t.Errorf("segment %d: refused %v, replaced %v", base, refused.Load(), replaced.Load())
			}
		})
	}
}

// Whichever replica leads, no other can show that it is whole.
func TestCompactedLogsThatAllLoseTheirListsServeAgain(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.cleanable.dirty.ratio", "0.01"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact,delete"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "retention.exact", "true")) // so that segments are not merged
		c.putSegments("a=1", "b=1", "a=2", "c=1", "a=3", "d=1", "a=4")
		c.stop(C, B, A)
		for _, id := range []int32{A, B, C} {
			c.must(c.hosts[id].fs.Remove("data/t-0/" + logfile.SegmentList))
		}
		c.heal()
		if got := fmt.Sprint(table(c.converged("t"))); got != "map[a:4 b:1 c:1 d:1]" {
			t.Errorf("the table is %s", got)
		}
		if losses := c.image().Losses(); len(losses) != 1 || losses[0].Certain {
			t.Errorf("the losses are %+v, want one that is possible", losses)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=1000")
}

// No run is long enough for a whole pass. keeps scrub I11
func TestTheScrubGoesOnAfterARestart(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.putSegments(slices.Repeat([]string{strings.Repeat("x", 50_000)}, 8)...)
		c.must(c.configure(kmsg.ConfigResourceTypeBroker, "", "log.scrub.io.max.bytes.per.second", "10000"))
		c.stop(C)
		file := "data/t-0/" + logfile.Name(6, logfile.LogSuffix)
		intact := must.Get(vfs.ReadFile(c.hosts[C].fs, file))
		c.must(vfs.WriteFile(c.hosts[C].fs, file, flipBit(slices.Clone(intact))))
		for run := 1; !bytes.Equal(must.Get(vfs.ReadFile(c.hosts[C].fs, file)), intact); run++ {
			if run > 6 {
				t.Fatal("the scrub never reaches the damage")
			}
			c.start(C)
			time.Sleep(15 * time.Second)
			c.stop(C)
		}
	})
}
