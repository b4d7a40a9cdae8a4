package tiered

import (
	"errors"
	"fmt"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// All segments are in both tiers when tiering goes off and on again. A sweeper that still sees it off runs between any two steps.
func TestStaleSweeperLosesNothing(t *testing.T) {
	for _, logSawIt := range []bool{true, false} {
		for sweepAt := range 7 {
			t.Run(fmt.Sprint(logSawIt, sweepAt), func(t *testing.T) {
				w := newWorld()
				b := w.newBroker(t)
				sweep := func(img *metadata.Image) {
					c := newCatalog(w, 2)
					must(t, c.refresh(b.ctx), b.removeUntiered(c, func() *metadata.Image { return img }))
				}
				b.configure(func(c *storage.Config) { c.LocalRetentionBytes = -1 })
				b.fill(1, 20, 400)
				must(t, b.work())
				b.setTiered("false")
				stale := b.image
				b.configure(func(c *storage.Config) { c.Tiered = !logSawIt })
				b.setTiered("true")
				b.configure(func(c *storage.Config) { c.Tiered, c.LocalRetentionBytes = true, 1 })

				retain := func() error { return storagetest.ErrOf(b.log.DeleteOldSegments(b.log.EndOffset())) }
				fence := func() error { return b.catalog.fence(b.ctx, b.image, b.namedPartition) }
				for i, step := range []func() error{b.inform, retain, fence, retain, b.inform, retain, b.work} {
					if i == sweepAt {
						sweep(stale)
					}
					must(t, step())
				}
				if b.compare(); b.log.StartOffset() != 0 || len(b.log.Segments()) != 1 {
					t.Errorf("the log starts at %d, and has %d local segments", b.log.StartOffset(), len(b.log.Segments()))
				}
				records := len(w.batches)
				if must(t, fence()); len(w.batches) != records {
					t.Error("the fence was recorded again")
				}
				b.setTiered("false")
				if sweep(b.image); len(w.objects) > 0 {
					t.Errorf("a current sweeper left %d objects", len(w.objects))
				}
			})
		}
	}
}

func TestUndecodableRecords(t *testing.T) {
	w := newWorld()
	b, skipped := w.newBroker(t), 0
	b.catalog.skipped = func(error) { skipped++ }
	write := func(value []byte) {
		builder := record.NewBuilder()
		builder.Add(record.Record{Value: value})
		batch, err := builder.Batch(nil)
		must(t, err)
		w.commit(batch)
	}
	for _, value := range [][]byte{[]byte("hello"), {}, {1, segmentRecord, 0, 9}, nil} {
		write(value)
	}
	b.fill(1, 20, 400)
	if must(t, b.work()); skipped != 3 || len(b.log.Segments()) != 1 {
		t.Errorf("%d records were reported, and %d segments are local", skipped, len(b.log.Segments()))
	}
	b.compare()
	write([]byte{1, updateRecord, 1})
	if err := b.catalog.refresh(b.ctx); !errors.Is(err, errNewerRecord) {
		t.Errorf("a record of a newer version: %v", err)
	}
	w.batches[0][len(w.batches[0])-2]++
	if err := newCatalog(w, 1).refresh(b.ctx); err == nil || errors.Is(err, errNewerRecord) {
		t.Errorf("a corrupt batch: %v", err)
	}
}
