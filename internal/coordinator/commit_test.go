package coordinator

import (
	"context"
	"errors"
	"io"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
)

// replicate reports that follower 2 has all of partition 0 of a topic.
func (b *broker) replicate(topic string) {
	b.t.Helper()
	synctest.Wait()
	p := b.replicas.Partition(topic, 0)
	_, epoch := p.Leader()
	if err := p.RecordFetch(replica.FollowerFetch{BrokerID: 2, BrokerEpoch: -1, LeaderEpoch: epoch, Offset: p.Log().EndOffset(), Time: time.Now()}); err != nil {
		b.t.Fatal(err)
	}
	synctest.Wait()
}

// elect makes a broker the leader of partition 0 of a topic, in a new epoch.
func (b *broker) elect(topic string, leader int32) (*metadata.Image, *metadata.Delta) {
	r := kmeta.NewPartitionChangeRecord()
	r.TopicID, r.Leader = b.image.Load().Topic(topic).ID, leader
	return b.apply(r)
}

// blocked runs f in the background, and fails if it returns without waiting.
func blocked[T any](t *testing.T, f func() T) <-chan T {
	t.Helper()
	result := make(chan T, 1)
	go func() { result <- f() }()
	if synctest.Wait(); len(result) > 0 {
		t.Fatalf("returned %+v before the high watermark moved", <-result)
	}
	return result
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

func TestOffsetsWaitForHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.createTopic("t", 1)
		b.createTopic(OffsetsTopic, 1, 2)
		g := StartGroups(b.options(), nil)
		defer g.Close()
		synctest.Wait()
		commit := func() error {
			var c OffsetCommit
			c.Request = kmsg.OffsetCommitRequest{Version: 8, Group: "g", Generation: -1, RetentionTimeMillis: -1, Topics: []kmsg.OffsetCommitRequestTopic{
				{Topic: "t", Partitions: make([]kmsg.OffsetCommitRequestTopicPartition, 1)},
			}}
			g.OffsetCommit(&c)
			return kerr.ErrorForCode(c.Response.Topics[0].Partitions[0].ErrorCode)
		}
		fetch := func() *kerr.Error {
			_, err := g.OffsetFetch(&kmsg.OffsetFetchRequestGroup{Group: "g"}, 8, false)
			return err
		}
		first, second, read := blocked(t, commit), blocked(t, commit), blocked(t, fetch)
		b.replicate(OffsetsTopic)
		want(t, "replicated commits", errors.Join(<-first, <-second), nil)
		want(t, "read", <-read, nil)

		begin := time.Now()
		want[error](t, "unreplicated commit", commit(), kerr.CoordinatorNotAvailable)
		want(t, "its wait", time.Since(begin), 5*time.Second)

		first, read = blocked(t, commit), blocked(t, fetch)
		g.Apply(b.elect(OffsetsTopic, 2))
		want[error](t, "commit at a former leader", <-first, kerr.NotCoordinator)
		want(t, "read at a former leader", <-read, kerr.NotCoordinator)

		g.Apply(b.elect(OffsetsTopic, 1))
		synctest.Wait()
		want(t, "read of an uncommitted log", fetch(), kerr.CoordinatorNotAvailable)
		read = blocked(t, fetch)
		b.replicate(OffsetsTopic)
		want(t, "read once it is committed", <-read, nil)

		b.elect(OffsetsTopic, 1) // the coordinator has not heard of this epoch
		want[error](t, "commit in an old epoch", commit(), kerr.NotCoordinator)
	})
}

// unreachable counts the requests to brokers that are down.
type unreachable struct{ atomic.Int32 }

func (u *unreachable) Request(context.Context, int32, kmsg.Request) (kmsg.Response, error) {
	u.Add(1)
	return nil, io.EOF
}

func TestMarkersWaitForHighWatermark(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBroker(t, vfs.NewMem(), "data", storage.DefaultConfig())
		b.createTopic("t", 1, 2)
		b.createTopic(TransactionsTopic, 1, 2)
		o, others := b.options(), new(unreachable)
		o.Brokers = others
		g := StartGroups(o, nil)
		defer g.Close()
		c := StartTransactions(o, g, func(context.Context) (int64, int32, error) { return 0, 10, nil })
		defer c.Close()
		synctest.Wait()
		p, log := txn.Producer{TransactionalID: "x"}, b.replicas.Partition("t", 0).Log()
		replicated := func(request func() int16) {
			t.Helper()
			end := log.EndOffset()
			code := blocked(t, request)
			want(t, "log end before the coordinator's record is committed", log.EndOffset(), end)
			b.replicate(TransactionsTopic)
			want(t, "code", <-code, 0)
		}
		commit := func() {
			replicated(func() int16 {
				return c.AddPartitions(t.Context(), p, []kmeta.TxnPartitions{{Topic: "t", PartitionIDs: []int32{0}}}, txn.V2, nil)
			})
			replicated(func() int16 { return c.EndTxn(t.Context(), txn.End{Producer: p, Commit: true, Version: txn.V2}).Code })
			p.Epoch++
		}
		replicated(func() int16 {
			return c.InitProducerID(t.Context(), txn.Init{TransactionalID: "x", TimeoutMs: 60_000, ProducerID: -1, ProducerEpoch: -1}).Code
		})
		commit()
		want(t, "state with an unreplicated marker", c.Describe("x").State, txn.PrepareCommit)
		c.Apply(b.elect(TransactionsTopic, 1))
		time.Sleep(time.Second) // on the simulated clock: a first attempt that meets the end of the load is repeated
		b.replicate(TransactionsTopic)
		want(t, "state when the next coordinator finds that marker", c.Describe("x").State, txn.PrepareCommit)
		b.replicate("t")
		b.replicate(TransactionsTopic)
		want(t, "state with a replicated marker", c.Describe("x").State, txn.CompleteCommit)
		want(t, "markers", log.EndOffset(), 1)

		c.Apply(b.elect("t", 2))
		commit()
		time.Sleep(10 * time.Second)
		c.Apply(b.elect(TransactionsTopic, 2))
		synctest.Wait()
		want(t, "markers are retried", others.Swap(0) > 10, true)
		time.Sleep(10 * time.Second)
		want(t, "retries by a former coordinator", others.Load(), 0)
	})
}
