package nodetest

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/node/localcluster"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/inprocess"
)

// The brokers that lead at first. Each partition's next replica takes over on a failure.
const (
	groupBroker = 1 // also leads t-1
	txnBroker   = 2
	dataBroker  = 3 // leads t-0
)

// A cluster is three nodes behind proxies that can hold back replication.
type cluster struct {
	*localcluster.Cluster
	t       *testing.T
	ctx     context.Context
	proxies map[int]*proxy
	client  *kgo.Client
	admin   *kadm.Client
}

func startCluster(t *testing.T) *cluster {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	c := &cluster{t: t, ctx: ctx, proxies: map[int]*proxy{1: newProxy(t), 2: newProxy(t), 3: newProxy(t)}}
	c.Cluster = inprocess.Cluster(t, 3, t.Output(), func(id int) map[string]string {
		return map[string]string{
			"advertised.listeners": "PLAINTEXT://" + c.proxies[id].Addr().String(), "admin.listener": "127.0.0.1:0",
			"offsets.commit.timeout.ms": "60000", "group.initial.rebalance.delay.ms": "0", "replica.fetch.backoff.ms": "20",
			"unsafe.internal.topic.changes.enable": "true", // a test deletes the transaction log
		}
	})
	for id, p := range c.proxies {
		p.serve(c.Addr(id))
	}
	c.client = c.newClient()
	c.admin = kadm.NewClient(c.client)
	c.createTopic(coordinator.OffsetsTopic, groupBroker)
	c.createTopic(coordinator.TransactionsTopic, txnBroker)
	c.createTopic("t", dataBroker, groupBroker)
	return c
}

func (c *cluster) check(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) until(what string, ok func() bool) {
	c.t.Helper()
	for ; !ok(); time.Sleep(5 * time.Millisecond) {
		if c.ctx.Err() != nil {
			c.t.Fatalf("timed out waiting until %s", what)
		}
	}
}

func (c *cluster) newClient(opts ...kgo.Opt) *kgo.Client {
	client, err := kgo.NewClient(append(opts, kgo.SeedBrokers(c.proxies[1].Addr().String(), c.proxies[2].Addr().String(), c.proxies[3].Addr().String()), kgo.ClientID(testClientID), kgo.AlwaysRetryEOF(),
		kgo.DefaultProduceTopic("t"), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(50*time.Millisecond),
		kgo.RequestRetries(1000), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond }))...)
	c.check(err)
	c.t.Cleanup(client.Close)
	return client
}

// kill stops a node, closes its advertised port and waits for the failover. franz-go looks for a new coordinator only after a
// refused connection, and gives up after a few.
func (c *cluster) kill(id int) {
	guardtest.Expect(c.t, guardtest.Kill...)
	c.proxies[id].Close()
	c.Kill(id)
	for _, other := range c.IDs() {
		if n := c.Node(other); n != nil {
			c.until("the broker is fenced", func() bool { return n.Image().Broker(int32(id)).Fenced })
		}
	}
}

func replicasFrom(leader int32) []int32 { return []int32{leader, leader%3 + 1, (leader+1)%3 + 1} }

func (c *cluster) createTopic(name string, leaders ...int32) {
	topic := kmsg.CreateTopicsRequestTopic{Topic: name, NumPartitions: -1, ReplicationFactor: -1}
	for i, leader := range leaders {
		topic.ReplicaAssignment = append(topic.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: int32(i), Replicas: replicasFrom(leader)})
	}
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 30_000, Topics: []kmsg.CreateTopicsRequestTopic{topic}}).RequestWith(c.ctx, c.client)
	c.check(err)
	c.check(kerr.ErrorForCode(resp.Topics[0].ErrorCode))
	for _, id := range c.IDs() {
		c.until("all brokers know the topic", func() bool { return c.Node(id).Image().Topic(name) != nil })
	}
}

