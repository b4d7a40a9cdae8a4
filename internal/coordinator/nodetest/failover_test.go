package nodetest

import (
	"context"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"net"
	"net/http"
	"slices"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/kversion"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
)

var transactionVersions = map[string]kgo.Opt{"v1": kgo.MaxVersions(kversion.V3_8_0()), "v2": kgo.MaxVersions(kversion.Stable())}

func (c *cluster) offsetCommit(offset int64) *kmsg.OffsetCommitRequest {
	return &kmsg.OffsetCommitRequest{Group: "g", Generation: -1, Topics: []kmsg.OffsetCommitRequestTopic{
		{Topic: "t", TopicID: c.Node(dataBroker).Image().Topic("t").ID, Partitions: []kmsg.OffsetCommitRequestTopicPartition{{Offset: offset}}},
	}}
}

func (c *cluster) commit(offset int64) {
	resp, err := c.offsetCommit(offset).RequestWith(c.ctx, c.client)
	c.check(err)
	c.check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
}

func (c *cluster) wantOffset(want int64) {
	c.t.Helper()
	c.until("the offset is stable", func() bool {
		offsets, err := c.admin.FetchOffsets(kadm.RequireStable(c.ctx), "g")
		got, found := offsets.Lookup("t", 0)
		if err != nil || !found || got.Err != nil {
			return false
		}
		if got.At != want {
			c.t.Fatalf("committed offset %d, want %d", got.At, want)
		}
		return true
	})
}

// begin writes a value to both partitions in a new transaction, and returns the request that would commit it.
func (c *cluster) begin(producer *kgo.Client, value string) *kmsg.EndTxnRequest {
	c.t.Helper()
	c.check(producer.BeginTransaction())
	c.check(producer.ProduceSync(c.ctx, &kgo.Record{Value: []byte(value)}, &kgo.Record{Partition: 1, Value: []byte(value)}).FirstErr())
	c.until("the client knows the topic", func() bool { leader, _, _ := producer.PartitionLeader("t", 0); return leader >= 0 })
	id, epoch, err := producer.ProducerID(c.ctx)
	c.check(err)
	return &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: id, ProducerEpoch: epoch, Commit: true}
}

// wantCommitted lets a new producer commit a last value, and checks what read_committed sees before it in both partitions.
func (c *cluster) wantCommitted(want ...string) {
	c.t.Helper()
	producer := c.newClient(kgo.TransactionalID("x"))
	c.begin(producer, "last")
	c.check(producer.EndTransaction(c.ctx, kgo.TryCommit))
	consumer := c.newClient(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.FetchMaxWait(100*time.Millisecond))
	var got [2][]string
	c.until("the last transaction is read", func() bool {
		consumer.PollFetches(c.ctx).EachRecord(func(r *kgo.Record) { got[r.Partition] = append(got[r.Partition], string(r.Value)) })
		return slices.Contains(got[0], "last") && slices.Contains(got[1], "last")
	})
	if want = append(want, "last"); !slices.Equal(got[0], want) || !slices.Equal(got[1], want) {
		c.t.Errorf("the partitions show %v, want %v in both", got, want)
	}
}

// An offset commit that the next coordinator replaces is neither acknowledged nor read, also when leadership returns.
func TestScenario10MovingOffsetsOfOffsetCommit(t *testing.T) {
	c := startCluster(t)
	c.commit(1)
	response := c.sendUnreplicated(groupBroker, coordinator.OffsetsTopic, c.offsetCommit(2))
	c.moveLeader(coordinator.OffsetsTopic, txnBroker)
	c.wantOffset(1)
	c.commit(3)
	if code := (<-response).(*kmsg.OffsetCommitResponse).Topics[0].Partitions[0].ErrorCode; code != kerr.NotCoordinator.Code {
		t.Errorf("the replaced commit got code %d", code)
	}
	c.proxies[groupBroker].holding.Store(false)
	c.moveLeader(coordinator.OffsetsTopic, groupBroker)
	c.wantOffset(3)
}

