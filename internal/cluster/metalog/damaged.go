package metalog

import (
	"cmp"
	"errors"
	"io/fs"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
)

// damagedFolder holds the last metadata log that was found damaged. It is inside the log's directory, because Kafka refuses an unknown
// directory next to that one.
const damagedFolder = "damaged"

// SetAsideDamaged moves all files of the log in dir to damagedFolder, and returns that folder's path. One rename moves them all,
// because a partial set of files would look like a voter's complete state.
func SetAsideDamaged(fsys vfs.FS, dir string) (kept string, _ error) {
	kept, moving := path.Join(dir, damagedFolder), dir+"."+damagedFolder
	if _, err := fsys.Stat(dir); errors.Is(err, fs.ErrNotExist) {
		return "", nil
	}
	if err := cmp.Or(fsys.RemoveAll(kept), fsys.RemoveAll(moving)); err != nil {
		return "", err
	}
	if err := fsys.Rename(dir, moving); err != nil {
		return "", err
	}
	if err := fsys.MkdirAll(dir, 0o755); err != nil {
		return "", err
	}
	if err := fsys.SyncDir(path.Dir(dir)); err != nil {
		return "", err
	}
	if err := fsys.Rename(moving, kept); err != nil {
		return "", err
	}
	return kept, cmp.Or(fsys.SyncDir(dir), fsys.SyncDir(path.Dir(dir)))
}
