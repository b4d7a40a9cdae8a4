package journal

import (
	"os"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/testing/must"
)

// A file whose groups are large gets no zeros, even if some groups are small.
func TestOnlyFilesOfSmallGroupsGrowByZeros(t *testing.T) {
	for large, wantZeros := range map[int]bool{4 << 10: true, 64 << 10: false} {
		opened, err := vfs.NewMem().OpenFile("journal", os.O_RDWR|os.O_CREATE, 0o644)
		must.Succeed(t, err)
		f := &file{File: opened}
		for range 20 {
			must.Succeed(t, f.append(make([]byte, large), FileBytesMax), f.append(make([]byte, sectorBytes), FileBytesMax))
		}
		size, err := f.Size()
		must.Succeed(t, err, f.Close())
		if (size > int64(f.end)) != wantZeros {
			t.Errorf("with groups of up to %d bytes, %d bytes take a file of %d", large, f.end, size)
		}
	}
}
