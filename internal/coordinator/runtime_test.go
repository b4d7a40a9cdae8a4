package coordinator

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/must"
)

// A counter is a machine that adds numbers up: each record is one. It holds replies until the sum has reached what they ask for.
type counter struct {
	sum     int64
	offsets []int64
	markers []string
	waits   []counterWait
	due     time.Time
	images  int
	failed  []error
	ended   bool
}

type counterWait struct {
	least int64
	reply func(string)
}

func number(n int64) coordRecord {
	return coordRecord{[]byte("n"), binary.BigEndian.AppendUint64(nil, uint64(n))}
}

func (c *counter) replay(e *coordEntry) error {
	if len(e.value) != 8 {
		return errors.New("no number")
	}
	c.sum += int64(binary.BigEndian.Uint64(e.value))
	c.offsets = append(c.offsets, e.offset)
	return nil
}

func (c *counter) replayMarker(id int64, epoch int16, commit bool) {
	c.markers = append(c.markers, fmt.Sprint(id, epoch, commit))
}

func (c *counter) loaded(time.Time)                   {}
func (c *counter) onImage(time.Time, *metadata.Delta) { c.images++ }
func (c *counter) nextTimer() (time.Time, bool)       { return c.due, !c.due.IsZero() }
func (c *counter) unload()                            { c.ended = true; c.answer(1<<62, "unloaded") }
func (c *counter) tick(now time.Time) effect          { c.due = time.Time{}; return c.add(1000) }
func (c *counter) add(n int64) effect                 { return c.addThen(n, nil) }
func (c *counter) addThen(n int64, f func(error)) effect {
	return effect{records: []coordRecord{number(n)}, then: f}
}

func (c *counter) answer(sum int64, what string) {
	c.waits = slices.DeleteFunc(c.waits, func(w counterWait) bool {
		if w.least > sum {
			return false
		}
		w.reply(what)
		return true
	})
}

// counters runs counters over a topic of a node.
func counters(t *testing.T, changes ...func(*storage.Config)) (*broker, *shards[*counter], *vfs.Mem) {
	t.Helper()
	fs, settings := vfs.NewMem(), storage.DefaultConfig()
	for _, change := range changes {
		change(&settings)
	}
	n := newBroker(t, fs, "data", settings)
	n.createTopic("counted", 2)
	s := &shards[*counter]{
		topic: "counted", node: n.id, sequence: 0, loadBuffer: 1 << 20, log: n.log,
		commitTimeout: 5 * time.Second,
		make:          func(*shard[*counter]) *counter { return &counter{} },
		find:          func(p int32) *replica.Partition { return n.replicas.Partition("counted", p) },
	}
	s.run(n.image.Load())
	t.Cleanup(s.close)
	s.await(t)
	return n, s, fs
}

// await waits until all shards are loaded.
func (c *shards[M]) await(t testing.TB) {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		loading := slices.ContainsFunc(c.all(), func(s *shard[M]) bool {
			s.mu.Lock()
			defer s.mu.Unlock()
			return s.state == shardLoading
		})
		if !loading {
			return
		}
		if time.Since(begin) > time.Minute {
			t.Fatal("shards do not load")
		}
	}
}

// add lets a counter add, and returns its sum once it is committed.
func add(c *shards[*counter], partition int32, n int64) (int64, error) {
	sum, code := execute(context.Background(), c, partition, func(m *counter, _ time.Time, reply func(int64)) effect {
		return m.addThen(n, func(err error) {
			if err != nil {
				m.failed = append(m.failed, err)
			}
			reply(m.sum)
			m.answer(m.sum, "reached")
		})
	})
	if code != nil {
		return 0, code
	}
	return sum, nil
}

// state reads a counter.
func state(t *testing.T, c *shards[*counter], partition int32) counter {
	t.Helper()
	for begin := time.Now(); ; time.Sleep(time.Millisecond) {
		m, code := execute(context.Background(), c, partition, func(m *counter, _ time.Time, reply func(counter)) effect {
			reply(*m)
			return effect{}
		})
		if code == nil {
			return m
		}
		if code != kerr.CoordinatorLoadInProgress || time.Since(begin) > time.Minute {
			t.Fatal(code)
		}
	}
}

