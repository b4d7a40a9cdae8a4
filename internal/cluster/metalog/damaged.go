package metalog

import (
	"cmp"
	"errors"
	"io/fs"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
)

// damagedFolder, in the directory of the log, keeps the last log that was found damaged. Kafka refuses a foreign directory beside it.
const damagedFolder = "damaged"

// SetAsideDamaged leaves dir without a log, and returns where its files are kept. They go in one step, because a part of them
// would pass for a voter's whole state.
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
