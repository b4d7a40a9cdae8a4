package objectstore

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"net/url"
	"path"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/vfs"
)

// A Store holds objects by key. A key is a path with slashes. A Store is safe for concurrent use.
type Store interface {
	// Put writes an object whose CRC-32C is checksum.
	Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error
	// Read fills the parts, one after the other, from a position in an object.
	Read(ctx context.Context, key string, pos int64, parts ...[]byte) error
	Delete(ctx context.Context, key string) error
	// Close closes idle connections.
	Close()
}

// stallTimeout is how long a call may go without progress.
const stallTimeout = 20 * time.Second

var errStalled = fmt.Errorf("the store made no progress for %v", stallTimeout)

// These patterns match typos in a URL that would otherwise become part of the prefix, or of a parameter's value.
var (
	misplacedSpace     = lazy.Regexp(`^s3://[^/]*\s|\s/*(\?|$)|\?.*\s`)
	misplacedParameter = lazy.Regexp(`^s3://[^?]*([&;,\s](endpoint|region|path-style|sse|sse-kms-key-id)=|endpoint=http)`)
)

// A DamagedError means that the store answers, but an object is missing or corrupt.
type DamagedError struct{ Err error }

func (e DamagedError) Error() string { return e.Err.Error() }
func (e DamagedError) Unwrap() error { return e.Err }

var errShort = DamagedError{errors.New("the object is too short")}

// OwnerKey names the object that says which cluster uses the store.
const OwnerKey = "owner"

// ErrDeniedOrMissing marks a read that was denied, although the cause may be that the object does not exist.
var ErrDeniedOrMissing = errors.New(
	"the object may be missing: without the permission s3:ListBucket, S3 also answers that with Access Denied")

// Damaged reports whether err has a DamagedError.
func Damaged(err error) bool { return errors.As(err, new(DamagedError)) }

// Open returns the store of an s3:// or file:// URL, without contacting it.
func Open(address string, files vfs.FS) (Store, error) {
	if dir, ok := strings.CutPrefix(address, "file://"); ok && dir != "" {
		dir = fileurl.Name(dir)
		if !filepath.IsAbs(dir) && !path.IsAbs(dir) {
			if _, err := files.Stat(dir); errors.Is(err, fs.ErrNotExist) {
				return nil, fmt.Errorf("the relative directory %s does not exist; an absolute path needs three slashes: file:///%[1]s", dir)
			}
		}
		return &directory{files, path.Clean(dir), make(chan struct{}, directoryCallsMax)}, nil
	}
	u, err := url.Parse(address)
	switch {
	case strings.Contains(address, "@"):
		return nil, errors.New("the URL must not hold credentials: use AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY, a profile or a role")
	case misplacedSpace().MatchString(address):
		return nil, errors.New("the URL has a space outside the prefix, or at its end")
	case misplacedParameter().MatchString(address):
		return nil, errors.New(`the first parameter must follow a "?": s3://BUCKET/PREFIX?endpoint=URL&path-style=true`)
	case strings.Count(address, "?") > 1:
		return nil, errors.New(`the URL has a second "?": separate parameters with "&"`)
	case strings.Contains(address, "#"):
		return nil, errors.New(`the URL has a "#": a comment needs a line of its own`)
	case err != nil || u.Scheme != "s3" || u.Host == "":
		return nil, errors.New("expected s3://BUCKET/PREFIX or file://DIRECTORY")
	case strings.Contains(u.Host, ":"):
		return nil, errors.New("s3:// is followed by the bucket, not by the server: s3://BUCKET/PREFIX?endpoint=http://HOST:PORT")
	}
	return openBucket(u)
}

// Checksum updates a CRC-32C with p. The initial value is 0.
func Checksum(crc uint32, p []byte) uint32 {
	return crc32.Update(crc, crc32.MakeTable(crc32.Castagnoli), p)
}

// PutBytes is Put for an object in memory.
func PutBytes(ctx context.Context, s Store, key string, p []byte) error {
	return s.Put(ctx, key, io.NewSectionReader(bytes.NewReader(p), 0, int64(len(p))), Checksum(0, p))
}

var readBacks = sync.Pool{New: func() any { return new([1 << 20]byte) }}

// verify reads an object back, for a store that does not check what it receives. keeps I1
func verify(ctx context.Context, s Store, key string, size int64, checksum uint32) error {
	var crc uint32
	pooled := readBacks.Get().(*[1 << 20]byte)
	defer readBacks.Put(pooled)
	buf := pooled[:]
	for pos := int64(0); pos < size; pos += int64(len(buf)) {
		buf = buf[:min(int64(len(buf)), size-pos)]
		err := s.Read(ctx, key, pos, buf)
		if Damaged(err) {
			return errors.New(err.Error()) // drops the DamagedError: the write has failed, and no stored object is lost
		}
		if err != nil {
			return err
		}
		crc = Checksum(crc, buf)
	}
	if crc != checksum {
		return fmt.Errorf("%s was stored with checksum %08x instead of %08x", key, crc, checksum)
	}
	return nil
}

// Probe writes, reads and deletes a small object. Each caller has its own constant name, so that its next probe removes
// an object that arrived after a timeout.
func Probe(ctx context.Context, s Store, name string) error {
	key := "probe-" + name
	if err := PutBytes(ctx, s, key, []byte(key)); err != nil {
		return err
	}
	return errors.Join(verify(ctx, s, key, int64(len(key)), Checksum(0, []byte(key))), s.Delete(ctx, key))
}

// withStallTimeout runs call with a context that ends if call does not report progress for stallTimeout.
// It prefixes an error with verb and name. keeps I2
func withStallTimeout(ctx context.Context, verb, name string, call func(ctx context.Context, progress func()) error) error {
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	timer := time.AfterFunc(stallTimeout, func() { cancel(errStalled) })
	defer timer.Stop()
	if err := call(ctx, func() { timer.Reset(stallTimeout) }); err != nil {
		return fmt.Errorf("%s %s: %w", verb, name, cmp.Or(context.Cause(ctx), err))
	}
	return nil
}

// A progressReaderAt reports each read as progress, and fails once its context has ended.
type progressReaderAt struct {
	io.ReaderAt
	ctx      context.Context
	progress func()
}

func (s progressReaderAt) ReadAt(p []byte, pos int64) (int, error) {
	if err := s.ctx.Err(); err != nil {
		return 0, err
	}
	s.progress()
	return s.ReaderAt.ReadAt(p, pos)
}

// A progressReader reports each read as progress.
type progressReader struct {
	io.Reader
	progress func()
}

func (d progressReader) Read(p []byte) (int, error) {
	d.progress()
	return d.Reader.Read(p[:min(len(p), 1<<20)]) // a single large read could take longer than stallTimeout
}
