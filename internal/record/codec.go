package record

import (
	"fmt"
	"io"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/memory"
)

// A Codec is how a batch's records are compressed; the numbers are those on the wire.
type Codec int8

const (
	None Codec = iota
	Gzip
	Snappy
	LZ4
	Zstd
)

var codecNames = [...]string{"none", "gzip", "snappy", "lz4", "zstd"}

// String is Kafka's name: none, gzip, snappy, lz4, zstd.
func (c Codec) String() string {
	if !c.known() {
		return fmt.Sprintf("unknown codec %d", int8(c))
	}
	return codecNames[c]
}

func (c Codec) known() bool { return c >= None && c <= Zstd }

// DefaultLevel stands for Kafka's default of each codec (gzip -1, lz4 9, zstd 3).
const DefaultLevel = -1 << 31

// A TooLargeError means that a payload decompresses to more than the limit.
type TooLargeError struct {
	Limit int
	// ForMemory means that the codec's block or window does not fit the memory limit.
	ForMemory bool
}

func (e *TooLargeError) Error() string {
	return fmt.Sprintf("records decompress to more than %d bytes", e.Limit)
}

// A decompressor streams the decompressed bytes of a payload. openDecompressor takes it from a pool and close returns
// it, after which neither it nor the payload is referenced. It starts no goroutine.
//
// Its memory is bounded whatever the payload claims: by a 32 KiB window for gzip, a 4 MiB block for lz4, a block's real
// size for snappy, and the windows in zstd.go. blocks.reserve refuses what the process cannot afford.
type decompressor interface {
	io.Reader
	// reset starts reading src. Malformed input is a *FormatError, here or in Read.
	reset(src []byte) error
	close()
}

// A compressor compresses what is written to it, and appends that to a slice.
type compressor interface {
	io.Writer
	// size returns the slice's length so far, without an unfinished block.
	size() int
	// finish ends the stream, returns the slice, and puts the compressor back into its pool.
	finish() ([]byte, error)
}

// A sink collects a compressor's output.
type sink struct{ b []byte }

func (s *sink) Write(p []byte) (int, error) {
	s.b = append(s.b, p...)
	return len(p), nil
}

// A pool is a typed sync.Pool. Clear a value's references before put.
type pool[T any] struct {
	p   sync.Pool
	new func() T
}

func (p *pool[T]) get() T {
	if v, ok := p.p.Get().(T); ok {
		return v
	}
	return p.new()
}

func (p *pool[T]) put(v T) {
	if !unpooled.Load() {
		p.p.Put(v)
	}
}

var unpooled atomic.Bool

// StopPooling ends the reuse of codecs in this process, for tests with testing/synctest. A zstd decoder has a channel,
// and the runtime crashes if that is used outside the bubble that made it.
func StopPooling() { unpooled.Store(true) }

// openDecompressor starts decompressing src. The codec must not be None.
func openDecompressor(c Codec, src []byte) (decompressor, error) {
	var in decompressor
	switch c {
	case Gzip:
		in = gzipDecompressors.get()
	case Snappy:
		in = snappyDecompressors.get()
	case LZ4:
		in = lz4Decompressors.get()
	case Zstd:
		in = zstdDecompressors.get()
	default:
		return nil, &FormatError{fmt.Sprintf("%v", c)}
	}
	if err := in.reset(src); err != nil {
		in.close()
		return nil, err
	}
	return in, nil
}

// openCompressor returns a compressor that appends to dst.
func openCompressor(c Codec, level int, dst []byte) (compressor, error) {
	switch c {
	case Gzip:
		return openGzipCompressor(level, dst)
	case Snappy:
		return openSnappyCompressor(dst), nil
	case LZ4:
		return openLZ4Compressor(level, dst), nil
	case Zstd:
		return openZstdCompressor(level, dst), nil
	}
	return nil, fmt.Errorf("record: unsupported codec %v", c)
}

// Compress appends src compressed to dst. level is the codec's own; DefaultLevel means Kafka's default.
func Compress(dst, src []byte, c Codec, level int) ([]byte, error) {
	if c == None {
		return append(dst, src...), nil
	}
	w, err := openCompressor(c, level, dst)
	if err != nil {
		return dst, err
	}
	if _, err := w.Write(src); err != nil {
		_, _ = w.finish()
		return dst, err
	}
	return w.finish()
}

