package coordinator

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
)

// keeps I11
func TestOnlyACoordinatorThatStillLeadsEndsAProducer(t *testing.T) {
	partitions := []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{0}}}
	ahead := txn.Producer{TransactionalID: "x", Epoch: 2}
	for name, c := range map[string]struct {
		request func(*Transactions) int16
		refusal *kerr.Error
	}{
		"commit": {func(c *Transactions) int16 {
			current := txn.Producer{TransactionalID: "x", Epoch: 1}
			return c.EndTxn(context.Background(), txn.End{Producer: current, Commit: true, Version: txn.V2}).Code
		}, kerr.InvalidTxnState},
		"add": {func(c *Transactions) int16 {
			return c.AddPartitions(context.Background(), ahead, partitions, txn.V2, nil)
		}, kerr.ProducerFenced},
		"verify": {func(c *Transactions) int16 {
			each, all := c.VerifyPartitions(ahead, partitions)
			return append(each, all)[0]
		}, kerr.ProducerFenced},
		"resume": {func(c *Transactions) int16 {
			resume := txn.Init{TransactionalID: "x", TimeoutMs: 60_000, ProducerEpoch: ahead.Epoch}
			return c.InitProducerID(context.Background(), resume).Code
		}, kerr.ProducerFenced},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				b, coordinator := coordinatorAtEpochOne(t)
				request := func() error { return kerr.ErrorForCode(c.request(coordinator)) }
				answer := blocked(t, request)
				b.replicate(TransactionsTopic)
				want[error](t, "once the follower has fetched", <-answer, c.refusal)

				time.Sleep(time.Second)
				want[error](t, "while the follower is silent", request(), kerr.CoordinatorNotAvailable)

				began, older := time.Now(), txn.Producer{TransactionalID: "x"}
				want(t, "an older epoch", coordinator.AddPartitions(t.Context(), older, partitions, txn.V2, nil), kerr.ProducerFenced.Code)
				want(t, "its wait", time.Since(began), 0)

				answer = blocked(t, request)
				coordinator.Apply(b.elect(TransactionsTopic, 2))
				want[error](t, "once the successor is known", <-answer, kerr.NotCoordinator)
			})
		})
	}
}

// coordinatorAtEpochOne has one follower, which last fetched a second ago. Producer 0 of the id x has epoch 1 and no transaction.
func coordinatorAtEpochOne(t *testing.T) (*broker, *Transactions) {
	b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
	b.createTopic("t", 1)
	b.createTopic(TransactionsTopic, 1, 2)
	g := StartGroups(b.options(), nil)
	t.Cleanup(g.Close)
	c := StartTransactions(b.options(), g, func(context.Context) (int64, int32, error) { return 0, 10, nil })
	t.Cleanup(c.Close)
	synctest.Wait()
	for epoch := range int16(2) {
		started := blocked(t, func() txn.Initialised {
			return c.InitProducerID(t.Context(), txn.Init{TransactionalID: "x", TimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1})
		})
		b.replicate(TransactionsTopic)
		want(t, "the producer", <-started, txn.Initialised{ProducerEpoch: epoch})
	}
	time.Sleep(time.Second)
	return b, c
}
