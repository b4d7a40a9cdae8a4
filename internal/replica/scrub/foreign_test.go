package scrub

import (
	"encoding/binary"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestOnlyUncompactedBatchesMustHaveTheSameBytes(t *testing.T) {
	const lastOffsetDeltaAt = 23
	batch := func(value string, lastOffsetDelta uint32) record.Batch {
		b := record.NewBuilder()
		b.Add(record.Record{Key: []byte("k"), Value: []byte(value)})
		built := must.Get(b.Batch(nil))
		binary.BigEndian.PutUint32(built[lastOffsetDeltaAt:], lastOffsetDelta)
		return built
	}
	if !contradicts(batch("a", 0), batch("b", 0)) {
		t.Error("two batches with all their records may differ")
	}
	if contradicts(batch("a", 1), batch("b", 1)) {
		t.Error("two compacted batches must not differ, although each replica compresses its own")
	}
}
