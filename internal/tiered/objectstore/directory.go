package objectstore

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"slices"
	"sync"

	"github.com/quire-log/quire/internal/base/vfs"
)

// directoryCallsMax bounds the threads that a hung network file system can block.
const directoryCallsMax = 64

// chunkBytes is how much one system call reads or writes: enough to make few calls, and little enough for the CPU's cache.
const chunkBytes = 256 << 10

var chunks = sync.Pool{New: func() any { return new([chunkBytes]byte) }}

// A directory is a Store that keeps each object in a file.
type directory struct {
	files vfs.FS
	root  string
	calls chan struct{} // a semaphore of directoryCallsMax
}

// run runs call on its own goroutine, with the file name of key. File I/O cannot be interrupted, so when the context ends,
// run returns and abandons the call.
func (d *directory) run(ctx context.Context, verb, key string, call func(ctx context.Context, name string, progress func()) error) error {
	name := path.Join(d.root, key)
	return withStallTimeout(ctx, verb, name, func(ctx context.Context, progress func()) error {
		select {
		case d.calls <- struct{}{}:
		case <-ctx.Done():
			return ctx.Err()
		}
		done := make(chan error, 1)
		go func() {
			err := d.checkRoot()
			if err == nil {
				err = call(ctx, name, progress)
			}
			done <- err
			<-d.calls
		}()
		select {
		case err := <-done:
			return err
		case <-ctx.Done():
			return ctx.Err()
		}
	})
}

// checkRoot fails if the store's directory does not exist. Otherwise a disk that is not mounted would look like an empty store.
func (d *directory) checkRoot() error {
	_, err := d.files.Stat(d.root)
	if errors.Is(err, fs.ErrNotExist) {
		return fmt.Errorf("the directory %s does not exist: mount its disk, or create it", d.root)
	}
	return err
}

func (d *directory) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	err := d.run(ctx, "writing", key, func(ctx context.Context, name string, progress func()) error {
		if err := d.files.MkdirAll(path.Dir(name), 0o755); err != nil {
			return err
		}
		f, err := d.files.OpenFile(name, os.O_RDWR|os.O_CREATE, 0o644)
		if err != nil {
			return err
		}
		// The file is not opened with O_TRUNC: the owner object is overwritten at the same size, and must not look missing meanwhile.
		info, err := d.files.Stat(name)
		if err == nil && info.Size() > content.Size() {
			err = f.Truncate(content.Size())
		}
		chunk := chunks.Get().(*[chunkBytes]byte)
		defer chunks.Put(chunk)
		const syncBytes = 64 << 20 // so that no single fsync looks like a stall
		in := progressReaderAt{content, ctx, progress}
		for pos := int64(0); pos < content.Size() && err == nil; pos += syncBytes {
			if _, err = io.CopyBuffer(io.NewOffsetWriter(f, pos), io.NewSectionReader(in, pos, syncBytes), chunk[:]); err == nil {
				err = f.Sync()
			}
		}
		err = errors.Join(err, f.Close())
		for err == nil && name != path.Dir(d.root) { // any directory up to the root may be new
			name = path.Dir(name)
			err = d.files.SyncDir(name)
		}
		return err
	})
	if err != nil {
		return err
	}
	return verify(ctx, d, key, content.Size(), checksum)
}

func (d *directory) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	var mu sync.Mutex // guards abandoned and the content of parts; never held during I/O
	abandoned := false
	defer func() {
		mu.Lock()
		defer mu.Unlock()
		abandoned = true
	}()
	parts = slices.Clone(parts)
	return d.run(ctx, "reading", key, func(ctx context.Context, name string, progress func()) (err error) {
		f, err := d.files.OpenFile(name, os.O_RDONLY, 0)
		if errors.Is(err, fs.ErrNotExist) {
			return DamagedError{err}
		}
		if err != nil {
			return err
		}
		defer func() { err = errors.Join(err, f.Close()) }()
		own := chunks.Get().(*[chunkBytes]byte) // the file is not read into parts directly, since an abandoned call must not write there
		defer chunks.Put(own)
		in := progressReaderAt{f, ctx, progress}
		for _, part := range parts {
			for chunk := range slices.Chunk(part, chunkBytes) {
				if n, err := in.ReadAt(own[:len(chunk)], pos); n < len(chunk) {
					if errors.Is(err, io.EOF) {
						return errShort
					}
					return err
				}
				mu.Lock()
				if !abandoned {
					copy(chunk, own[:])
				}
				mu.Unlock()
				pos += int64(len(chunk))
			}
		}
		return nil
	})
}

func (d *directory) Delete(ctx context.Context, key string) error {
	return d.run(ctx, "deleting", key, func(_ context.Context, name string, _ func()) error {
		if err := d.files.Remove(name); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		dir := path.Dir(name)
		if dir != d.root && d.files.Remove(dir) == nil { // Remove fails unless the directory is empty
			dir = path.Dir(dir)
		}
		if err := d.files.SyncDir(dir); !errors.Is(err, fs.ErrNotExist) {
			return err
		}
		return nil
	})
}

func (*directory) Close() {}