// Produce requests are appended while the first one waits. When the leader changes their outcome is unknown. The next one is refused, and names the new leader.
func TestScenario10MovingOffsetsOfPipelinedProduce(t *testing.T) {
	c := startCluster(t)
	c.proxies[dataBroker].holding.Store(true)
	b := record.NewBuilder()
	b.Add(record.Record{Timestamp: time.Now().UnixMilli(), Value: []byte("replaced")})
	batch, err := b.Batch(nil)
	c.check(err)
	conn, err := net.Dial("tcp", c.Addr(dataBroker))
	c.check(err)
	defer conn.Close()
	req := &kmsg.ProduceRequest{Version: 10, Acks: -1, TimeoutMillis: 60_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}},
	}}
	for i := range int32(3) {
		_, err := conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, i))
		c.check(err)
	}
	c.until("all are appended", func() bool { return c.logEnd(dataBroker, "t") == 3 })
	c.moveLeader("t", txnBroker)
	_, err = conn.Write(new(kmsg.RequestFormatter).AppendRequest(nil, req, 3))
	c.check(err)
	for i := range int32(4) {
		var header struct{ Size, CorrelationID int32 }
		c.check(binary.Read(conn, binary.BigEndian, &header))
		body, resp := make([]byte, header.Size-4), kmsg.ProduceResponse{Version: 10}
		c.check(binary.Read(conn, binary.BigEndian, body))
		c.check(resp.ReadFrom(body[1:]))
		p := resp.Topics[0].Partitions[0]
		if header.CorrelationID != i || resp.Topics[0].Topic != "t" || i < 3 && p.ErrorCode != kerr.RequestTimedOut.Code || i == 3 && (p.ErrorCode != kerr.NotLeaderForPartition.Code ||
			p.CurrentLeader.LeaderID != txnBroker || len(resp.Brokers) != 1 || resp.Brokers[0].NodeID != txnBroker) {
			t.Errorf("response %d: %+v %+v", i, header, resp)
		}
	}
	c.wantCommitted()
}

// A delayed EndTxn does not end the next transaction, at the same coordinator or at its successor.
func TestScenario13LateEndTxn(t *testing.T) {
	c := startCluster(t)
	producer := c.newClient(kgo.TransactionalID("x"))
	late := c.begin(producer, "first")
	c.check(producer.EndTransaction(c.ctx, kgo.TryCommit))
	c.begin(producer, "second")
	for range 2 {
		resp, err := late.RequestWith(c.ctx, c.client)
		if c.check(err); resp.ErrorCode != kerr.ProducerFenced.Code {
			t.Errorf("the late EndTxn got code %d", resp.ErrorCode)
		}
		c.kill(txnBroker)
	}
	c.check(producer.EndTransaction(c.ctx, kgo.TryAbort))
	c.wantCommitted("first")
}

func TestScenario14TornTransactionDecisionNotReplicated(t *testing.T) {
	c := startCluster(t)
	response := c.sendUnreplicated(txnBroker, coordinator.TransactionsTopic, c.begin(c.newClient(kgo.TransactionalID("x")), "torn"))
	c.kill(txnBroker)
	if resp, answered := (<-response).(*kmsg.EndTxnResponse); answered && resp.ErrorCode == 0 {
		t.Error("the commit was acknowledged")
	}
	c.wantCommitted()
}

func TestScenario14TornTransactionMarkerNotReplicated(t *testing.T) {
	for name, version := range transactionVersions {
		for _, victim := range []int{dataBroker, txnBroker} {
			t.Run(fmt.Sprint(name, "/kill-", victim), func(t *testing.T) {
				c := startCluster(t)
				producer := c.newClient(version, kgo.TransactionalID("x"))
				c.begin(producer, "decided")
				c.proxies[dataBroker].holding.Store(true)
				c.check(producer.EndTransaction(c.ctx, kgo.TryCommit))
				c.until("the marker is appended", func() bool { return c.logEnd(dataBroker, "t") == 2 })
				c.kill(victim)
				c.proxies[dataBroker].holding.Store(victim == dataBroker)
				c.wantCommitted("decided")
			})
		}
	}
}

// An open transaction with records and offsets survives the loss of any broker.
func TestTransactionAcrossFailover(t *testing.T) {
	for victim := 1; victim <= 3; victim++ {
		t.Run(fmt.Sprint("kill-", victim), func(t *testing.T) {
			c := startCluster(t)
			producer := c.newClient(kgo.TransactionalID("x"))
			end := c.begin(producer, "open")
			meta, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: new("t")}}}).RequestWith(c.ctx, producer)
			c.check(err)
			resp, err := (&kmsg.TxnOffsetCommitRequest{
				TransactionalID: "x", Group: "g", ProducerID: end.ProducerID, ProducerEpoch: end.ProducerEpoch, Generation: -1,
				Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: "t", TopicID: meta.Topics[0].TopicID, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: 1}}}},
			}).RequestWith(c.ctx, producer)
			c.check(err)
			c.check(kerr.ErrorForCode(resp.Topics[0].Partitions[0].ErrorCode))
			c.kill(victim)
			c.check(producer.ProduceSync(c.ctx, kgo.StringRecord("more"), &kgo.Record{Partition: 1, Value: []byte("more")}).FirstErr())
			c.check(producer.EndTransaction(c.ctx, kgo.TryCommit))
			c.wantCommitted("open", "more")
			c.wantOffset(1)
		})
	}
}

// Partitions abort a transaction that a coordinator on another broker has lost.
func TestHangingTransactionAcrossBrokers(t *testing.T) {
	guardtest.Expect(t, guard.HangingTransaction)
	c := startCluster(t)
	c.begin(c.newClient(kgo.TransactionalID("x")), "hanging")
	_, err := c.admin.DeleteTopic(c.ctx, coordinator.TransactionsTopic)
	c.check(err)
	c.createTopic(coordinator.TransactionsTopic, txnBroker)
	c.wantCommitted()
}

