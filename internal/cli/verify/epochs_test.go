package verify

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func TestVerifyComparesEpochsWithBatches(t *testing.T) {
	for _, c := range []struct {
		checkpoint   string
		clean, wrong bool
	}{
		{"0\n2\n0 0\n1 4\n", true, false},
		{"0\n2\n0 0\n1 6\n", true, true},
		{"0\n2\n0 0\n1 6\n", false, true},
		{"0\n2\n0 2\n1 4\n", true, true},
		{"0\n2\n0 0\n1 5\n", true, true}, // inside the epoch's first batch
		{"0\n1\n0 0\n", true, true},
		{"0\n1\n0 0\n", false, false}, // the newest epoch is written with the next flush
	} {
		data := t.TempDir()
		o := storagetest.Options(vfs.OS(), storagetest.Config())
		o.Dir = filepath.Join(data, "t-0")
		l, err := storage.OpenLog(o)
		storagetest.Must(t, err)
		for _, epoch := range []storage.Epoch{0, 0, 1, 1} {
			b := record.NewBuilder()
			b.Add(record.Record{})
			b.Add(record.Record{})
			batch, err := b.Batch(nil)
			storagetest.Must(t, err)
			storagetest.Must(t, storagetest.ErrOf(l.Append(batch, storage.AppendOptions{LeaderEpoch: epoch})))
		}
		storagetest.Must(t, l.Close(), os.WriteFile(filepath.Join(o.Dir, "leader-epoch-checkpoint"), []byte(c.checkpoint), 0o600))
		if c.clean {
			storagetest.Must(t, os.WriteFile(filepath.Join(data, ".kafka_cleanshutdown"), nil, 0o600))
		}
		code, stdout, stderr := clitest.Run(Run, "", o.Dir)
		if (code == 1) != c.wrong || strings.Contains(stdout, "leader-epoch-checkpoint: it has") != c.wrong {
			t.Errorf("%+v: code %d\n%s%s", c, code, stdout, stderr)
		}
	}
}
