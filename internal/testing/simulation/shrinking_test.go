package simulation

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// The local logs of these topics lose records by design. A seed has at most one of them.
const (
	compactedTopic = "compacted"
	tieredTopic    = "tiered"
)

// shrinkingSettings are the broker settings for each.
var shrinkingSettings = map[string][]string{
	"":             {"log.cleaner.enable=false"},
	compactedTopic: {"log.cleaner.backoff.ms=1000"},
	tieredTopic: {"log.cleaner.enable=false", "remote.log.storage.system.enable=true", "remote.log.storage.url=file:///store", "remote.log.manager.task.interval.ms=1000",
		"rlmm.config.remote.log.metadata.topic.num.partitions=1", "log.retention.check.interval.ms=1000", "log.initial.task.delay.ms=0"},
}

// A shrinkingTopic has one idempotent producer, so each offset must hold textAt(offset).
type shrinkingTopic struct {
	*workload
	name         string
	acknowledged atomic.Int64 // one more record may be in flight
	firstSent    sync.Map     // when the producer first sent each offset, in ms
}

// Of each cycle of offsets, the first is deleted by the last, the second stays, and the others overwrite each other.
const cycle = 6

func textAt(offset int64) string {
	switch offset % cycle {
	case 0, 1:
		return fmt.Sprintf("%d=%[1]d", offset)
	case cycle - 1:
		return fmt.Sprintf("%d=", offset-(cycle-1))
	}
	return fmt.Sprint("hot=", offset)
}

// mayLack reports whether compaction may have removed an offset.
func (t *shrinkingTopic) mayLack(offset int64) bool {
	if t.name != compactedTopic || strings.HasSuffix(textAt(offset), "=") {
		return t.name == compactedTopic
	}
	key, _, _ := strings.Cut(textAt(offset), "=")
	for later := offset + 1; later <= min(offset+cycle, t.acknowledged.Load()); later++ {
		if strings.HasPrefix(textAt(later), key+"=") {
			return true
		}
	}
	return false
}

// shrinkingClients creates the topic, and returns its producer and its consumer.
func (w *workload) shrinkingClients(topic string, replicas []int32) []func() func() {
	if topic == compactedTopic {
		w.must(w.create(topic, replicas, "segment.ms=2000", "cleanup.policy=compact", "delete.retention.ms=1000", "min.cleanable.dirty.ratio=0.01"))
	} else {
		w.must(w.remote.MkdirAll("/store", 0o755))
		w.must(w.create(topic, replicas, "segment.ms=2000", "remote.storage.enable=true", "local.retention.ms=1000"))
	}
	t := &shrinkingTopic{workload: w, name: topic}
	return []func() func(){t.write, t.read}
}

func (t *shrinkingTopic) write() func() {
	p, err := t.initProducer(t.leader(t.name), nil)
	for ; err != nil && t.pause(100); p, err = t.initProducer(t.leader(t.name), nil) {
	}
	for leader := t.leader(t.name); t.pause(200); {
		t.firstSent.LoadOrStore(int64(p.sequence), time.Now().UnixMilli())
		offset, err := t.produce(leader, t.name, p, textAt(int64(p.sequence)))
		if err != nil {
			leader = t.leader(t.name)
			continue
		}
		if offset != int64(p.sequence) {
			t.t.Errorf("SAFETY: %s: record %d is acknowledged at offset %d", t.name, p.sequence, offset)
			break
		}
		p.sequence++
		t.acknowledged.Add(1)
	}
	return func() {
		t.await(t.name+" takes a write", func() bool { return errorOf(t.produce(t.leader(t.name), t.name, p, textAt(int64(p.sequence)))) == nil })
		t.acknowledged.Add(1)
	}
}

// read asks each replica in turn, and starts again when it has reached the end.
func (t *shrinkingTopic) read() func() {
	for turn, next := 0, int64(0); t.pause(300) && !t.t.Failed(); turn++ {
		replicas := append(slices.Clone(t.partition(t.name).Replicas), t.leader(t.name))
		if next = t.readFrom(replicas[turn%len(replicas)], next); next >= t.acknowledged.Load() {
			next = 0
		}
		if t.name == tieredTopic && turn%4 == 0 {
			t.checkLookup(int64(turn) % (t.acknowledged.Load() + 1))
		}
	}
	return func() {
		next, end := int64(0), t.acknowledged.Load()
		t.await("a consumer has read all of "+t.name, func() bool {
			next = t.readFrom(t.leader(t.name), next)
			return next >= end || t.t.Failed()
		})
		t.await("the replicas of "+t.name+" have caught up and shrunk", func() bool {
			return t.healthy() && !slices.ContainsFunc(t.partition(t.name).Replicas, func(id int32) bool { return !t.settled(id, end) })
		})
		for _, id := range t.partition(t.name).Replicas {
			t.checkLocal(id, end)
		}
	}
}

// checkLookup asks for the first record from the time at which an offset was first sent. It may find none that is committed.
func (t *shrinkingTopic) checkLookup(offset int64) {
	if sent, ok := t.firstSent.Load(offset); ok {
		got, err := t.offsetAt(t.leader(t.name), t.name, sent.(int64))
		if err == nil && got != offset && got != -1 {
			t.t.Errorf("SAFETY: %s: the time of offset %d leads to offset %d", t.name, offset, got)
		}
	}
}

// readFrom checks one fetch, and returns the offset of the next.
func (t *shrinkingTopic) readFrom(broker int32, offset int64) int64 {
	r, err := t.fetch(broker, t.name, offset, nil)
	if err != nil {
		return offset
	}
	records, end, err := decode(r.RecordBatches)
	if err != nil {
		t.t.Errorf("SAFETY: %s: %v", t.name, err)
	}
	t.checkRecords(broker, records, offset, end)
	return max(offset, end)
}

