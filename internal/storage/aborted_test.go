package storage_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

// abortAndRoll closes a segment with some aborted transactions.
func abortAndRoll(t testing.TB, l *storage.Log, count int) {
	for range count {
		b := record.NewBuilder()
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = 7, 0, int32(l.EndOffset()/2), record.AttrTransactional
		b.Add(record.Record{Value: []byte("aborted")})
		for _, batch := range []record.Batch{must.Get(b.Batch(nil)), record.AppendEndTxnMarker(nil, 7, 0, false, 0, 0)} {
			batch.SetBaseOffset(l.EndOffset())
			must.Get(l.AppendAsFollower(batch))
		}
	}
	must.Succeed(t, l.Roll())
}

func TestATransactionIndexThatIsDamagedInUseIsRebuilt(t *testing.T) {
	for _, damage := range []string{"removed", "cut", "changed"} {
		for _, end := range []storage.Offset{20, 8} {
			o := storagetest.Options(storagetest.NewMem(t), storagetest.Config())
			l := must.Get(storage.OpenLog(o))
			t.Cleanup(l.Abandon)
			abortAndRoll(t, l, 5)
			abortAndRoll(t, l, 5)
			want, name := must.Get(l.AbortedTransactions(0, end)), o.Dir+"/"+logfile.Name(0, logfile.TxnIndexSuffix)
			intact := storagetest.Get(t, o.FS, name)
			switch damage {
			case "removed":
				must.Succeed(t, o.FS.Remove(name))
			case "cut":
				storagetest.Put(t, o.FS, name, intact[:index.TxnEntrySize])
			default:
				storagetest.Put(t, o.FS, name, intact[:5]+"x"+intact[6:])
			}

			must.Succeed(t, l.Truncate(end))
			if got := must.Get(l.AbortedTransactions(0, end)); len(got) != int(end/2) || !slices.Equal(got, want) {
				t.Errorf("%s, up to %d: %v, want %v", damage, end, got, want)
			}
			if !strings.HasPrefix(storagetest.Get(t, o.FS, name), intact[:4*index.TxnEntrySize]) {
				t.Errorf("%s, up to %d: the file was not rebuilt", damage, end)
			}
		}
	}
}

func TestQueuedReadsTakeTurnsAndOthersPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := must.Get(storage.OpenLog(storagetest.Options(vfs.Watch(storagetest.NewMem(t), "/"), storagetest.Config())))
		defer l.Abandon()
		storagetest.Must(t, appendOne(l), l.Roll(), appendOne(l))
		read := func(offset storage.Offset, queued bool) *vfs.View {
			d := must.Get(l.Read(offset, storage.ReadOptions{MaxBytes: 1 << 20, Limit: 2, Queued: queued}))
			defer d.Release()
			return d.Regions[0].File.(*vfs.View)
		}
		var reading atomic.Int32
		slowDisk := make(chan struct{})
		for range 100 {
			go func() {
				view := read(0, true)
				view.AcquireReadSlot()
				defer view.ReleaseReadSlot()
				reading.Add(1)
				<-slowDisk
			}()
		}
		synctest.Wait()
		if reading.Load() != 32 {
			t.Errorf("%d reads wait for the disk", reading.Load())
		}
		read(0, false)
		read(1, true)
		close(slowDisk)
		synctest.Wait()
	})
}

// Run it with -benchtime 20x, since each roll adds a segment.
func BenchmarkRollAmongSegments(b *testing.B) {
	for _, size := range []struct{ segments, aborts int }{{100, 100}, {100, 1000}, {1000, 100}} {
		b.Run(fmt.Sprintf("segments=%d/aborts=%d", size.segments, size.aborts), func(b *testing.B) {
			o := storagetest.Options(vfs.OS(), storagetest.Config())
			o.Dir = b.TempDir()
			l := must.Get(storage.OpenLog(o))
			defer l.Abandon()
			for range size.segments {
				abortAndRoll(b, l, size.aborts)
			}
			must.Succeed(b, l.Flush())
			for b.Loop() {
				abortAndRoll(b, l, 1)
				must.Succeed(b, l.Flush())
				must.Succeed(b, l.ListSegments())
			}
		})
	}
}

// permitAll is a storage.LimitKeeper.
type permitAll struct{}

func (permitAll) Committed(*storage.Log) (storage.Limits, bool) { return storage.Limits{}, true }
func (permitAll) Permitted(*storage.Log) storage.Limits         { return private.Unlimited }
func (permitAll) Propose(*storage.Log, storage.Limits)          {}
func (permitAll) CommitLimits(context.Context) error            { return nil }

func TestLostTransactionIndexesOfAnExpiredProducerAreRebuilt(t *testing.T) {
	o := storagetest.Options(storagetest.NewMem(t), storagetest.Config())
	o.Limits, o.Expected = permitAll{}, &logfile.Expected{}
	o.Config.ProducerExpirationMs = 1000
	l := must.Get(storage.OpenLog(o))
	abortAndRoll(t, l, 5) // with the timestamp 0
	l.ExpireProducers()
	must.Get(l.Append(storagetest.Batch(t, 1), storage.AppendOptions{})) // so that the close takes a snapshot
	must.Succeed(t, l.Close())
	for _, e := range must.Get(o.FS.ReadDir(o.Dir)) {
		if strings.HasPrefix(e.Name(), ".") || strings.HasSuffix(e.Name(), logfile.TxnIndexSuffix) {
			must.Succeed(t, o.FS.Remove(o.Dir+"/"+e.Name()))
		}
	}
	o.Clean, o.RecoveryPoint = true, l.EndOffset()
	l = must.Get(storage.OpenLog(o))
	defer l.Abandon()
	if producers, aborted := l.Producers().All(), must.Get(l.AbortedTransactions(0, 10)); len(producers) != 0 || len(aborted) != 5 {
		t.Errorf("the producers are %v, and the aborted transactions %v", producers, aborted)
	}
}
