package logfile

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestRemoveDirFollowsLinks(t *testing.T) {
	for _, linked := range []string{"t-0", "t-0/" + Name(0, LogSuffix)} {
		data, elsewhere := t.TempDir(), t.TempDir()
		link, target := filepath.Join(data, linked), filepath.Join(elsewhere, "moved")
		must.Succeed(t, os.Mkdir(data+"/t-0", 0o755), os.WriteFile(data+"/t-0/"+Name(0, LogSuffix), []byte("records"), 0o644))
		must.Succeed(t, os.Rename(link, target), os.Symlink(target, link), os.WriteFile(elsewhere+"/other", nil, 0o644))
		must.Succeed(t, RemoveDir(vfs.OS(), data+"/t-0"))
		var left []string
		for _, dir := range []string{data, elsewhere} {
			must.Succeed(t, filepath.WalkDir(dir, func(_ string, e os.DirEntry, err error) error {
				if err == nil && !e.IsDir() {
					left = append(left, e.Name())
				}
				return err
			}))
		}
		if len(left) != 1 || left[0] != "other" {
			t.Errorf("with %s linked, the files %v are left", linked, left)
		}
	}
}
