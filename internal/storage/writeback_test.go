package storage

import "testing"

// A step ends at a page boundary, because a page that is still being filled would be written twice.
func TestWritebackSteps(t *testing.T) {
	firstEnds := map[int64]bool{}
	for partition := range int32(writebackStep / pageBytes) {
		var written int64
		for size := int64(0); size < 4*writebackStep; size += 1000 {
			end := stepStart(partition, size)
			if end < written || end > size || size-end >= writebackStep || end%pageBytes != 0 {
				t.Fatalf("partition %d with %d bytes: writeback up to %d, after %d", partition, size, end, written)
			}
			if written == 0 && end > 0 {
				firstEnds[end] = true
			}
			written = end
		}
	}
	if want := writebackStep / pageBytes; len(firstEnds) != want {
		t.Errorf("%d partitions end their first step at %d different sizes", want, len(firstEnds))
	}
}
