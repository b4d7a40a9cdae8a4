package coordinator

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
)

// Names whose state is in partition 0 and partition 1 of a topic from createHalfReplicated.
const stuckName, healthyName, otherHealthyName = "b", "a", "c"

// createHalfReplicated creates a topic whose partition 0 commits only when replicate is called. Partition 1 has no follower.
func (b *broker) createHalfReplicated(name string) {
	id := kmeta.RandomUUID()
	b.apply(&kmeta.TopicRecord{Name: name, TopicID: id},
		&kmeta.PartitionRecord{TopicID: id, PartitionID: 0, Replicas: []int32{1, 2}, ISR: []int32{1, 2}, Leader: 1},
		&kmeta.PartitionRecord{TopicID: id, PartitionID: 1, Replicas: []int32{1}, ISR: []int32{1}, Leader: 1})
}

func TestGroupsAreListedBesideAnUncommittedShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.createTopic("t", 1)
		b.createHalfReplicated(OffsetsTopic)
		g := StartGroups(b.options(), nil)
		defer g.Close()
		synctest.Wait()
		for _, name := range []string{stuckName, healthyName} {
			var c OffsetCommit
			c.Request = kmsg.OffsetCommitRequest{Version: 8, Group: name, Generation: -1, RetentionTimeMillis: -1}
			c.Request.Topics = []kmsg.OffsetCommitRequestTopic{{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)}}
			g.OffsetCommit(&c)
		}
		check := func() {
			t.Helper()
			begin := time.Now()
			listed, err := g.ListGroups(&kmsg.ListGroupsRequest{})
			want(t, "ListGroups", err, nil)
			want(t, "groups", len(listed), 2)
			summaries, complete := g.Summaries("")
			want(t, "the summaries are complete", complete, true)
			offsets, complete := g.CommittedOffsets(summaries)
			want(t, "groups with offsets", len(offsets), 2)
			want(t, "they are complete", complete, true)
			want(t, "both are prompt", time.Since(begin) <= 2*time.Second, true)
		}
		check()
		g.Apply(b.elect(OffsetsTopic, 1))
		synctest.Wait()
		check()

		shrink := kmeta.NewPartitionChangeRecord()
		shrink.TopicID, shrink.ISR = b.image.Load().Topic(OffsetsTopic).ID, []int32{1}
		b.minISR.Store(2)
		g.Apply(b.apply(shrink))
		begin := time.Now()
		_, err := g.DescribeGroup(stuckName, 5)
		want(t, "a read below min.insync.replicas", err, kerr.CoordinatorNotAvailable)
		want(t, "its wait, which the other groups of its request share", time.Since(begin), 0)
	})
}

func TestTransactionsAreCheckedBesideAnUncommittedShard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.createTopic("t", 1)
		b.createHalfReplicated(TransactionsTopic)
		c, partition := b.startTransactions(t), b.replicas.Partition("t", 0)
		replicated := func(request func()) {
			go request()
			b.replicate(TransactionsTopic)
		}
		initProducer := func(name string) txn.Initialised {
			return c.InitProducerID(t.Context(), txn.Init{TransactionalID: name, TimeoutMs: 600_000, ProducerID: -1, ProducerEpoch: -1})
		}
		// write opens a transaction in the partition. Without add, its coordinator does not know of it.
		write := func(name string, add bool) int64 {
			p := txn.Producer{TransactionalID: name}
			replicated(func() { p.ID = initProducer(name).ProducerID })
			if add {
				replicated(func() {
					c.AddPartitions(t.Context(), p, []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{0}}}, txn.V2, nil)
				})
			}
			builder := record.NewBuilder()
			builder.ProducerID, builder.ProducerEpoch, builder.BaseSequence, builder.Attributes = p.ID, 0, 0, record.AttrTransactional
			builder.Add(record.Record{Value: []byte(name)})
			batch, err := builder.Batch(nil)
			want(t, "batch", err, nil)
			_, err = partition.AppendInEpoch(-1, batch, 1, storage.AppendOptions{Origin: storage.FromCoordinator})
			want(t, "append", err, nil)
			return p.ID
		}
		isOpen := func(id int64) bool {
			state, _ := partition.Log().Producers().Get(id)
			return state.CurrentTxnStart >= 0
		}
		healthy, stuck := write(healthyName, true), write(stuckName, true)
		hanging, hangingOnStuck := write(otherHealthyName, false), write("d", false)
		go initProducer("f") // its record in partition 0 stays uncommitted
		synctest.Wait()

		c.Apply(b.elect(TransactionsTopic, 1))
		time.Sleep(5 * time.Second)
		for _, id := range []int64{healthy, stuck} {
			want(t, "a known transaction is blocked", c.Recovering(t.Context(), partition, id), false)
			want(t, "it is open", isOpen(id), true)
		}
		want(t, "a hanging transaction of the healthy shard is open", isOpen(hanging), false)
		want(t, "one of the other shard is open", isOpen(hangingOnStuck), true)
		want(t, "it is blocked", c.Recovering(t.Context(), partition, hangingOnStuck), true)
		listed, err := c.List(txn.Filter{States: []txn.State{txn.Ongoing}, LongerThanMs: -1}, new(kmsg.Tags))
		want(t, "ListTransactions", err, nil)
		want(t, "ongoing transactions", len(listed), 2)

		b.replicate(TransactionsTopic)
		time.Sleep(5 * time.Second)
		want(t, "it is open once its shard has committed", isOpen(hangingOnStuck), false)
	})
}
