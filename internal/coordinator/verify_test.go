package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
)

// The partition has an open transaction without a marker, which no check of a new leader has found. keeps I10
func TestAWriteJoinsNoEarlierTransaction(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guardtest.Expect(t, guard.HangingTransaction)
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.createTopic("t", 1)
		b.createTopic(TransactionsTopic, 1)
		c, partition := b.startTransactions(t), b.replicas.Partition("t", 0)
		initProducer := func() txn.Producer {
			got := c.InitProducerID(t.Context(), txn.Init{TransactionalID: "app", TimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1})
			return txn.Producer{TransactionalID: "app", ID: got.ProducerID, Epoch: got.ProducerEpoch}
		}
		verify := func(p txn.Producer) int16 {
			return c.VerifyWrite(t.Context(), p, []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{0}}}, true, nil)[0]
		}
		aborts := func() int { return len(must.Get(partition.Log().AbortedTransactions(0, partition.Log().EndOffset()))) }

		first := initProducer()
		writeInTransaction(partition, first)
		hanging, _ := partition.Log().Producers().Get(first.ID)
		next := initProducer()
		unknown := next
		unknown.Epoch++
		want(t, "an epoch that the coordinator has not given", verify(unknown), kerr.ProducerFenced.Code)
		want(t, "the aborts after it", aborts(), 0)

		want(t, "the next transaction", verify(next), kerr.ConcurrentTransactions.Code)
		want(t, "the aborts after it", aborts(), 1)
		want(t, "its retry", verify(next), 0)
		writeInTransaction(partition, next)
		want(t, "a further write", verify(next), 0)
		want(t, "an abort by a caller that was slower", c.abortHanging(partition, hanging), nil)
		want(t, "the aborts at the end", aborts(), 1)
	})
}

// A deposed leader can lack a marker that its successor has. Its own abort is then never committed.
func TestOnlyACommittedAbortIsReported(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		guardtest.Expect(t, guard.HangingTransaction)
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.log = guardtest.Logger(t)
		b.createTopic("t", 1, 2)
		c, partition := b.startTransactions(t), b.replicas.Partition("t", 0)
		writeInTransaction(partition, txn.Producer{ID: 7})
		hanging, _ := partition.Log().Producers().Get(7)
		must.Succeed(t, c.abortHanging(partition, hanging))
		synctest.Wait()
		want(t, "the warnings before the follower has the marker", guardtest.Fired(t, guard.HangingTransaction), 0)
		_, epoch := partition.Leader()
		must.Succeed(t, partition.RecordFetch(replica.FollowerFetch{
			BrokerID: 2, BrokerEpoch: -1, LeaderEpoch: epoch, Offset: partition.Log().EndOffset(), Time: time.Now(),
		}))
		synctest.Wait()
		want(t, "the warnings afterwards", guardtest.Fired(t, guard.HangingTransaction), 1)
	})
}

func writeInTransaction(partition *replica.Partition, p txn.Producer) {
	builder := record.NewBuilder()
	builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Attributes = p.ID, p.Epoch, 0, record.AttrTransactional
	builder.Add(record.Record{})
	must.Get(partition.AppendInEpoch(-1, must.Get(builder.Batch(nil)), 1, storage.AppendOptions{Origin: storage.FromCoordinator}))
}
