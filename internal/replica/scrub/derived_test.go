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
