package logfile

import (
	"errors"
	"io/fs"
	"os"
	"sync/atomic"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
)

// A Dir is a partition's directory. It may be renamed while readers hold its segments.
type Dir struct {
	FS        vfs.FS // points to following
	following followingFS
	name      atomic.Pointer[string]
}

// NewDir returns the directory name of fsys.
func NewDir(fsys vfs.FS, name string) *Dir {
	d := &Dir{following: followingFS{FS: fsys}}
	d.FS = &d.following
	d.name.Store(&name)
	return d
}

// Name is the directory's current path.
func (d *Dir) Name() string { return *d.name.Load() }

// Path is the path of a file in the directory.
func (d *Dir) Path(file string) string { return d.Name() + "/" + file }

// Sync makes the directory's entries durable.
func (d *Dir) Sync() error { return d.FS.SyncDir(d.Name()) }

// Create opens a file for reading and writing. It creates the file, or empties an existing one.
func (d *Dir) Create(file string) (vfs.File, error) {
	return d.FS.OpenFile(d.Path(file), CreateFlags|os.O_TRUNC, 0o644)
}

// Write replaces a file's content in place, and with sync fsyncs it. A crash can leave the file torn.
func (d *Dir) Write(file string, content []byte, sync bool) error {
	f, err := d.Create(file)
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(content, 0); err == nil && sync {
		err = f.Sync()
	}
	return errors.Join(err, f.Close())
}

// Remove removes a file if it exists.
func (d *Dir) Remove(file string) error {
	if err := d.FS.Remove(d.Path(file)); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}

// MoveTo renames the directory. The caller syncs its parent.
func (d *Dir) MoveTo(name string) error {
	err := d.following.move(d.Name(), name)
	if err == nil {
		d.name.Store(&name)
	}
	return err
}

// SetName points d at a copy of the directory.
func (d *Dir) SetName(name string) { d.name.Store(&name) }

// Scratch creates a file and unlinks it. If a crash leaves it, the next start removes it.
func (d *Dir) Scratch(base record.Offset, suffix string) (vfs.File, error) {
	name := d.Path(Name(base, suffix) + DeletedSuffix)
	f, err := d.FS.OpenFile(name, CreateFlags|os.O_TRUNC, 0o600)
	if err != nil {
		return nil, err
	}
	if err := d.FS.Remove(name); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