// moveLeader moves partition 0 of a topic while its old leader keeps running.
func (c *cluster) moveLeader(topic string, to int32) {
	_, err := c.admin.AlterPartitionAssignments(c.ctx, kadm.AlterPartitionAssignmentsReq{topic: {0: replicasFrom(to)}})
	c.check(err)
	_, err = c.admin.ElectLeaders(c.ctx, kadm.ElectPreferredReplica, kadm.TopicsSet{topic: {0: {}}})
	c.check(err)
	c.until("the leader has moved", func() bool { return c.Node(int(to)).Image().Topic(topic).Partitions[0].Leader == to })
}

// logEnd is the log end offset of partition 0 on a broker, including what is not replicated.
func (c *cluster) logEnd(broker int, topic string) int64 {
	resp, err := (&kmsg.ListOffsetsRequest{ReplicaID: -2, Topics: []kmsg.ListOffsetsRequestTopic{
		{Topic: topic, Partitions: []kmsg.ListOffsetsRequestTopicPartition{{CurrentLeaderEpoch: -1, Timestamp: -1}}},
	}}).RequestWith(c.ctx, c.client.Broker(broker))
	c.check(err)
	return resp.Topics[0].Partitions[0].Offset
}

// sendUnreplicated stops replication from a broker, and sends it a request that appends to a topic. It returns after the
// append. The channel delivers the response, or nil if the connection failed.
func (c *cluster) sendUnreplicated(broker int, topic string, req kmsg.Request) <-chan kmsg.Response {
	c.proxies[broker].holding.Store(true)
	end, client, response := c.logEnd(broker, topic), c.newClient(), make(chan kmsg.Response, 1)
	go func() {
		if resp, err := client.Broker(broker).Request(c.ctx, req); err == nil {
			response <- resp
		}
		close(response)
	}()
	c.until("the leader has appended", func() bool { return c.logEnd(broker, topic) > end })
	return response
}

const testClientID = "test-client"

// A proxy forwards connections to a broker. While holding is set, followers' fetches get no response.
type proxy struct {
	net.Listener
	holding atomic.Bool
	// hiding answers ListTransactions as Kafka does for a principal that may describe none. hidden counts those answers.
	hiding  atomic.Bool
	hidden  atomic.Int32
	running sync.WaitGroup
}

func newProxy(t *testing.T) *proxy {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	p := &proxy{Listener: l}
	t.Cleanup(func() { l.Close(); p.running.Wait() })
	return p
}

func (p *proxy) serve(target string) {
	p.running.Go(func() {
		for {
			client, err := p.Accept()
			if err != nil {
				return
			}
			broker, err := net.Dial("tcp", target)
			if err != nil {
				client.Close()
				continue
			}
			var follower atomic.Bool
			p.forward(client, broker, func(frame []byte) bool {
				if kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.ListTransactions && p.hiding.Load() {
					header := append(bytes.Clone(frame[8:12]), 0)
					client.Write(kbin.AppendBytes(nil, new(kmsg.ListTransactionsResponse).AppendTo(header)))
					p.hidden.Add(1)
					return false
				}
				follower.Store(kmsg.Key(binary.BigEndian.Uint16(frame[4:])) == kmsg.Fetch && !bytes.Contains(frame, []byte(testClientID)))
				return true
			})
			p.forward(broker, client, func([]byte) bool { return !follower.Load() || !p.holding.Load() })
		}
	})
}

// forward copies frames until one is refused or a side closes.
func (p *proxy) forward(from, to net.Conn, allow func(frame []byte) bool) {
	p.running.Go(func() {
		defer to.Close()
		for {
			var frame bytes.Buffer
			_, err := io.CopyN(&frame, from, 4)
			if err == nil {
				_, err = io.CopyN(&frame, from, int64(binary.BigEndian.Uint32(frame.Bytes())))
			}
			if err != nil || !allow(frame.Bytes()) {
				return
			}
			if _, err := frame.WriteTo(to); err != nil {
				return
			}
		}
	})
}
