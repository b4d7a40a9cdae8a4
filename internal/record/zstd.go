package record

import (
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"io"

	"github.com/klauspost/compress/zstd"
)

// A zstd frame declares the window that its reader needs. Java accepts up to 128 MiB, and a hostile frame can declare
// that without using it. So a payload is decompressed in the first of these ways that works:
//
//  1. in one step, into at most zstdOneStepBytes; this needs no window and suits nearly every batch, and is
//     not tried if the blocks of the frame suggest that it is larger
//  2. as a stream with a window of at most zstdWindow, once the memory budget has room
//  3. if it declares a larger window: in one step up to zstdWindow, and beyond that as a stream with
//     the large window, one payload at a time
//
// A process refuses a window that would take more than half of its memory.
const (
	zstdOneStepBytes     = 1<<20 + zstdBlock // the library uses a slower copy when less than a block is free
	zstdWindow           = hugeBufferBytes
	zstdWideWindow       = 128 << 20
	zstdFirstBufferBytes = 64 << 10
	zstdBlock            = 128 << 10 // the largest decompressed block
)

var (
	zstdDecompressors = pool[*zstdDecompressor]{new: func() *zstdDecompressor {
		return &zstdDecompressor{oneStep: newZstdDecoder(zstdWideWindow)}
	}}
	zstdStreams = pool[*zstd.Decoder]{new: func() *zstd.Decoder { return newZstdDecoder(zstdWindow) }}
)

// newZstdDecoder returns a decoder that starts no goroutine and accepts windows up to a size. Its DecodeAll never grows
// the buffer that it is given.
func newZstdDecoder(window uint64) *zstd.Decoder {
	d, err := zstd.NewReader(nil, zstd.WithDecoderConcurrency(1), zstd.WithDecoderLowmem(true),
		zstd.WithDecoderMaxWindow(window), zstd.WithDecoderMaxMemory(window), zstd.WithDecodeAllCapLimit(true))
	if err != nil {
		panic(err) // only options are refused
	}
	return d
}

type zstdDecompressor struct {
	blocks
	src     bytes.Reader
	oneStep *zstd.Decoder
	stream  *zstd.Decoder // nil if block holds everything
	wide    bool          // stream has the large window, and is not pooled
}

func (z *zstdDecompressor) reset(src []byte) error {
	z.block = nil
	head, err := firstZstdHeader(src)
	if err != nil {
		return err
	}
	limitBytes, wide := zstdOneStepBytes, head.WindowSize > zstdWindow
	if wide {
		limitBytes = zstdWindow
	}
	if wide || !looksLarge(src) {
		if fits, err := z.decodeAll(src, limitBytes); fits || err != nil {
			return err
		}
	}
	if head.WindowSize > zstdWideWindow {
		return &TooLargeError{Limit: zstdWindow, ForMemory: true}
	}
	window := zstdWindow
	if wide { // a later frame may have a wider window than the first
		window = max(int(head.WindowSize), min(zstdWideWindow, affordableBytes()))
	}
	if err := z.reserve(window); err != nil {
		return err
	}
	z.wide = wide
	if wide {
		z.stream = newZstdDecoder(uint64(window))
	} else {
		z.stream = zstdStreams.get()
	}
	z.src.Reset(src)
	return zstdError(z.stream.Reset(&z.src))
}

// decodeAll decompresses src into block, and reports whether it fits into limitBytes.
func (z *zstdDecompressor) decodeAll(src []byte, limitBytes int) (fits bool, _ error) {
	for _, capacity := range [...]int{min(max(cap(z.buf), zstdFirstBufferBytes), limitBytes), limitBytes} {
		buf, err := z.buffer(capacity)
		if err != nil {
			return false, err
		}
		out, err := z.oneStep.DecodeAll(src, buf[:0:capacity])
		if err == nil {
			z.block = out
			return true, nil
		}
		if !bufferTooSmall(err, capacity-len(out)) {
			return false, zstdError(err)
		}
		if capacity == limitBytes {
			break
		}
	}
	return false, nil
}

// looksLarge reports whether src is one frame that probably exceeds zstdOneStepBytes, so that an attempt in one step would be
// wasted. Producers stream, so their frames do not state a size, but they fill each block. A wrong guess costs only time.
func looksLarge(src []byte) bool {
	const blockHeaderBytes, checksumBytes, runLength = 3, 4, 1
	var head zstd.Header
	if len(src) <= zstdBlock || head.Decode(src) != nil || head.Skippable || head.HasFCS {
		return false
	}
	at, count := head.HeaderSize, 0
	for last := false; !last; count++ {
		if at+blockHeaderBytes > len(src) {
			return false
		}
		header := int(src[at]) | int(src[at+1])<<8 | int(src[at+2])<<16 // from the lowest bit: last, 2 of the type, 21 of the size
		size := header >> 3
		if header>>1&3 == runLength {
			size = 1
		}
		at, last = at+blockHeaderBytes+size, header&1 == 1
	}
	if head.HasCheckSum {
		at += checksumBytes
	}
	return at == len(src) && count > zstdOneStepBytes/zstdBlock+1 // the last block may be empty
}

