package record

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"
	"strings"

	"github.com/klauspost/compress/flate"
	"github.com/klauspost/compress/gzip"
)

var gzipDecompressors = pool[*gzipDecompressor]{new: func() *gzipDecompressor { return &gzipDecompressor{} }}

type gzipDecompressor struct {
	src   bytes.Reader
	r     gzip.Reader
	ended bool
	// padded means that bytes follow the last member.
	padded bool
}

func (g *gzipDecompressor) reset(src []byte) error {
	g.src.Reset(src)
	g.padded = false
	err := g.nextMember()
	if err == io.EOF { // an empty payload is not a gzip stream
		err = io.ErrUnexpectedEOF
	}
	return gzipError(err)
}

func (g *gzipDecompressor) nextMember() error {
	err := g.r.Reset(&g.src)
	g.r.Multistream(false)
	g.ended = err != nil
	return err
}

// Read goes on to a further member of the stream, as Java does. Like Java, it ignores anything else that follows, such as padding.
func (g *gzipDecompressor) Read(p []byte) (int, error) {
	for !g.ended {
		n, err := g.r.Read(p)
		if err != io.EOF {
			return n, gzipError(err)
		}
		g.ended = g.src.Len() == 0
		g.padded = !g.ended && g.nextMember() != nil
		if n > 0 {
			return n, nil
		}
	}
	return 0, io.EOF
}

func (g *gzipDecompressor) close() {
	g.src.Reset(nil)
	gzipDecompressors.put(g)
}

func gzipError(err error) error {
	if err == nil || err == io.EOF {
		return err
	}
	return &FormatError{fmt.Sprintf("gzip: %s", strings.TrimPrefix(err.Error(), "gzip: "))}
}

// gzipHeader is the header that Java writes: deflate, no flags, no time, no level, unknown system. The library's header
// would include the level.
const gzipHeader = "\x1f\x8b\x08\x00\x00\x00\x00\x00\x00\xff"

// Levels of gzip are 1 to 9, and -1 for zlib's default.
var gzipCompressors [9 + 2]pool[*gzipCompressor]

func init() {
	for i := range gzipCompressors {
		gzipCompressors[i].new = func() *gzipCompressor {
			w, err := flate.NewWriter(nil, i-1)
			if err != nil {
				panic(err) // only an unknown level is an error
			}
			return &gzipCompressor{level: i - 1, w: w}
		}
	}
}

type gzipCompressor struct {
	level int
	out   sink
	w     *flate.Writer
	crc   uint32
	bytes uint32
}

func openGzipCompressor(level int, dst []byte) (compressor, error) {
	if level == DefaultLevel {
		level = -1
	}
	if level < -1 || level > 9 {
		return nil, fmt.Errorf("record: gzip level %d", level)
	}
	g := gzipCompressors[level+1].get()
	g.out.b = append(dst, gzipHeader...)
	g.crc, g.bytes = 0, 0
	g.w.Reset(&g.out)
	return g, nil
}

func (g *gzipCompressor) Write(p []byte) (int, error) {
	g.crc = crc32.Update(g.crc, crc32.IEEETable, p)
	g.bytes += uint32(len(p))
	return g.w.Write(p)
}

func (g *gzipCompressor) size() int { return len(g.out.b) }

func (g *gzipCompressor) finish() ([]byte, error) {
	err := g.w.Close()
	out := binary.LittleEndian.AppendUint32(g.out.b, g.crc)
	out = binary.LittleEndian.AppendUint32(out, g.bytes)
	g.out.b = nil
	gzipCompressors[g.level+1].put(g)
	return out, err
}
