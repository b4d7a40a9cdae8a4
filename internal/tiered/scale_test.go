package tiered

import (
	"testing"
	"time"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// It measures what a deleted segment adds to a start, until the next snapshot.
func BenchmarkReplayOfADeletedSegment(b *testing.B) {
	var batches []byte
	s := remotelog.Segment{End: 1, Epochs: storage.EpochHistory{{}}}
	for state, kind := range []uint32{segmentRecord, updateRecord, updateRecord, updateRecord} {
		builder, e := record.NewBuilder(), event{kind: kind, segment: s, state: int8(state)}
		builder.Add(record.Record{Value: e.encode(1, time.Now())})
		batch, err := builder.Batch(nil)
		if err != nil {
			b.Fatal(err)
		}
		batches = append(batches, batch...)
	}
	c := newCatalog(nil, 1)
	c.skipped = func(err error) { b.Fatal(err) }
	for b.Loop() {
		if err := c.replay(batches); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(len(batches)), "bytes/segment")
}
