package simulation

import (
	"bytes"
	"errors"
	"os"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

const firstSegment = "data/t-0/00000000000000000000.log"

func (c *cluster) segment(id int32) []byte {
	data, _ := vfs.ReadFile(c.hosts[id].fs, firstSegment) // it is absent for a moment during a repair
	return data
}

// rot flips a bit of t's first segment in place, also under a running node.
func (c *cluster) rot(id int32, pos int) {
	guardtest.Expect(c.t, guard.LogCorrupt, guard.CopyAgain)
	f, err := c.hosts[id].fs.OpenFile(firstSegment, os.O_RDWR, 0)
	c.must(err)
	c.must(errorOf(f.WriteAt([]byte{c.segment(id)[pos] ^ 4}, int64(pos))))
	c.must(f.Close())
}

func (c *cluster) awaitSegment(id int32, want []byte) {
	c.t.Helper()
	c.await("the segment is repaired", func() bool { return bytes.Equal(c.segment(id), want) })
}

// Positions in the first batch of putLarge.
const inBaseOffset, inValue = 5, 100

// putLarge writes batches that each get an index entry, so that a start reads only the last.
func (c *cluster) putLarge() (values []string) {
	for _, letter := range "wxyz" {
		values = append(values, strings.Repeat(string(letter), 50_000))
	}
	c.put(values...)
	return values
}

func TestScenario09BitFlipAfterCleanStop(t *testing.T) {
	for name, victim := range map[string]int32{"leader": A, "follower": B} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				values := c.putLarge()
				c.stop(C, B, A)
				intact := c.segment(victim)
				c.rot(victim, inValue)
				c.start(A)
				c.awaitISR(A, A)
				time.Sleep(10 * time.Second) // the first repairs find no other replica
				if victim == A {
					c.shows(A, "/events?kind=repair-failed", "it is not running")
					c.shows(A, "/health", "broker 2 has not repaired t-0")
				}
				c.heal()
				c.awaitSegment(victim, intact)
				c.put("after")
				c.expect(append(values, "after")...)
				c.shows(C, "/events?topic=t", `"corrupt"`, "copied the damaged batches from broker")
				c.shows(C, "/events?topic=t&kind=truncate", "[]")
				c.shows(victim, "/metrics", "quire_scrub_repaired_segments_total 1", "quire_scrub_unrepaired_segments 0")
			})
		})
	}
}

func TestScrubSkipsAReplicaWithTheSameDamage(t *testing.T) {
	scenario(t, func(c *cluster) {
		values, intact := c.putLarge(), c.segment(A)
		time.Sleep(10 * time.Second)
		c.rot(A, inValue)
		c.rot(B, inValue)
		c.awaitSegment(A, intact)
		c.awaitSegment(B, intact)
		c.expect(values...)
	}, "log.scrub.interval.ms=20000")
}

// A fetch looks up an older batch in the file. It first reads a recent one while it sends the response.
func TestAFetchGetsABadSectorRepaired(t *testing.T) {
	for name, restarts := range map[string]bool{"lookup": true, "response": false} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				values, intact := c.putLarge(), c.segment(A)
				if restarts {
					c.stop(C, B, A)
					c.start(A)
					c.start(B)
				}
				time.Sleep(10 * time.Second) // the first pass is over
				replaced := false
				c.failEvery(A, syscall.EIO, func(op, name string) bool {
					replaced = replaced || op == "rename" && strings.Contains(name, firstSegment)
					return !replaced && op == "read" && strings.HasSuffix(name, firstSegment)
				})
				if _, err := c.fetch(A, "t", 0, nil); err == nil {
					t.Error("the fetch read the bad sector")
				}
				c.awaitSegment(A, intact)
				c.expect(values...)
			})
		})
	}
}

func TestReadersBringTheScrubForward(t *testing.T) {
	for name, read := range map[string]func(*cluster){
		"consumer": func(c *cluster) {
			c.rot(A, inBaseOffset)
			c.expectError(errorOf(c.fetch(A, "t", 0, nil)), kerr.KafkaStorageError)
		},
		"follower": func(c *cluster) {
			c.rot(A, inValue)
			c.start(C)
		},
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.stop(C)
				values, intact := c.putLarge(), c.segment(A)
				c.stop(B, A) // so that reads look at the file, not at the positions of recent appends
				c.start(A)
				c.start(B)
				time.Sleep(10 * time.Second) // the first pass is over
				read(c)
				c.awaitSegment(A, intact)
				c.expect(values...)
			})
		})
	}
}

