package logfile

import (
	"sync"

	"github.com/quire-log/quire/internal/base/memory"
)

const (
	// ScanChunk is the read size of a scan of batch headers.
	ScanChunk = 64 << 10
	// RecoveryChunk is the read size when every byte is needed.
	RecoveryChunk = 1 << 20
	// PooledMax is the largest buffer that is pooled.
	PooledMax = 4 << 20
)

var smallBuffers, largeBuffers sync.Pool

// GetBuffer returns a buffer of at least n bytes, of its full length.
func GetBuffer(n int) *[]byte {
	pool := &smallBuffers
	if n > ScanChunk {
		pool = &largeBuffers
	}
	if b, ok := pool.Get().(*[]byte); ok {
		if len(*b) >= n {
			return b
		}
		pool.Put(b)
	}
	size := ScanChunk
	if n > ScanChunk {
		size = max(n, RecoveryChunk)
	}
	b := memory.ForBatch(size)
	return &b
}

// PutBuffer returns a buffer to its pool.
func PutBuffer(b *[]byte) {
	switch {
	case len(*b) > PooledMax:
	case len(*b) > ScanChunk:
		largeBuffers.Put(b)
	default:
		smallBuffers.Put(b)
	}
}
