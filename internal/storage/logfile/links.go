package logfile

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path"
)

// RemoveTarget durably removes the target of a link that is no segment any longer. If the target's directory forbids that, it empties the
// file. It does nothing for a file that is no link.
//
// Only an erasure calls it. Any other deletion removes the link alone, as Kafka does, because something else may need the target.
func (d *Dir) RemoveTarget(file string) error {
	target, err := d.FS.LinkTarget(d.Path(file))
	if target == "" {
		return err
	}
	if err := d.Sync(); err != nil { // a crash must not bring back the link's former name, which would keep the log from opening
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
