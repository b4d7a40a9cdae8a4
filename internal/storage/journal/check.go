package journal

import (
	"cmp"
	"errors"
	"os"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
)

// Check reads the journal of a stopped node without changing it. damage is what Open would find, or nil.
func Check(fsys vfs.FS, dir string) (damage, err error) {
	entries, err := fsys.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	ignore := func(*file, int64, entry) {}
	groups := &scanner{each: ignore}
	for _, e := range entries { // sorted, so the oldest comes first
		kind, id, err := parseName(e.Name())
		if err != nil {
			return nil, err
		}
		scan := groups
		if kind == parkedFile {
			scan = &scanner{each: ignore}
		} else if kind != groupsFile {
			continue
		}
		f := &file{id: id, path: path.Join(dir, e.Name()), parked: kind == parkedFile}
		if f.File, err = fsys.OpenFile(f.path, os.O_RDONLY, 0); err != nil {
			return nil, err
		}
		if err := errors.Join(scan.scan(f), f.Close()); err != nil {
			return nil, err
		}
		damage = cmp.Or(damage, scan.damage)
	}
	return damage, nil
}
