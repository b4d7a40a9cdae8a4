package node

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/coordinator/txn"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/seeds"
)

// A rawProducer runs transactions request by request.
type rawProducer struct {
	*dataClient
	v2        bool
	pid       int64
	epoch     int16
	sequences map[string]int32
}

func newRawProducer(t *testing.T, n *Node, v2 bool) *rawProducer {
	p := &rawProducer{dataClient: dialNode(t, n), v2: v2, sequences: map[string]int32{}}
	p.ask(&kmsg.FindCoordinatorRequest{Version: 1, CoordinatorKey: "x", CoordinatorType: 1})
	p.awaitGroups(n)
	p.must("InitProducerId", func() int16 {
		r := p.ask(&kmsg.InitProducerIDRequest{TransactionalID: new("x"), TransactionTimeoutMillis: 600_000}).(*kmsg.InitProducerIDResponse)
		p.pid, p.epoch = r.ProducerID, r.ProducerEpoch
		return r.ErrorCode
	})
	return p
}

// retry repeats a request while its error is retriable.
func (p *rawProducer) retry(what string, request func() int16) (err error) {
	p.t.Helper()
	must.Eventually(p.t, what, func() bool {
		err = kerr.ErrorForCode(request())
		return !kerr.IsRetriable(err) && err != kerr.ConcurrentTransactions
	})
	return err
}

func (p *rawProducer) must(what string, request func() int16) {
	p.t.Helper()
	if err := p.retry(what, request); err != nil {
		p.t.Fatalf("%s: %v", what, err)
	}
}

func (p *rawProducer) write(topic, value string) {
	p.t.Helper()
	v := int16(12)
	if !p.v2 {
		v = 9
		p.must("AddPartitionsToTxn", func() int16 {
			return p.ask(&kmsg.AddPartitionsToTxnRequest{
				TransactionalID: "x", ProducerID: p.pid, ProducerEpoch: p.epoch, Topics: []kmsg.AddPartitionsToTxnRequestTopic{{Topic: topic, Partitions: []int32{0}}},
			}).(*kmsg.AddPartitionsToTxnResponse).Topics[0].Partitions[0].ErrorCode
		})
	}
	r := kafkatest.Produce(v, topic, [16]byte{}, -1, pack(p.t, func(b *record.Builder) {
		b.ProducerID, b.ProducerEpoch, b.BaseSequence, b.Attributes = p.pid, p.epoch, p.sequences[topic], record.AttrTransactional
	}, value))
	r.TransactionID = new("x")
	p.must("Produce", func() int16 { return p.ask(r).(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode })
	p.sequences[topic]++
}

func (p *rawProducer) commitOffset(topic string, offset int64) {
	p.t.Helper()
	r := &kmsg.TxnOffsetCommitRequest{
		Version: 5, TransactionalID: "x", Group: "g", ProducerID: p.pid, ProducerEpoch: p.epoch, Generation: -1,
		Topics: []kmsg.TxnOffsetCommitRequestTopic{{Topic: topic, Partitions: []kmsg.TxnOffsetCommitRequestTopicPartition{{Offset: offset}}}},
	}
	if !p.v2 {
		r.Version = 3
		p.must("AddOffsetsToTxn", func() int16 {
			return p.ask(&kmsg.AddOffsetsToTxnRequest{TransactionalID: "x", ProducerID: p.pid, ProducerEpoch: p.epoch, Group: "g"}).(*kmsg.AddOffsetsToTxnResponse).ErrorCode
		})
	}
	p.must("TxnOffsetCommit", func() int16 { return p.ask(r).(*kmsg.TxnOffsetCommitResponse).Topics[0].Partitions[0].ErrorCode })
}

func (p *rawProducer) end(commit bool) {
	p.t.Helper()
	r := &kmsg.EndTxnRequest{TransactionalID: "x", ProducerID: p.pid, ProducerEpoch: p.epoch, Commit: commit}
	if p.v2 {
		r.Version = 5
	}
	p.must("EndTxn", func() int16 {
		resp := p.ask(r).(*kmsg.EndTxnResponse)
		if p.v2 && resp.ErrorCode == 0 {
			p.pid, p.epoch, p.sequences = resp.ProducerID, resp.ProducerEpoch, map[string]int32{}
		}
		return resp.ErrorCode
	})
}

func (p *rawProducer) stableOffset(topic string) (offset int64) {
	p.t.Helper()
	p.must("OffsetFetch", func() int16 {
		r := p.ask(&kmsg.OffsetFetchRequest{
			Version: 7, Group: "g", RequireStable: true, Topics: []kmsg.OffsetFetchRequestTopic{{Topic: topic, Partitions: []int32{0}}},
		}).(*kmsg.OffsetFetchResponse).Topics[0].Partitions[0]
		offset = r.Offset
		return r.ErrorCode
	})
	return offset
}

func (c *dataClient) readCommitted(topic string) (values []string) {
	r := kafkatest.Fetch(12, kafkatest.FetchTopic(topic, [16]byte{}, 0))
	r.IsolationLevel = 1
	fetched, _ := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{IsolationLevel: kgo.ReadCommitted()},
		&c.ask(r).(*kmsg.FetchResponse).Topics[0].Partitions[0], kgo.DefaultDecompressor(), nil)
	for _, r := range fetched.Records {
		values = append(values, string(r.Value))
	}
	return values
}

