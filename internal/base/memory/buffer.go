package memory

import (
	"math/bits"
	"sync"
)

// A Buffer is reusable memory of a size class. Class n holds 4096<<n bytes plus ClassSlack, so that a batch of a round
// size fits together with its request header.
type Buffer struct {
	B     []byte
	class int8 // -1: it is not reused
}

const (
	classMin   = 12 // 4 KiB
	classCount = 16 // up to 128 MiB
	ClassSlack = 4096
	// BufferBytesMin is the size of class 0.
	BufferBytesMin = 1<<classMin + ClassSlack
)

var buffers [classCount]sync.Pool

// ClassFor returns the smallest class that holds n bytes.
func ClassFor(n int) int8 {
	n = max(n-ClassSlack, 1)
	c := bits.Len(uint(n-1)) - classMin
	return int8(min(max(c, 0), classCount-1))
}

// ClassSize returns the size of the buffers of a class.
func ClassSize(class int8) int { return 1<<(classMin+class) + ClassSlack }

// isReused reports whether a buffer for n bytes has a class. A small process cannot afford to round large buffers up, or to keep them.
func isReused(n int) bool {
	size := ClassSize(ClassFor(n))
	return n <= 1<<20 || (n <= size && int64(size) <= Limit()/24)
}

// BufferBytes returns the size of the buffer that GetBuffer(n) returns.
func BufferBytes(n int) int64 {
	if isReused(n) {
		return int64(ClassSize(ClassFor(n)))
	}
	return int64(n)
}

// GetBuffer takes a buffer that holds at least n bytes.
func GetBuffer(n int) *Buffer {
	if !isReused(n) {
		MakeRoom(n)
		return &Buffer{make([]byte, n), -1}
	}
	class := ClassFor(n)
	if b, ok := buffers[class].Get().(*Buffer); ok {
		return b
	}
	return &Buffer{make([]byte, ClassSize(class)), class}
}

// PutBuffer gives a buffer back. It accepts nil.
func PutBuffer(b *Buffer) {
	if b != nil && b.class >= 0 {
		buffers[b.class].Put(b)
	}
}
