package inspect

import (
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// The count of legacy message sets is reported as inexact, also when it comes from the cache.
func TestCountRecordsOfMessageSets(t *testing.T) {
	root := golden.Unpack(t, "old-formats")
	l := storagetest.OpenGolden(t, filepath.Join(root, "data"), "v1-compacted-0", storagetest.GoldenCleanerConfigs(t, "old-formats"), nil)
	defer l.Abandon()
	for _, look := range []string{"first", "second"} {
		if n, exact, _, err := CountRecords(l, 0, l.EndOffset(), 1<<20); err != nil || exact {
			t.Errorf("%s look: %d, exact %v, %v", look, n, exact, err)
		}
	}
}