// Many at once: each is in the log, in the order in which the machine saw it, and a load gives the same machine.
func TestShardManyEvents(t *testing.T) {
	n, c, _ := counters(t)
	var wait sync.WaitGroup
	for range 50 {
		wait.Go(func() {
			for range 40 {
				if _, err := add(c, 0, 1); err != nil {
					t.Error(err)
				}
			}
		})
	}
	wait.Wait()
	m := state(t, c, 0)
	if m.sum != 2000 || len(m.offsets) != 2000 {
		t.Errorf("sum %d of %d records", m.sum, len(m.offsets))
	}
	log := n.replicas.Partition("counted", 0).Log()
	if end := log.EndOffset(); end != 2000 || !slices.IsSorted(m.offsets) || m.offsets[1999] != 1999 {
		t.Errorf("the log ends at %d, the last record was thought to be at %d", end, m.offsets[len(m.offsets)-1])
	}
	again := &shards[*counter]{topic: c.topic, node: c.node, loadBuffer: 1000, log: c.log, make: c.make, find: c.find}
	again.run(n.image.Load())
	defer again.close()
	again.await(t)
	if l := state(t, again, 0); l.sum != m.sum || !slices.Equal(l.offsets, m.offsets) {
		t.Errorf("loaded: sum %d of %d records", l.sum, len(l.offsets))
	}
}

// The bytes of a batch: no producer, base sequence 0, times as of now; a transactional one has its producer.
func TestShardBatches(t *testing.T) {
	n, c, _ := counters(t)
	if _, err := add(c, 1, 7); err != nil {
		t.Fatal(err)
	}
	_, code := execute(t.Context(), c, 1, func(m *counter, _ time.Time, reply func(bool)) effect {
		e := m.addThen(8, func(error) { reply(true) })
		e.producer = &coordProducer{42, 3}
		return e
	})
	if code != nil {
		t.Fatal(code)
	}
	p := n.replicas.Partition("counted", 1)
	marker := record.AppendEndTxnMarker(nil, 42, 3, true, 5, time.Now().UnixMilli())
	if err := c.appendMarker(1, coordProducer{42, 3}, true, marker, storage.AppendOptions{Origin: storage.FromCoordinator}); err != nil {
		t.Fatal(err)
	}
	if m := state(t, c, 1); fmt.Sprint(m.markers, m.offsets) != "[42 3 true] [0 1]" {
		t.Errorf("markers %v, offsets %v", m.markers, m.offsets)
	}
	d, err := p.Log().Read(0, storage.ReadOptions{MaxBytes: 1 << 20, Limit: p.Log().EndOffset()})
	if err != nil {
		t.Fatal(err)
	}
	defer d.Release()
	b := make([]byte, d.Size)
	d.Regions[0].File.ReadAt(b, d.Regions[0].Pos)
	var got []string
	for len(b) > 0 {
		x, err := record.FirstBatch(b)
		if err != nil {
			t.Fatal(err)
		}
		if age := time.Since(time.UnixMilli(x.MaxTimestamp())); age < -time.Second || age > time.Minute {
			t.Errorf("a batch's time is %v old", age)
		}
		got = append(got, fmt.Sprint(x.BaseOffset(), x.ProducerID(), x.ProducerEpoch(), x.BaseSequence(), x.IsTransactional(), x.IsControl()))
		b = b[len(x):]
	}
	want := []string{"0 -1 -1 0 false false", "1 42 3 0 true false", "2 42 3 -1 true true"}
	if !slices.Equal(got, want) {
		t.Errorf("batches\n%s\nwant\n%s", strings.Join(got, "\n"), strings.Join(want, "\n"))
	}
}

// More than a batch may hold goes into several; one record that none holds is refused, and changes nothing.
func TestShardLargeEffects(t *testing.T) {
	n, c, _ := counters(t, func(c *storage.Config) { c.MaxMessageBytes = 500 })
	many := make([]coordRecord, 100)
	for i := range many {
		many[i] = number(1)
	}
	put := func(records []coordRecord) error {
		err, code := execute(t.Context(), c, 0, func(m *counter, _ time.Time, reply func(error)) effect {
			return effect{records: records, then: reply}
		})
		if code != nil {
			return code
		}
		return err
	}
	if err := put(many); err != nil {
		t.Fatal(err)
	}
	if m := state(t, c, 0); m.sum != 100 || m.offsets[99] != 99 {
		t.Errorf("sum %d", m.sum)
	}
	if err := put([]coordRecord{{[]byte("n"), make([]byte, 600)}}); coordinatorCode(err) != kerr.UnknownServerError {
		t.Errorf("a record that fits no batch: %v", err)
	}
	if end := n.replicas.Partition("counted", 0).Log().EndOffset(); end != 100 {
		t.Errorf("the log ends at %d", end)
	}
	if _, err := add(c, 0, 1); err != nil {
		t.Error(err)
	}
}