// Each replica compacts on its own, so their gaps differ when the topic ceases to be compacted.
func TestGapsOfAnEarlierCompactionAreNoDamage(t *testing.T) {
	scenario(t, func(c *cluster) {
		set := func(key, value string) { c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", key, value)) }
		set("segment.ms", "1000")
		for range 4 {
			c.put("key=value")
			time.Sleep(2 * time.Second)
		}
		c.stop(C)
		set("cleanup.policy", "compact")
		c.await("A and B have compacted", func() bool { return len(c.logOf(A, "t")) == 2 && len(c.logOf(B, "t")) == 2 })
		set("cleanup.policy", "delete")
		c.start(C)
		c.awaitISR(A, A, B, C)
		time.Sleep(30 * time.Second)
		c.shows(A, "/events?kind=corrupt", "[]")
		if onA, onC := len(c.logOf(A, "t")), len(c.logOf(C, "t")); onA != 2 || onC != 4 {
			t.Errorf("A has %d records and C has %d, want 2 and 4", onA, onC)
		}
	}, scrubOften, "log.cleaner.enable=true", "log.cleaner.backoff.ms=3000")
}

func TestScrubFillsAHoleThatNoListShows(t *testing.T) {
	guardtest.Expect(t, guard.LogCorrupt, guard.CopyAgain)
	scenario(t, func(c *cluster) {
		c.putSegments("a", "b", "c", "d")
		c.stop(C)
		c.must(c.hosts[C].fs.Remove("data/t-0/" + logfile.SegmentList))
		c.must(c.hosts[C].fs.RemoveAll("data/t-0/" + logfile.SpareList))
		c.must(c.hosts[C].fs.Remove("data/t-0/" + logfile.Name(1, logfile.LogSuffix)))
		c.start(C)
		c.await("C has every record", func() bool { return len(c.logOf(C, "t")) == 4 })
	}, scrubOften)
}

// putSegments writes each text to a segment of its own.
func (c *cluster) putSegments(texts ...string) {
	c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "segment.ms", "1000"))
	for _, text := range texts {
		c.put(text)
		time.Sleep(2 * time.Second)
	}
}

// B has copied the gaps from A, so its own cleaner has no checkpoint.
func TestGapsThatAFollowerHasCopiedAreNoDamage(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.stop(B)
		c.putSegments("key=1", "key=2", "key=3", "key=4")
		c.stop(C)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact"))
		c.await("A has compacted", func() bool { return len(c.logOf(A, "t")) == 2 })
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "delete"))
		c.heal()
		time.Sleep(30 * time.Second)
		c.shows(B, "/events?kind=corrupt", "[]")
	}, scrubOften, "log.cleaner.enable=true", "log.cleaner.backoff.ms=3000")
}

// B's metadata is late: it shows B in the ISR, and permits no gap.
func TestGapsThatArriveBeforeTheirLimitAreNoDamage(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact"))
		c.putSegments("key=0")
		releaseMetadata, releaseRecords := c.starve(1, B), c.starve(A, B)
		c.putAs(acksOne, "key=1")
		c.awaitISR(A, A, C)
		c.putSegments("key=2", "key=3", "key=4")
		c.await("A has compacted", func() bool { return len(c.logOf(A, "t")) == 2 })
		releaseRecords()
		log := c.replica(B, "t").Log()
		c.await("B has copied the gap", func() bool { return log.EndOffset() == 5 })
		if limit := log.Limits().CompactedTo; limit > 1 {
			c.t.Fatalf("B knows that the log is compacted to %d", limit)
		}
		time.Sleep(30 * time.Second)
		releaseMetadata()
		c.heal()
		time.Sleep(30 * time.Second)
		c.shows(B, "/events?kind=corrupt", "[]")
	}, scrubOften, "log.cleaner.enable=true", "log.cleaner.backoff.ms=3000")
}

