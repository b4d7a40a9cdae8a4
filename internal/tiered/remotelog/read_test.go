package remotelog

import (
	"errors"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
)

type oneSegment struct {
	Reader
	content []byte
}

func (s oneSegment) ReadAt(_ time.Time, _ *Segment, p []byte, pos int64) error {
	copy(p, s.content[pos:])
	return nil
}

func TestAHugeBatchIsReadOnlyWithItsMemory(t *testing.T) {
	b := record.NewBuilder()
	b.Add(record.Record{Value: make([]byte, ReadMax)})
	batch := must.Get(b.Batch(nil))
	size := int64(len(batch))
	f := segmentFile{offsetRange: offsetRange{Segment: &Segment{End: 1, Bytes: size}, to: 1}, reader: oneSegment{content: batch}}
	for _, first := range []bool{true, false} {
		var asked int64
		_, content, _, err := f.load(0, size, 0, storage.ReadOptions{MaxBytes: size, MinOneBatch: first, Reserve: func(bytes int64) error {
			asked = bytes
			return memory.ErrBusy
		}})
		if asked != size || content != nil || !errors.Is(err, memory.ErrBusy) {
			t.Errorf("as the first of its fetch=%t: asked for %d of %d bytes, and read %d: %v", first, asked, size, len(content), err)
		}
	}
}