// bufferTooSmall reports whether decoding failed because the buffer, with left bytes free, was too small. The library
// does not always say so, but then less than a block is free.
func bufferTooSmall(err error, left int) bool {
	return errors.Is(err, zstd.ErrDecoderSizeExceeded) || left <= zstdBlock
}

func (z *zstdDecompressor) Read(p []byte) (int, error) {
	if z.stream != nil {
		n, err := z.stream.Read(p)
		return n, zstdError(err)
	}
	if len(z.block) == 0 {
		return 0, io.EOF
	}
	n := copy(p, z.block)
	z.block = z.block[n:]
	return n, nil
}

func (z *zstdDecompressor) close() {
	if z.stream != nil {
		_ = z.stream.Reset(nil)
		if z.wide {
			z.stream.Close()
		} else {
			zstdStreams.put(z.stream)
		}
		z.stream = nil
	}
	z.src.Reset(nil)
	z.clear()
	zstdDecompressors.put(z)
}

// firstZstdHeader reads the header of the first frame that is not skippable.
func firstZstdHeader(src []byte) (zstd.Header, error) {
	for {
		var h zstd.Header
		if err := h.Decode(src); err != nil {
			return h, zstdError(err)
		}
		if h.SingleSegment { // such a frame names no window, and needs one for all its content
			h.WindowSize = h.FrameContentSize
		}
		if !h.Skippable {
			return h, nil
		}
		skip := int64(h.HeaderSize) + int64(h.SkippableSize)
		if skip > int64(len(src)) {
			return h, &FormatError{"zstd: a skippable frame runs past the end"}
		}
		src = src[skip:]
	}
}

func zstdError(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &FormatError{fmt.Sprintf("zstd: %v", err)}
}

// zstdLevelMax is the library's highest level that is used. The next one is 5 to 40 times slower, and takes 30 MB for each compressor.
const zstdLevelMax = zstd.SpeedBestCompression

// Kafka's levels go from -131072 to 22; the library has a few, which these stand for (zstd.EncoderLevelFromZstd).
var zstdCompressors [zstdLevelMax + 1]pool[*zstdCompressor]

// zstdDefaultLevel is Kafka's.
const zstdDefaultLevel = 3

// IsDefaultZstd reports whether a zstd level maps to the same library level as Kafka's default.
func IsDefaultZstd(level int) bool {
	return level == DefaultLevel || zstd.EncoderLevelFromZstd(level) == zstd.EncoderLevelFromZstd(zstdDefaultLevel)
}

// zstdWriteWindow is what Kafka's default level uses; a reader needs as much memory.
const zstdWriteWindow = 2 << 20

// zstdDefaultWriterBytes is about what a compressor of that level holds: its window, its tables and a block.
const zstdDefaultWriterBytes = 4 << 20

func init() {
	for i := range zstdCompressors {
		level := zstd.EncoderLevel(i)
		zstdCompressors[i].new = func() *zstdCompressor {
			w, err := zstd.NewWriter(nil, zstd.WithEncoderLevel(level), zstd.WithEncoderConcurrency(1),
				zstd.WithLowerEncoderMem(true), zstd.WithWindowSize(zstdWriteWindow), zstd.WithEncoderCRC(false),
				zstd.WithSingleSegment(false), zstd.WithZeroFrames(true))
			if err != nil {
				panic(err) // only options are refused
			}
			return &zstdCompressor{level: level, w: w}
		}
	}
}

type zstdCompressor struct {
	level zstd.EncoderLevel
	out   sink
	start int // where in out the frame begins
	w     *zstd.Encoder
}

func openZstdCompressor(level int, dst []byte) compressor {
	if level == DefaultLevel {
		level = zstdDefaultLevel
	}
	z := zstdCompressors[min(zstd.EncoderLevelFromZstd(level), zstdLevelMax)].get()
	z.out.b, z.start = dst, len(dst)
	z.w.Reset(&z.out)
	return z
}

func (z *zstdCompressor) Write(p []byte) (int, error) { return z.w.Write(p) }

func (z *zstdCompressor) size() int { return len(z.out.b) }

func (z *zstdCompressor) finish() ([]byte, error) {
	err := z.w.Close()
	out := z.out.b
	z.out.b = nil
	if err == nil {
		out = dropZstdContentSize(out, z.start)
	}
	zstdCompressors[z.level].put(z)
	return out, err
}

// dropZstdContentSize makes the frame at start look like Kafka's, which is streamed and knows no size beforehand; the
// library knows it for a frame of one block. Its header is
//
//	0       4            5          6                 the descriptor's bits 6-7 tell how long the size is: 0, 2, 4, 8
//	+-------+------------+----------+--------------+  bit 5: no window; 2: a checksum follows; 0-1: a dictionary.
//	| magic | descriptor |  window  | content size |  None of these three is set in what we write.
//	+-------+------------+----------+--------------+
func dropZstdContentSize(b []byte, start int) []byte {
	const descriptor, size = 4, 6
	f := b[start:]
	if len(f) < size || binary.LittleEndian.Uint32(f) != 0xfd2fb528 || f[descriptor]&0x3f != 0 {
		return b
	}
	log := f[descriptor] >> 6
	if log == 0 {
		return b
	}
	f[descriptor] = 0
	return append(b[:start+size], f[size+1<<log:]...)
}
