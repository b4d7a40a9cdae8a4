package scrub

import (
	"errors"
	"slices"
	"testing"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// A follower gets the abort marker while the segment with the transaction's records is missing. keeps storage I36
func TestARepairDerivesLaterAbortsAgain(t *testing.T) {
	o := storagetest.Options(storagetest.NewMem(t), storagetest.Config())
	leader, follower := storagetest.Open(t, storagetest.NewMem(t), o.Config), must.Get(storage.OpenLog(o))
	replicate := func(b record.Batch) {
		b.SetBaseOffset(leader.EndOffset())
		must.Get(leader.AppendAsFollower(b))
		must.Get(follower.AppendAsFollower(b))
	}
	b := record.NewBuilder()
	b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = 7, 0, 0, record.AttrTransactional
	b.Add(record.Record{Value: []byte("aborted")})
	replicate(must.Get(b.Batch(nil)))
	storagetest.Must(t, follower.Roll(), follower.Close())
	for _, name := range storagetest.FileNames(o.FS, o.Dir) {
		if base, _, named := logfile.ParseName(name); named && base <= 1 {
			storagetest.Must(t, o.FS.Remove(o.Dir+"/"+name))
		}
	}
	follower = must.Get(storage.OpenLog(o))
	defer follower.Abandon()
	replicate(record.AppendEndTxnMarker(nil, 7, 0, false, 0, 0))

	if _, err := follower.AbortedTransactions(0, 2); !errors.As(err, new(*storage.CorruptError)) {
		t.Errorf("before the repair, the list of aborted transactions gives %v", err)
	}
	storagetest.Must(t, Repair(t.Context(), follower, 0, fetchFrom(leader)))
	got, want := must.Get(follower.AbortedTransactions(0, 2)), []storage.AbortedTransaction{{ProducerID: 7}}
	if !slices.Equal(got, want) {
		t.Errorf("aborted transactions: %v, want %v", got, want)
	}
}

func TestDeletingADamagedSegmentDerivesLaterAbortsAgain(t *testing.T) {
	o := storagetest.Options(storagetest.NewMem(t), storagetest.Config())
	log := must.Get(storage.OpenLog(o))
	plain, aborted := record.NewBuilder(), record.NewBuilder()
	aborted.ProducerID, aborted.ProducerEpoch, aborted.BaseSequence, aborted.Attributes = 7, 0, 0, record.AttrTransactional
	plain.Add(record.Record{})
	aborted.Add(record.Record{})
	marker := record.AppendEndTxnMarker(nil, 7, 0, false, 0, 0)
	for _, b := range []record.Batch{must.Get(plain.Batch(nil)), must.Get(aborted.Batch(nil)), marker} {
		b.SetBaseOffset(log.EndOffset())
		must.Get(log.AppendAsFollower(b))
		storagetest.Must(t, log.Roll())
	}
	storagetest.Must(t, log.Close(),
		o.FS.Remove(o.Dir+"/"+logfile.Name(0, logfile.LogSuffix)), o.FS.Remove(o.Dir+"/"+logfile.Name(2, logfile.TxnIndexSuffix)))
	log = must.Get(storage.OpenLog(o))
	defer log.Abandon()
	if log.Whole() {
		t.Fatal("the log has no damage")
	}

	must.Get(log.DeleteRecords(1))
	must.Get(log.DeleteOldSegments(1))
	if got := must.Get(log.AbortedTransactions(1, 3)); len(got) != 1 || !log.Whole() {
		t.Errorf("aborted transactions: %v; whole: %v", got, log.Whole())
	}
}