// A power loss cuts each log at a different point. Afterwards no transaction hangs, the producer can go on, and only committed
// records are visible. With flush.messages=1 or flush.ms=0 on the data topics, all committed records and offsets are there.
func TestTransactionsAfterPowerLoss(t *testing.T) {
	guardtest.Expect(t, guardtest.FailingDisk...)
	plan := seeds.Plan{Default: 18, CI: 240, Long: 1200}
	for _, seed := range plan.List() {
		t.Run(fmt.Sprint(seed), func(t *testing.T) { powerLoss(t, seed, seed%2 == 0, seed%3 == 0) })
	}
}

func powerLoss(t *testing.T, seed uint64, v2, durable bool) {
	start := func(fs vfs.FS) *Node {
		n := mustStart(t, Options{FS: fs, Properties: local("offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "1",
			"disk.reserve.bytes", "0")})
		t.Cleanup(n.Abort)
		return n
	}
	fs, random, topics := vfs.NewMem(), rand.New(rand.NewPCG(seed, 0)), []string{"a", "b"}
	n := start(fs)
	p := newRawProducer(t, n, v2)
	for _, topic := range topics {
		if durable && seed%4 < 2 {
			p.topic(topic, 1, "flush.ms", "0")
			continue
		}
		p.topic(topic, 1, "flush.messages", map[bool]string{true: "1", false: "1000000"}[durable])
	}
	var want []string
	offset := int64(-1)
	for i, last := int64(0), random.Int64N(5); i <= last; i++ {
		for _, topic := range topics {
			p.write(topic, fmt.Sprintf("%d %s", i, seeds.NthPayload(int(seed)+int(i), 2000)))
		}
		p.commitOffset("a", i)
		if i == last && random.IntN(4) > 0 {
			break // left open
		}
		commit := random.IntN(4) > 0
		if p.end(commit); commit {
			want, offset = append(want, fmt.Sprint(i)), i
		}
	}
	if err := n.broker.replicas.Partition("a", 0).Log().Flush(); err != nil { // as the kernel may at any time
		t.Fatal(err)
	}
	fs = fs.AfterCrash(seed)
	n.Abort()

	if seed%5 < 2 { // a clean shutdown may interrupt the check for hanging transactions
		if err := start(fs).Close(t.Context()); err != nil {
			t.Fatal(err)
		}
	}
	n = start(fs)
	p = newRawProducer(t, n, v2)
	for _, topic := range topics {
		stable(t, n, topic, 0)
		p.write(topic, "after")
	}
	p.end(true)
	want = append(want, "after")
	for _, topic := range topics {
		stable(t, n, topic, 0)
		got := p.readCommitted(topic)
		for i, value := range got {
			got[i], _, _ = strings.Cut(value, " ")
		}
		uncommitted := slices.ContainsFunc(got, func(v string) bool { return !slices.Contains(want, v) })
		if uncommitted || !slices.Contains(got, "after") || durable && !slices.Equal(got, want) {
			t.Errorf("%s shows %v, committed were %v", topic, got, want)
		}
	}
	if got := p.stableOffset("a"); durable && got != offset || got >= 0 && !slices.Contains(want, fmt.Sprint(got)) {
		t.Errorf("the group is at %d, committed were %v", got, want)
	}
}

// The check for hanging transactions leaves a healthy one alone.
func TestOpenTransactionSurvivesKill(t *testing.T) {
	for _, v2 := range []bool{false, true} {
		dir := t.TempDir()
		few := []string{"offsets.topic.num.partitions", "1", "transaction.state.log.num.partitions", "2"}
		n, _ := groupsNode(t, dir, few...)
		p := newRawProducer(t, n, v2)
		p.write("t", "before")
		p.ask(commitOf("ahead", "t", 50))
		n.Abort()
		n = dataNode(t, dir, few...)
		p.dataClient = dialNode(t, n)
		p.write("t", "after")
		p.end(true)
		stable(t, n, "t", 0)
		if got := p.readCommitted("t"); !slices.Equal(got, []string{"before", "after"}) {
			t.Errorf("v2 %v: %v", v2, got)
		}
		p.awaitGroups(n)
		if !strings.Contains(adminPage(n, "/groups/events"), "t-0: committed offset 50") || !strings.Contains(adminPage(n, "/metrics"), "\nquire_group_offsets_beyond_log_end 1") {
			t.Error("an offset beyond the log end is not reported")
		}
	}
}

// A recreated topic gets the marker of a transaction on the deleted one, but not its pending offset.
func TestTopicRecreatedDuringTransaction(t *testing.T) {
	for _, v2 := range []bool{false, true} {
		n, c := groupsNode(t, "")
		p := newRawProducer(t, n, v2)
		p.write("t", "v")
		p.commitOffset("t", 5)
		c.ask(&kmsg.DeleteTopicsRequest{Version: 1, TopicNames: []string{"t"}, TimeoutMillis: 10_000})
		c.topic("t", 1)
		before := p.stableOffset("t")
		p.end(true)
		must.Eventually(t, "complete", func() bool { return n.broker.coordinators.transactions.Describe("x").State == txn.CompleteCommit })
		if after, end := p.stableOffset("t"), n.broker.replicas.Partition("t", 0).HighWatermark(); before != -1 || after != -1 || end != 1 {
			t.Errorf("v2 %v: offset %d before the commit and %d after it; the log ends at %d", v2, before, after, end)
		}
	}
}
