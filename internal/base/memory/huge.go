package memory

import (
	"context"
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync"
	"sync/atomic"
	"time"
	"weak"
)

const (
	// turnWaitMax bounds the wait of the first in line, because the holder of a batch may wait for it, or for a client.
	turnWaitMax = 30 * time.Second
	// turnInterval is the time between two collections that look for the end of a turn.
	turnInterval = 100 * time.Millisecond
	// slowTurnInterval replaces it once a reader has waited that long, because the holder has probably stalled.
	slowTurnInterval = time.Second
)

func isHuge(bytes int) bool { return int64(bytes) >= current().hardLimit/16 }

// MakeRoom collects garbage if allocating a huge buffer could otherwise exceed the limit. Go starts a collection only after such an
// allocation, and the kernel would not wait for its end.
func MakeRoom(bytes int) {
	if isHuge(bytes) {
		findRoom(bytes)
	}
}

// findRoom reports whether the process can afford more bytes, if necessary after a collection.
func findRoom(bytes int) bool {
	fits := func() bool {
		sample := []metrics.Sample{{Name: "/memory/classes/total:bytes"}, {Name: "/memory/classes/heap/released:bytes"}}
		metrics.Read(sample)
		held := int64(sample[0].Value.Uint64() - sample[1].Value.Uint64())
		return held+int64(bytes) <= current().hardLimit/4*3
	}
	if !fits() {
		debug.FreeOSMemory()
	}
	return fits()
}

// ForBatch allocates the memory into which a stored batch is read. Huge batches take turns if there is no room for all. keeps I9
func ForBatch(bytes int) []byte {
	if !isHuge(bytes) {
		return make([]byte, bytes)
	}
	return hugeBatches.allocate(bytes, findRoom)
}

// HurryAfter cuts the waits of ForBatch short from the end of ctx until the call of end. A node calls it for its stop.
// The readers cannot be refused instead, because a log takes a failed read for a failed disk. keeps I9
func HurryAfter(ctx context.Context) (end func()) { return hugeBatches.hurryAfter(ctx) }

var hugeBatches batchTurns

// batchTurns knows the huge batches in memory. The garbage collector ends their turns, so no reader has anything to release.
type batchTurns struct {
	mu   sync.Mutex // held by the first in line
	held []weak.Pointer[byte]

	stopping atomic.Int32 // the nodes that wait for their readers to end
}

func (t *batchTurns) hurryAfter(ctx context.Context) (end func()) {
	prevent := context.AfterFunc(ctx, func() { t.stopping.Add(1) })
	return func() {
		if !prevent() {
			t.stopping.Add(-1)
		}
	}
}

func (t *batchTurns) allocate(bytes int, hasRoom func(bytes int) bool) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.awaitTurn(bytes, hasRoom)
	b := make([]byte, bytes)
	t.held = append(t.held, weak.Make(&b[0]))
	return b
}

func (t *batchTurns) awaitTurn(bytes int, hasRoom func(bytes int) bool) {
	var looked time.Time
	for began := time.Now(); time.Since(began) < turnWaitMax; {
		if time.Since(began) <= slowTurnInterval || time.Since(looked) >= slowTurnInterval {
			looked = time.Now()
			// Each reader may yet write a changed copy of its batch.
			if hasRoom((2+t.countHeld())*bytes) || t.countHeld() == 0 {
				return
			}
		}
		time.Sleep(turnInterval) // also during a stop, so that the readers in line do not all allocate at once
		if t.stopping.Load() > 0 {
			return
		}
	}
}

func (t *batchTurns) countHeld() int {
	t.held = slices.DeleteFunc(t.held, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
	return len(t.held)
}
