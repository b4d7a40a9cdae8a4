package simulation

import (
	"fmt"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/invariants"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A volume limits the bytes that a host's fsyncs write in a second. A byte of the journal also pays for its copy in the segment,
// which a real kernel writes soon afterwards.
type volume struct {
	bytesPerSecond atomic.Int64 // 0 is no limit

	mu       sync.Mutex
	unsynced map[string]int // bytes, by file
	prepaid  int            // the bytes of segments that the journal has paid for
	free     time.Time      // when the queue ends
}

const (
	// volumeBurst is for how long a volume saves up its unused rate.
	volumeBurst = 100 * time.Millisecond
	// syncBytes is the least that an fsync costs. It stands for the limit on writes.
	syncBytes = 60_000
)

func (v *volume) wrote(name string, bytes int) {
	if v.bytesPerSecond.Load() == 0 {
		return
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	if v.unsynced == nil {
		v.unsynced = map[string]int{}
	}
	v.unsynced[name] += bytes
}

// sync returns how long the volume takes for what was written to a file.
func (v *volume) sync(name string) time.Duration {
	rate := v.bytesPerSecond.Load()
	if rate == 0 {
		return 0
	}
	v.mu.Lock()
	defer v.mu.Unlock()
	bytes, written := v.unsynced[name]
	if !written {
		return 0
	}
	delete(v.unsynced, name)
	if strings.Contains(name, ".quire-journal-") {
		v.prepaid += bytes
		bytes *= 2
	} else if strings.HasSuffix(name, ".log") {
		paid := min(bytes, v.prepaid)
		bytes, v.prepaid = bytes-paid, v.prepaid-paid
	}
	wait := max(-volumeBurst, time.Until(v.free)) + time.Duration(max(bytes, syncBytes))*time.Second/time.Duration(rate)
	v.free = time.Now().Add(wait)
	return max(0, wait) + time.Millisecond
}

// saturatingWrites has five batches of a partition in flight, as Java's producer does.
type saturatingWrites struct {
	stop func()

	mu           sync.Mutex
	acknowledged map[int64]string
}

const javaBatchBytes = 15_000

func (c *cluster) startSaturatingWrites(topic string) *saturatingWrites {
	w := &saturatingWrites{acknowledged: map[int64]string{}}
	var sent atomic.Int64
	var stops []func()
	for range 5 {
		stops = append(stops, repeat(time.Millisecond, func() {
			value := fmt.Sprint(sent.Add(1), strings.Repeat("x", javaBatchBytes))
			if offset, err := c.produce(A, topic, plain, value); err == nil {
				w.mu.Lock()
				defer w.mu.Unlock()
				w.acknowledged[offset] = value
			}
		}))
	}
	w.stop = func() {
		for _, stop := range stops {
			stop()
		}
	}
	return w
}

func (w *saturatingWrites) count() int {
	w.mu.Lock()
	defer w.mu.Unlock()
	return len(w.acknowledged)
}

// The replicas would get half of their volumes' rate with the journal alone, and little more if a follower did not gather what is in
// flight. A power cut of all ends the load. keeps journal J11
func TestReplicasWriteOnceOnLimitedVolumes(t *testing.T) {
	if !invariants.Enabled {
		t.Skip("a slow disk needs -tags invariants")
	}
	const rate, measured = 500_000, 20 * time.Second
	const wroteOnce = "the writes got over two thirds of the volumes' rate" // a replica can lose a trial by chance
	simulateSeeds(t, seeds.Plan{Default: 1, CI: 4, Long: 40}, seeds.Bounds{wroteOnce: seeds.AtLeast(0.8)}, func(c *cluster) {
		c.beginScenario("log.flush.interval.messages=1")
		for range 3 { // a quick group shows the journal what the disk can do
			c.must(errorOf(c.produce(A, "t", plain, "small")))
		}
		limit := func(bytesPerSecond int64) {
			for _, id := range []int32{A, B, C} {
				c.hosts[id].volume.bytesPerSecond.Store(bytesPerSecond)
			}
		}
		limit(rate)
		writes := c.startSaturatingWrites("t")
		defer writes.stop()
		time.Sleep(4 * time.Second)
		before := writes.count()
		time.Sleep(measured)
		share := float64((writes.count()-before)*javaBatchBytes) / measured.Seconds() / rate
		if c.t.Logf("the writes got %.2f of the volumes' rate", share); share > 0.68 {
			c.note(wroteOnce)
		}

		time.Sleep(upTo(c.random, time.Second))
		c.cutPower(A, B, C)
		writes.stop()
		limit(0)
		c.boot(A, B, C)
		c.heal()
		for _, r := range c.converged("t") {
			if writes.acknowledged[r.offset] == r.value {
				delete(writes.acknowledged, r.offset)
			}
		}
		if lost := writes.count(); lost > 0 {
			c.t.Errorf("SAFETY: %d acknowledged records are lost", lost)
		}
	})
}