// occupy makes a shard queue its events until the test runs its rounds. The goroutine that sent the last reply may still have the shard.
func occupy(t *testing.T, s *shard[*counter]) {
	t.Helper()
	must.Eventually(t, "the shard is idle", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		wasIdle := !s.busy
		s.busy = true
		return wasIdle
	})
}

// A full disk: nobody is told of what was not written, the machine forgets it, and goes on once there is room.
func TestShardFullDisk(t *testing.T) {
	_, c, fs := counters(t)
	for range 3 {
		if _, err := add(c, 0, 1); err != nil {
			t.Fatal(err)
		}
	}
	fs.SetCapacity(1)
	// Several at once share an append, which fails: each is refused, and the machine is loaded anew.
	s, _ := c.shard(0)
	occupy(t, s)
	var wait sync.WaitGroup
	for range 8 {
		wait.Go(func() {
			if _, err := add(c, 0, 1); err == nil {
				t.Error("added on a full disk")
			}
		})
	}
	must.Eventually(t, "eight wait", func() bool {
		s.mu.Lock()
		defer s.mu.Unlock()
		isTick := func(e *event[*counter]) bool { return e.ticks } // the one that follows the load may be late
		return len(slices.DeleteFunc(slices.Clone(s.queue), isTick)) == 8
	})
	for s.round() {
	}
	wait.Wait()
	if m := state(t, c, 0); m.sum != 3 {
		t.Errorf("sum %d after a full disk", m.sum)
	}
	fs.SetCapacity(-1)
	if sum, err := add(c, 0, 1); err != nil || sum != 4 {
		t.Errorf("sum %d, %v", sum, err)
	}
}

// Replies that are held are given when their time has come, by timers too; the end of the shard answers the rest.
func TestShardHeldReplies(t *testing.T) {
	_, c, _ := counters(t)
	hold := func(least int64) chan string {
		done := make(chan string, 1)
		go func() {
			what, code := execute(t.Context(), c, 0, func(m *counter, _ time.Time, reply func(string)) effect {
				m.waits = append(m.waits, counterWait{least, reply})
				return effect{}
			})
			if code != nil {
				what = code.Message
			}
			done <- what
		}()
		must.Eventually(t, "one waits", func() bool { return len(state(t, c, 0).waits) > 0 })
		return done
	}
	ten := hold(10)
	add(c, 0, 9)
	add(c, 0, 1)
	if what := <-ten; what != "reached" {
		t.Error(what)
	}
	_, code := execute(t.Context(), c, 0, func(m *counter, now time.Time, reply func(bool)) effect {
		m.due = golden.StepWallClock(t, now, time.Hour).Add(5 * time.Millisecond) // the clock is then set back
		reply(true)
		return effect{}
	})
	if code != nil {
		t.Fatal(code)
	}
	must.Eventually(t, "the timer has fired", func() bool { return state(t, c, 0).sum == 1010 })
	never := hold(1 << 40)
	c.close()
	if what := <-never; what != "unloaded" {
		t.Error(what)
	}
	if _, err := add(c, 0, 1); err != kerr.CoordinatorNotAvailable {
		t.Errorf("after the end: %v", err)
	}
}

// Whose turn has gone waits no longer; what it asked for still happens.
func TestShardContextEnds(t *testing.T) {
	_, c, _ := counters(t)
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	_, code := execute(ctx, c, 0, func(m *counter, _ time.Time, reply func(string)) effect {
		m.waits = append(m.waits, counterWait{1, reply})
		return effect{}
	})
	if code != kerr.RequestTimedOut {
		t.Error(code)
	}
	add(c, 0, 1)
	if m := state(t, c, 0); len(m.waits) != 0 {
		t.Error("still held")
	}
}