func (t *shrinkingTopic) checkRecords(broker int32, records []stored, from, to int64) {
	for offset := from; offset < to; offset++ {
		i := slices.IndexFunc(records, func(r stored) bool { return r.offset == offset })
		if i < 0 && !t.mayLack(offset) || i >= 0 && records[i].key+"="+records[i].value != textAt(offset) {
			t.t.Errorf("SAFETY: %s: offset %d should be %s, but broker %d has %v", t.name, offset, textAt(offset), broker, records)
			return
		}
	}
}

// settled reports whether a replica has all records committed, and has dropped the first if its segment is closed.
func (t *shrinkingTopic) settled(id int32, end int64) bool {
	p := t.replica(id, t.name)
	if int64(p.HighWatermark()) != end {
		return false
	}
	const surelyRolled = 30 // records, which take longer than segment.ms, also on slow links
	return end < surelyRolled || !slices.ContainsFunc(t.logOf(id, t.name), func(r stored) bool { return r.offset == 0 })
}

func (t *shrinkingTopic) checkLocal(id int32, end int64) {
	records := t.logOf(id, t.name)
	t.checkRecords(id, records, int64(t.replica(id, t.name).Log().LocalStartOffset()), end)
	for _, r := range records {
		tombstone := r.offset + cycle - 1
		if r.offset%cycle == 0 && tombstone < end && !slices.ContainsFunc(records, func(r stored) bool { return r.offset == tombstone }) {
			t.violation("%s: broker %d has offset %d without its tombstone", t.name, id, r.offset)
		}
	}
}

func TestReplicaMovedOffAndBack(t *testing.T) {
	for name, leave := range map[string]func(*cluster) (back func()){
		"stopped": func(c *cluster) func() { c.stop(C); return func() {} },
		"killed":  func(c *cluster) func() { c.kill(C); return func() {} },
		"cut off": func(c *cluster) func() { return c.net.isolate(C) },
	} {
		t.Run(name, func(t *testing.T) {
			scenario(t, func(c *cluster) {
				c.put("deleted=1", "kept=1")
				c.converged("t")
				back := leave(c)
				c.awaitISR(A, A, B)
				c.must(c.reassign("t", A, B))
				c.put("deleted=")
				hasDeleted := func(id int32) bool {
					return slices.ContainsFunc(c.logOf(id, "t"), func(r stored) bool { return r.key == "deleted" })
				}
				c.await("the tombstone has expired", func() bool { c.put("hot=1"); return !hasDeleted(A) })
				c.must(c.reassign("t", A, B, C))
				back()
				if c.heal(); hasDeleted(C) || c.logOf(C, "t")[0].key != "kept" {
					c.t.Fatalf("SAFETY: the replica that came back has %v", c.logOf(C, "t"))
				}
			}, compactQuickly...)
		})
	}
}

// A follower that gets no metadata does not learn that another replica has left the ISR.
func TestFollowerWithOutdatedMetadataKeepsTombstones(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("deleted=1")
		c.converged("t")
		release := c.net.hold(func(p packet) bool { return p.from == 1 && p.to == B && p.key == kmsg.Fetch })
		c.kill(C)
		c.awaitISR(A, A, B)
		c.put("deleted=")
		hasTombstone := func() bool {
			return slices.ContainsFunc(c.logOf(B, "t"), func(r stored) bool { return r.key == "deleted" && r.value == "" })
		}
		for range 12 { // less than its session
			c.put("hot=1")
			time.Sleep(500 * time.Millisecond)
		}
		if !hasTombstone() {
			c.t.Fatalf("SAFETY: the follower removed a tombstone that another replica lacks: %v", c.logOf(B, "t"))
		}
		release()
		c.heal()
		c.await("the tombstone has expired", func() bool { c.put("hot=1"); return !hasTombstone() })
	}, compactQuickly...)
}

var compactQuickly = []string{"log.cleanup.policy=compact", "log.roll.ms=1000", "log.cleaner.delete.retention.ms=1000",
	"log.cleaner.min.cleanable.ratio=0.01", "log.cleaner.backoff.ms=1000"}

func TestRestartKeepsTheCopyOfANewReplica(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.must(c.reassign("t", A, B))
		c.put("a=1", "b=1")
		c.await("the replica is gone", func() bool { return c.replica(C, "t") == nil })
		defer c.holdCalls(kmsg.AlterPartition, false)()
		c.must(c.reassign("t", A, B, C))
		time.Sleep(2 * time.Second)
		c.stop(C)
		defer c.starve(A, C)()
		if c.start(C); len(c.partition("t").Adding) != 1 || len(c.logOf(C, "t")) != 2 {
			c.t.Fatalf("after a restart the new replica of %+v has %v", *c.partition("t"), c.logOf(C, "t"))
		}
	}, compactQuickly...)
}

func TestFormerReplicaKeepsItsLogWithoutALeader(t *testing.T) {
	scenario(t, func(c *cluster) {
		c.put("a=1")
		c.converged("t")
		c.stop(C)
		c.must(c.reassign("t", A, B))
		c.must(c.reassign("t", A, B, C))
		c.stop(B, A)
		c.start(C)
		time.Sleep(2 * time.Second)
		if p := c.partition("t"); len(c.logOf(C, "t")) != 1 {
			c.t.Fatalf("SAFETY: the only running replica of %+v has %v", *p, c.logOf(C, "t"))
		}
		c.expect("1")
	}, compactQuickly...)
}