// A new leader neither aborts nor blocks a transaction that a Kafka coordinator does not list.
func TestTransactionOfKafkaCoordinatorSurvivesLeaderChange(t *testing.T) {
	c := startCluster(t)
	producer := c.newClient(kgo.TransactionalID("x"))
	c.begin(producer, "open")
	c.proxies[txnBroker].hiding.Store(true)
	c.moveLeader("t", groupBroker)
	c.until("the new leader has asked", func() bool { return c.proxies[txnBroker].hidden.Load() > 0 })
	c.check(producer.ProduceSync(c.ctx, kgo.StringRecord("more"), &kgo.Record{Partition: 1, Value: []byte("more")}).FirstErr())
	c.check(producer.EndTransaction(c.ctx, kgo.TryCommit))
	c.wantCommitted("open", "more")
}

// A new leader lets a transaction go on whose coordinator, on another broker, cannot commit.
func TestTransactionGoesOnWhileItsCoordinatorCannotCommit(t *testing.T) {
	c := startCluster(t)
	producer := c.newClient(kgo.TransactionalID("x"))
	c.begin(producer, "open")
	c.sendUnreplicated(txnBroker, coordinator.TransactionsTopic, &kmsg.InitProducerIDRequest{
		TransactionalID: new("y"), TransactionTimeoutMillis: 60_000, ProducerID: -1, ProducerEpoch: -1,
	})
	c.moveLeader("t", groupBroker)
	ctx, cancel := context.WithTimeout(c.ctx, 20*time.Second) // before the followers leave the ISR
	defer cancel()
	c.check(producer.ProduceSync(ctx, kgo.StringRecord("more")).FirstErr())
	c.check(ctx.Err())
}

// A member keeps its generation when its coordinator fails.
func TestGroupAcrossFailover(t *testing.T) {
	c := startCluster(t)
	// franz-go joins again after a few refused heartbeats, so its connections wait until the failover is complete.
	var failover sync.RWMutex
	dial := func(ctx context.Context, network, address string) (net.Conn, error) {
		failover.RLock()
		defer failover.RUnlock()
		return new(net.Dialer).DialContext(ctx, network, address)
	}
	member := c.newClient(kgo.ConsumerGroup("g"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit(), kgo.Dialer(dial))
	consume := func() string {
		c.check(c.client.ProduceSync(c.ctx, kgo.StringRecord("v")).FirstErr())
		c.until("a record is read", func() bool { return member.PollFetches(c.ctx).NumRecords() == 1 })
		c.check(member.CommitUncommittedOffsets(c.ctx))
		return fmt.Sprint(member.GroupMetadata())
	}
	before := consume()
	func() {
		failover.Lock()
		defer failover.Unlock()
		c.kill(groupBroker)
	}()
	if after := consume(); after != before {
		t.Errorf("member and generation changed from %s to %s", before, after)
	}
	c.wantOffset(2)
}

func TestLagOnAnotherBroker(t *testing.T) {
	c := startCluster(t)
	for range 3 {
		c.check(c.client.ProduceSync(c.ctx, &kgo.Record{Timestamp: time.Now().Add(-time.Hour)}).FirstErr())
	}
	c.commit(1)
	resp, err := http.Get("http://" + c.Node(groupBroker).AdminAddr() + "/groups/lag")
	c.check(err)
	defer resp.Body.Close()
	var got struct {
		Complete   bool
		Partitions []admin.GroupLag
	}
	c.check(json.NewDecoder(resp.Body).Decode(&got))
	if !got.Complete || len(got.Partitions) != 1 || got.Partitions[0].Records != 2 || got.Partitions[0].Seconds < 3600 {
		t.Fatalf("%+v", got)
	}
	if waited := got.Partitions[0].Waited(); waited <= 0 || waited >= 3600 {
		t.Errorf("a record that was dated an hour back has waited for %v seconds", waited)
	}
}

// Kafka batches markers. Producers do not wait for each other's replication, and each gets one result.
func TestBatchedMarkers(t *testing.T) {
	c := startCluster(t)
	marker := func(producer int64, partition int32) kmsg.WriteTxnMarkersRequestMarker {
		return kmsg.WriteTxnMarkersRequestMarker{ProducerID: producer, Committed: true, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{partition}}}}
	}
	response := c.sendUnreplicated(dataBroker, "t", &kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{marker(1, 0), marker(2, 0), marker(1, 1)}})
	c.until("both markers are appended", func() bool { return c.logEnd(dataBroker, "t") >= 2 })
	c.proxies[dataBroker].holding.Store(false)
	resp, ok := (<-response).(*kmsg.WriteTxnMarkersResponse)
	if !ok || len(resp.Markers) != 2 || len(resp.Markers[0].Topics) != 2 || resp.Markers[0].Topics[0].Partitions[0].ErrorCode != 0 {
		t.Errorf("response %+v", resp)
	}
}
