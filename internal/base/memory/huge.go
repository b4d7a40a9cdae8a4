package memory

import (
	"runtime/debug"
	"runtime/metrics"
	"slices"
	"sync"
	"time"
	"weak"
)

const (
	// turnWaitMax bounds the wait of the first in line, because the holder of a batch may wait for it, or for a client.
	turnWaitMax = 30 * time.Second
	// turnInterval is the time between two collections that look for the end of a turn.
	turnInterval = 100 * time.Millisecond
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

var hugeBatches batchTurns

// batchTurns knows the huge batches in memory. The garbage collector ends their turns, so no reader has anything to release.
type batchTurns struct {
	mu   sync.Mutex // held by the first in line
	held []weak.Pointer[byte]
}

func (t *batchTurns) allocate(bytes int, hasRoom func(bytes int) bool) []byte {
	t.mu.Lock()
	defer t.mu.Unlock()
	for began := time.Now(); time.Since(began) < turnWaitMax; time.Sleep(turnInterval) {
		// Each reader may yet write a changed copy of its batch.
		if hasRoom((2+t.countHeld())*bytes) || t.countHeld() == 0 {
			break
		}
	}
	b := make([]byte, bytes)
	t.held = append(t.held, weak.Make(&b[0]))
	return b
}

func (t *batchTurns) countHeld() int {
	t.held = slices.DeleteFunc(t.held, func(p weak.Pointer[byte]) bool { return p.Value() == nil })
	return len(t.held)
}