func TestALostListAndFirstSegmentHideNothing(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	for name, end := range map[string]func(*cluster, ...int32){"stopped": (*cluster).stop, "killed": (*cluster).kill} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.putSegments("a", "b", "c")
				c.stop(C, B)
				end(c, A)
				c.must(c.hosts[A].fs.RemoveAll("data/t-0/" + logfile.SegmentList))
				c.must(c.hosts[A].fs.RemoveAll("data/t-0/" + logfile.SpareList))
				for _, suffix := range logfile.SegmentSuffixes {
					c.must(c.hosts[A].fs.RemoveAll("data/t-0/" + logfile.Name(0, suffix)))
				}
				c.start(A)
				time.Sleep(20 * time.Second)
				c.heal()
				c.expect("a", "b", "c")
			})
		})
	}
}

func TestCorruptionThatOnlyTheCleanerMeetsIsRepaired(t *testing.T) {
	guardtest.Require(t, guard.Uncleanable)
	guardtest.Expect(t, guard.LossReport)
	scenario(t, func(c *cluster) {
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.insync.replicas", "1"))
		c.must(c.reassign("t", A))
		c.awaitISR(A, A)
		c.putSegments("key="+strings.Repeat("x", 100), "key=2", "key=3", "key=4")
		c.rot(A, inValue)
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact"))
		c.awaitWithin(5*time.Minute, "A has compacted", func() bool {
			time.Sleep(time.Second)
			return c.replica(A, "t").Log().Size() < 3*record.HeaderSize
		})
		if losses := c.image().Losses(); len(losses) != 1 {
			t.Errorf("the losses are %+v", losses)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=3000")
}

func TestASingleReplicaReportsOneRepair(t *testing.T) {
	guardtest.Require(t, guard.LogCorrupt, guard.LossReport)
	simulate(t, 1, func(c *cluster) {
		c.voters = 1
		c.launch(1)
		c.heal()
		c.must(c.create("t", []int32{1}, "min.insync.replicas=1"))
		c.putSegments("a", "b")
		c.stop(1)
		c.must(c.hosts[1].fs.Remove(firstSegment))
		c.start(1)
		time.Sleep(10 * time.Second)
		c.shows(1, "/metrics", "quire_scrub_repaired_segments_total 1\n")
	})
}

func TestAFileOfAnotherPartitionIsReplaced(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	for name, c := range map[string]struct {
		base   record.Offset
		values []string // of the other partition
	}{
		"a longer segment":   {0, []string{"longer", "y", "z"}},
		"one of equal size":  {1, []string{"x", "y", "z"}},
		"the active segment": {2, []string{"x", "y", "z"}},
	} {
		file, values := logfile.Name(c.base, logfile.LogSuffix), c.values
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.putSegments("a", "b", "c")
				c.must(c.create("other", []int32{A}, "segment.ms=1000", "min.insync.replicas=1"))
				for _, value := range values {
					time.Sleep(2 * time.Second)
					c.must(errorOf(c.produce(A, "other", plain, value)))
				}
				c.stop(A)
				content, err := vfs.ReadFile(c.hosts[A].fs, "data/other-0/"+file)
				c.must(errors.Join(err, vfs.WriteFile(c.hosts[A].fs, "data/t-0/"+file, content)))
				c.start(A)
				time.Sleep(10 * time.Second)
				c.expect("a", "b", "c")
			})
		})
	}
}

func TestASegmentFromBeforeACompactionBringsBackNoKey(t *testing.T) {
	guardtest.Require(t, guard.LogCorrupt, guard.CopyAgain)
	scenario(t, func(c *cluster) {
		c.put("gone=" + strings.Repeat("1", 1000))
		older := c.segment(A)
		c.putSegments("kept=1", "gone=", "kept=2")
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "delete.retention.ms", "1000"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "min.cleanable.dirty.ratio", "0.01"))
		c.must(c.configure(kmsg.ConfigResourceTypeTopic, "t", "cleanup.policy", "compact"))
		isGone := func(r stored) bool { return r.key == "gone" }
		c.await("A has removed the tombstone", func() bool {
			c.putSegments("kept=3") // only new records start a cleaning
			return !slices.ContainsFunc(c.logOf(A, "t"), isGone)
		})
		c.stop(A)
		c.must(vfs.WriteFile(c.hosts[A].fs, firstSegment, older))
		c.heal()
		if got := table(c.logOf(A, "t")); len(got) != 1 || got["kept"] != "3" {
			t.Errorf("SAFETY: the table is %v", got)
		}
	}, "log.cleaner.enable=true", "log.cleaner.backoff.ms=3000")
}
