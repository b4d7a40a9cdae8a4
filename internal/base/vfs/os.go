package vfs

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"time"
)

// OS is the operating system's file system.
func OS() FS { return osFS{} }

type osFS struct{}

// An osFile is an *os.File. Its own type lets Region.WriteTo recognise it and use sendfile.
type osFile struct{ *os.File }

func (osFS) MkdirAll(name string, perm fs.FileMode) error { return os.MkdirAll(name, perm) }
func (osFS) Stat(name string) (fs.FileInfo, error)        { return os.Stat(name) }
func (osFS) Remove(name string) error                     { return os.Remove(name) }
func (osFS) RemoveAll(name string) error                  { return os.RemoveAll(name) }

func (osFS) ReadDir(name string) ([]fs.DirEntry, error) {
	entries, err := os.ReadDir(name)
	for i, e := range entries {
		if e.Type()&fs.ModeSymlink == 0 {
			continue
		}
		if info, err := os.Stat(path.Join(name, e.Name())); err == nil {
			entries[i] = fs.FileInfoToDirEntry(info)
		} else {
			entries[i] = brokenLink{e, err}
		}
	}
	return entries, err
}

func (osFS) LinkTarget(name string) (target string, _ error) {
	info, err := os.Lstat(name)
	if err == nil && info.Mode()&fs.ModeSymlink != 0 {
		target, err = filepath.EvalSymlinks(name)
	}
	if errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	return filepath.ToSlash(target), err
}

// A brokenLink is a symbolic link whose target cannot be reached.
type brokenLink struct {
	fs.DirEntry
	err error
}

// Info does not wrap the cause. The target may be on a disk that is not mounted, so no caller may take it for deleted.
func (l brokenLink) Info() (fs.FileInfo, error) {
	return nil, fmt.Errorf("%s is a symbolic link whose target cannot be reached: %v", l.Name(), l.err)
}

func (osFS) Rename(oldname, newname string) error {
	err := os.Rename(oldname, newname)
	// os.Rename returns an *os.LinkError, but FS promises an *fs.PathError.
	var link *os.LinkError
	if errors.As(err, &link) {
		return &fs.PathError{Op: "rename", Path: oldname, Err: fmt.Errorf("to %s: %w", newname, link.Err)}
	}
	return err
}

func (osFS) Chtimes(name string, mtime time.Time) error {
	return os.Chtimes(name, time.Time{}, mtime) // the zero time leaves the access time alone
}

// StartWriteback asks the kernel to begin writing n bytes of f to disk, so that a later Sync has less to wait for. It
// is only a hint, and some systems ignore it. It makes nothing durable, and a disk error is reported by Sync.
func StartWriteback(f File, pos, n int64) {
	hintKernel(f, func(f *osFile) { startWriteback(f, pos, n) })
}

// DropCache asks the kernel to free the cached pages of f below end, which should be fsynced. Like StartWriteback, it is only a hint.
func DropCache(f File, end int64) (err error) {
	hintKernel(f, func(f *osFile) { err = dropCache(f, end) })
	return err
}

// hintKernel calls hint with the operating system's file behind f, if there is one and its disk has a free slot.
func hintKernel(f File, hint func(*osFile)) {
	f, disk := unwatch(f)
	if c, ok := f.(*cachedFile); ok {
		var err error
		if f, err = c.acquire(reading); err != nil {
			return
		}
		defer c.release(reading)
	}
	if f, ok := f.(*osFile); ok {
		disk.hint(func() { hint(f) })
	}
}

// Allocate makes an empty file take size bytes of its disk. Where the system can do that without writing them, it delays no fsync of
// another file.
func Allocate(f File, size int64) error {
	if done, err := allocateUnwritten(f, size); done || err != nil {
		return err
	}
	zeros := make([]byte, min(size, 256<<10))
	for pos := int64(0); pos < size; pos += int64(len(zeros)) {
		if _, err := f.WriteAt(zeros[:min(int64(len(zeros)), size-pos)], pos); err != nil {
			return err
		}
	}
	return nil
}

func allocateUnwritten(f File, size int64) (done bool, err error) {
	f, _ = unwatch(f)
	if c, ok := f.(*cachedFile); ok {
		if f, err = c.acquire(reading); err != nil {
			return false, err
		}
		defer c.release(reading)
	}
	if f, ok := f.(*osFile); ok && size > 0 {
		return fallocate(f, size)
	}
	return false, nil
}

// SyncData is f.Sync, but need not make the file's times durable. That is faster where no write has changed the size.
func SyncData(f File) error {
	if d, ok := f.(interface{ syncData() error }); ok {
		return d.syncData()
	}
	return f.Sync()
}

func (f *osFile) Size() (int64, error) {
	info, err := f.Stat()
	if err != nil {
		return 0, err
	}
	return info.Size(), nil
}

func (f *osFile) ModTime() (time.Time, error) {
	info, err := f.Stat()
	if err != nil {
		return time.Time{}, err
	}
	return info.ModTime(), nil
}

// WriteFile replaces name atomically and durably. It writes and fsyncs name + ".tmp", renames it, and fsyncs the
// directory. After an error, name has its old content. If only the last step failed, it may have the new content.
func WriteFile(fsys FS, name string, data []byte) error {
	if err := ReplaceFile(fsys, name, data); err != nil {
		return err
	}
	return fsys.SyncDir(path.Dir(name))
}

// ReplaceFile is WriteFile without the fsync of the directory, so that a caller can change several files and fsync the
// directory once. Until that fsync, a crash leaves either the old content or the new.
func ReplaceFile(fsys FS, name string, data []byte) error {
	tmp := name + ".tmp"
	if err := writeSynced(fsys, tmp, data); err != nil {
		_ = fsys.Remove(tmp) // a leftover does no harm: the next WriteFile truncates it
		return err
	}
	if err := fsys.Rename(tmp, name); err != nil {
		_ = fsys.Remove(tmp)
		return err
	}
	return nil
}

func writeSynced(fsys FS, name string, data []byte) error {
	f, err := fsys.OpenFile(name, os.O_RDWR|os.O_CREATE|os.O_TRUNC, 0o644)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, 0); err == nil {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// ReadFile returns the whole content of name.
func ReadFile(fsys FS, name string) ([]byte, error) {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	size, err := f.Size()
	if err != nil {
		return nil, err
	}
	// The size is only a hint for the first allocation, because a sparse file can be larger than memory.
	var b bytes.Buffer
	b.Grow(int(min(max(size, 0), 1<<20)) + bytes.MinRead)
	if _, err := b.ReadFrom(io.NewSectionReader(f, 0, 1<<62)); err != nil {
		return nil, err
	}
	return b.Bytes(), nil
}