// Decompress appends the decompressed src to dst. The error is a *TooLargeError beyond limit bytes, and a *FormatError
// if src is malformed. Snappy may be xerial-framed or raw.
func Decompress(dst, src []byte, c Codec, limit int) ([]byte, error) {
	if c == None {
		if len(src) > limit {
			return dst, &TooLargeError{Limit: limit}
		}
		return append(dst, src...), nil
	}
	return decompressAll(dst, limit, func() (decompressor, error) { return openDecompressor(c, src) })
}

// decompressAll appends a decompressed payload to dst. If it outgrows both dst and hugeBufferBytes, it is first
// measured without being kept, and then decompressed again into a buffer of its exact size. So refusing a payload above
// the limit takes little memory.
func decompressAll(dst []byte, limit int, open func() (decompressor, error)) ([]byte, error) {
	for {
		in, err := open()
		if err != nil {
			return dst, err
		}
		if s, ok := in.(*snappyDecompressor); ok {
			s.limit = limit
		}
		direct := min(limit, max(hugeBufferBytes, cap(dst)-len(dst)-1))
		out, err := readAll(dst, in, direct)
		if large, ok := err.(*TooLargeError); !ok || large.Limit == limit || large.ForMemory {
			in.close()
			return out, err
		}
		rest, err := io.CopyN(io.Discard, in, int64(limit-direct)) // readAll has consumed direct+1 bytes
		in.close()
		if err == nil {
			err = &TooLargeError{Limit: limit}
		}
		if err != io.EOF {
			return dst, err
		}
		dst = slices.Grow(dst, direct+int(rest)+2)
	}
}

// readAll appends all of in to dst, which grows with the bytes read and never by an announced size.
func readAll(dst []byte, in io.Reader, limit int) ([]byte, error) {
	start := len(dst)
	for {
		if len(dst) == cap(dst) {
			dst = append(dst, 0)[:len(dst)]
		}
		// Reading one byte beyond the limit shows whether it is exceeded.
		end := min(cap(dst), start+limit+1)
		n, err := in.Read(dst[len(dst):end])
		dst = dst[:len(dst)+n]
		switch {
		case len(dst)-start > limit:
			return dst[:start], &TooLargeError{Limit: limit}
		case err == io.EOF:
			return dst, nil
		case err != nil:
			return dst[:start], err
		}
	}
}

const (
	// pooledBufferMax is the largest buffer that is pooled and needs no claim of its own.
	pooledBufferMax = 2 << 20
	// hugeBufferBytes is the largest buffer that is allocated for a payload of unknown size.
	hugeBufferBytes = 8 << 20
)

// blocks holds the current decompressed block of a block-based codec.
type blocks struct {
	block []byte // the unread rest: part of buf, or of the payload if the block is stored uncompressed
	buf   []byte
	claim memory.Claim // for a buffer or window above pooledBufferMax
}

// reserve waits until the process has memory for a buffer of n bytes, however many clients send compression bombs.
// It refuses a buffer above affordableBytes.
func (b *blocks) reserve(n int) error {
	if n <= pooledBufferMax {
		return nil
	}
	if affordable := affordableBytes(); n > affordable {
		return &TooLargeError{Limit: affordable, ForMemory: true}
	}
	if b.claim.Bytes() == 0 {
		b.claim = memory.Process().Windows.Claim()
	}
	b.claim.Await(int64(n))
	return nil
}

// affordableBytes is the most that one decompressor may hold.
var affordableBytes = func() int { return int(min(memory.Limit()/2, math.MaxInt32)) }

// buffer returns buf with a length of n.
func (b *blocks) buffer(n int) ([]byte, error) {
	if cap(b.buf) < n {
		if err := b.reserve(n); err != nil {
			return nil, err
		}
		b.buf = make([]byte, n)
	}
	return b.buf[:n], nil
}

// clear frees large buffers and releases their claim.
func (b *blocks) clear() {
	b.block = nil
	if cap(b.buf) > pooledBufferMax {
		b.buf = nil
	}
	b.claim.Release()
}