// Partitions that nobody leads here, and topics that are not there.
func TestShardsElsewhere(t *testing.T) {
	n, c, _ := counters(t)
	if _, err := add(c, 7, 1); err != kerr.NotCoordinator {
		t.Error(err)
	}
	n.createTopic("other", 1)
	d := &metadata.Delta{Before: n.image.Load(), After: n.image.Load()}
	c.apply(n.image.Load(), d)
	must.Eventually(t, "the image is there", func() bool { return state(t, c, 0).images > 0 })
	c.apply(metadata.Empty(), d)
	if _, err := add(c, 0, 1); err != kerr.NotCoordinator {
		t.Error(err)
	}
	c.apply(n.image.Load(), d)
	c.await(t)
	if m := state(t, c, 0); m.sum != 0 {
		t.Errorf("sum %d", m.sum)
	}
}

// A shard stays busy for as long as its disk hangs. Its timer must not fill the queue meanwhile.
func TestBusyShardGetsOneTick(t *testing.T) {
	_, c, _ := counters(t)
	busy, idle := c.all()[0], c.all()[1]
	state(t, c, 0)
	entered, release := make(chan struct{}), make(chan struct{})
	defer close(release)
	go busy.enqueue(&event[*counter]{decide: func(*counter, time.Time) effect {
		close(entered)
		<-release
		return effect{}
	}})
	<-entered
	busy.due.Store(0)
	for round := int64(1); round <= 5; round++ { // each tick of the other shard is a round of the timer loop
		idle.enqueue(&event[*counter]{decide: func(m *counter, now time.Time) effect { m.due = now; return effect{} }})
		for state(t, c, 1).sum < 1000*round {
			runtime.Gosched()
		}
	}
	busy.mu.Lock()
	defer busy.mu.Unlock()
	if n := len(busy.queue); n < 1 || n > 2 { // the tick that follows the load may be late
		t.Errorf("%d ticks are queued, want one", n)
	}
}

// The fsync that a failed append asked for is not carried over to the next append.
func TestShardForgetsTheSyncOfAFailedAppend(t *testing.T) {
	_, c, fs := counters(t, func(c *storage.Config) { c.MaxMessageBytes = 500 })
	s, _ := c.shard(0)
	tooLarge := &event[*counter]{decide: func(*counter, time.Time) effect {
		return effect{records: []coordRecord{{[]byte("n"), make([]byte, 600)}}, sync: true}
	}}
	s.enqueue(tooLarge) // after a failure, each event has an append of its own
	var syncs atomic.Int32
	fs.FailEvery(errors.New("unused"), func(op, name string) bool {
		if op == "sync" && strings.Contains(name, "counted-0") {
			syncs.Add(1)
		}
		return false
	})
	occupy(t, s)
	s.enqueue(tooLarge)
	s.enqueue(&event[*counter]{decide: func(m *counter, _ time.Time) effect { return m.add(1) }})
	for s.round() {
	}
	if sum := state(t, c, 0).sum; sum != 1 {
		t.Fatalf("sum %d", sum)
	}
	if n := syncs.Load(); n > 0 {
		t.Errorf("%d fsyncs for an append that asked for none", n)
	}
}

// A shard whose load failed answers NOT_COORDINATOR, as Kafka's does, is not listed as empty, and serves once a later load succeeds.
func TestShardWithAnUnreadableLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, c, _ := counters(t)
		must.Get(add(c, 0, 7))
		c.close()
		var readable atomic.Bool
		again := &shards[*counter]{topic: c.topic, node: c.node, loadBuffer: 1000, log: c.log, make: c.make, commitTimeout: time.Second}
		again.find = func(p int32) *replica.Partition {
			if !readable.Load() {
				return nil
			}
			return c.find(p)
		}
		again.run(n.image.Load())
		defer again.close()
		synctest.Wait()
		if _, err := add(again, 0, 1); !errors.Is(err, kerr.NotCoordinator) {
			t.Errorf("after a failed load: %v", err)
		}
		if sums, err := peekAll(again, func(m *counter, _ time.Time) []int64 { return []int64{m.sum} }); err == nil {
			t.Errorf("a listing has %v, and does not say what it lacks", sums)
		}
		readable.Store(true)
		time.Sleep(loadRetryAfter) // simulated
		synctest.Wait()
		if sum, err := add(again, 0, 1); err != nil || sum != 8 {
			t.Errorf("after the next load: sum %d, %v", sum, err)
		}
	})
}
