package vfs

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
)

// A limitedFS counts open files and refuses more than limit.
type limitedFS struct {
	FS
	limit int64
	open  atomic.Int64
}

type limitedFile struct {
	File
	fs *limitedFS
}

func (l *limitedFS) OpenFile(name string, flag int, perm fs.FileMode) (File, error) {
	if l.open.Load() >= l.limit {
		return nil, syscall.EMFILE
	}
	f, err := l.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	l.open.Add(1)
	return limitedFile{f, l}, nil
}

func (f limitedFile) Close() error {
	f.fs.open.Add(-1)
	return f.File.Close()
}

// createFiles creates n files in dir, each holding its number.
func createFiles(t *testing.T, fsys FS, dir string, n int) (files []File) {
	t.Helper()
	for i := range n {
		err := fsys.MkdirAll(dir, 0o755)
		f, openErr := fsys.OpenFile(fmt.Sprint(dir, "/", i), os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
		if err = errors.Join(err, openErr); err == nil {
			_, err = f.WriteAt([]byte{byte(i)}, 0)
		}
		if err != nil {
			t.Fatal(err)
		}
		files = append(files, f)
	}
	return files
}

func TestCacheFollowsNames(t *testing.T) {
	for _, limits := range [][2]int{{16, 1000}, {1000, 16}} { // bounded by the cache, then by the system
		under := &limitedFS{FS: NewMem(), limit: int64(limits[1])}
		c := NewCache(under, limits[0])
		files := createFiles(t, c, "/a", 100)
		if n := under.open.Load(); n > 16 {
			t.Errorf("%d descriptors", n)
		}
		var readers sync.WaitGroup
		read := func() {
			for i := range 1000 {
				var b [1]byte
				if _, err := files[i%100].ReadAt(b[:], 0); err != nil || int(b[0]) != i%100 {
					t.Errorf("file %d: %v, %v", i%100, b, err)
					return
				}
			}
		}
		readers.Go(read)
		readers.Go(read)
		err := errors.Join(c.Rename("/a/1", "/a/2"), c.Remove("/a/3"), c.Rename("/a", "/b"), c.Rename("/b/4", "/b/3"))
		readers.Wait()
		read()
		for _, f := range files {
			err = errors.Join(err, f.Close())
		}
		if err != nil || under.open.Load() != 0 || c.pinned.Load() != 0 {
			t.Errorf("%v; %d open, %d pinned", err, under.open.Load(), c.pinned.Load())
		}
	}
}

func TestCacheKeepsFsyncError(t *testing.T) {
	mem := NewMem()
	mem.FailNth(1, syscall.EIO, func(op, name string) bool { return op == "sync" && name == "/a/0" })
	f := createFiles(t, NewCache(mem, 2), "/a", 10)[0]
	for _, err := range []error{f.Truncate(0), f.Sync(), f.Sync(), f.Close()} {
		if !errors.Is(err, syscall.EIO) {
			t.Errorf("got %v, want EIO", err)
		}
	}
}

func TestCacheNeverReopensAnotherFile(t *testing.T) {
	c := NewCache(NewMem(), 4)
	files := createFiles(t, c, "/a", 10)
	if err := c.RemoveAll("/a"); err != nil {
		t.Fatal(err)
	}
	createFiles(t, c, "/a", 10)
	if _, err := files[5].Size(); !errors.Is(err, ErrEvicted) {
		t.Errorf("got %v, want ErrEvicted", err)
	}
}

func TestCutViewIsNotSent(t *testing.T) {
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	v := NewView(createFiles(t, Cached(OS()), t.TempDir(), 1)[0], new(atomic.Bool))
	defer v.Close()
	if n, err := (Region{v.Cut(0), 0, 1}).WriteTo(conn); n != 1 || err != nil {
		t.Errorf("new view: %d, %v", n, err)
	}
	if n, err := (Region{v, 0, 1}).WriteTo(conn); n != 0 || !errors.Is(err, ErrTruncated) {
		t.Errorf("cut view: %d, %v", n, err)
	}
	if v.damaged.Load() {
		t.Error("a truncation counts as damage")
	}
	if _, err := (Region{v.next, 0, 1 << 10}).WriteTo(conn); err == nil || !v.damaged.Load() {
		t.Errorf("a file that is too short does not count as damage: %v", err)
	}
}
