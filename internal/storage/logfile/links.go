package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A segment or a partition's directory may be a symbolic link. Its records are then in the target, and a deletion removes them there.

// RemoveTarget durably removes the target of a link whose name no start takes for a segment. It does nothing for any other file.
func (d *Dir) RemoveTarget(file string) error {
	target, err := d.FS.LinkTarget(d.Path(file))
	if target == "" {
		return err
	}
	return d.removeUnused(target)
}

// removeUnused removes a former segment outside the directory. If its own directory forbids that, it empties the file.
func (d *Dir) removeUnused(target string) error {
	if err := d.Sync(); err != nil { // a crash must not bring back a link to it, which would keep the log from opening
		return err
	}
	refused := d.FS.Remove(target)
	if refused == nil || errors.Is(refused, fs.ErrNotExist) {
		return d.FS.SyncDir(path.Dir(target))
	}
	f, err := d.FS.OpenFile(target, os.O_RDWR|os.O_TRUNC, 0)
	if err != nil {
		return fmt.Errorf("removing the target of a link in %s: %w", d.Name(), refused)
	}
	return errors.Join(f.Sync(), f.Close())
}

// removeRecords is Remove for a file that has records.
func (d *Dir) removeRecords(file string) error {
	if !strings.HasSuffix(file, LogSuffix) { // the link goes last, so that a failure can be retried
		if err := d.RemoveTarget(file); err != nil {
			return err
		}
		return d.unlink(file)
	}
	target, err := d.FS.LinkTarget(d.Path(file))
	if err != nil {
		return err
	}
	if err := d.unlink(file); err != nil || target == "" {
		return err
	}
	return d.removeUnused(target)
}

// RemoveDir removes a partition's directory that no log uses. If it is a link, its target stays without files: it may be a mount point.
func RemoveDir(fsys vfs.FS, name string) error {
	target, err := fsys.LinkTarget(name)
	if err != nil {
		return err
	}
	entries, err := fsys.ReadDir(name)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	d := NewDir(fsys, name)
	for _, e := range entries {
		var err error
		switch {
		case e.IsDir():
		case target != "":
			err = d.Remove(e.Name())
		case HasRecords(e.Name()):
			err = d.RemoveTarget(e.Name())
		}
		if err != nil {
			return err
		}
	}
	if target != "" {
		if err := d.Sync(); err != nil {
			return err
		}
	}
	return fsys.RemoveAll(name)
}
