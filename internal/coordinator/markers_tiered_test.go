package coordinator

import (
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/storagetest"
	"github.com/quire-log/quire/internal/tiered/remotelog"
)

// The log's first segment is remote, and the remote metadata is not loaded. All producers have an open transaction.
func TestLocalSegmentsDecideOnAResentMarker(t *testing.T) {
	disk, cfg, must := storagetest.NewMem(t), storagetest.Config(), storagetest.Must
	cfg.Tiered, cfg.Delete, cfg.LocalRetentionMs, cfg.LocalRetentionBytes = true, false, -1, 1
	log, sequences := storagetest.Open(t, disk, cfg), map[int64]int32{}
	defer log.Abandon()
	begin := func(producer int64, size int) {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = producer, 0, sequences[producer], record.AttrTransactional
		sequences[producer]++
		b.Add(record.Record{Timestamp: 1, Value: make([]byte, size)})
		batch, err := b.Batch(nil)
		must(t, err, storagetest.ErrOf(log.Append(batch, storage.AppendOptions{Origin: storage.FromClient})))
	}
	for producer := range int64(2) { // a segment each
		begin(producer, 1200)
		must(t, storagetest.ErrOf(log.Append(record.AppendEndTxnMarker(nil, producer, 0, true, 0, 100), storage.AppendOptions{Origin: storage.FromCoordinator})))
	}
	for producer := range int64(3) {
		begin(producer, 1)
	}
	must(t, remotelog.Of(log).SetSegments(&remotelog.Segments{List: []*remotelog.Segment{{End: 2, Epochs: []storage.EpochEntry{{}}}}, Fenced: func() bool { return true }}))
	must(t, remotelog.Of(log).ConfirmCopies(func(*remotelog.Segment) error { return nil }),
		storagetest.ErrOf(log.DeleteOldSegments(log.EndOffset())))
	if remotelog.Of(log).SetSegments(&remotelog.Segments{}) == nil {
		t.Fatal("no offset is missing")
	}
	for _, c := range []struct {
		producer, decidedMs int64
		found, undecided    bool
	}{{0, 100, false, true}, {1, 100, true, false}, {1, 200, false, false}, {1, 50, false, true}, {2, 100, false, false}} {
		found, err := hasMarker(log, marker{producer: coordProducer{id: c.producer}, decidedMs: c.decidedMs, resent: true})
		if found != c.found || (err != nil) != c.undecided {
			t.Errorf("%+v: %v, %v", c, found, err)
		}
	}
}
