package simulation

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/testing/must"
)

// Writes that wait for the victim's disk hold the locks of its logs and coordinators.
func TestAFrozenNodeAnswersEveryRequest(t *testing.T) {
	for _, active := range []bool{false, true} {
		t.Run(fmt.Sprint("active controller ", active), func(t *testing.T) {
			simulate(t, 1, func(c *cluster) {
				c.launch(3)
				c.must(c.create("t", c.ids()))
				c.createCoordinators()
				c.heal()
				victim := c.controller()
				if !active {
					victim = victim%3 + 1
				}
				c.leadAll(victim, "t", coordinator.OffsetsTopic, coordinator.TransactionsTopic)
				p := must.Get(c.initProducer(victim, nil))
				c.putAs(p, "a")
				defer c.slowDown(hung, victim)()
				p.sequence++
				first := p
				background(func() error { return errorOf(c.produce(victim, "t", first, "b")) })
				background(func() error { return c.commit(victim, "g", "t", 0) })
				background(func() error { return errorOf(c.initProducer(victim, new("txn"))) })
				time.Sleep(5 * time.Second)

				for ; p.sequence < 4; p.sequence++ {
					c.expectError(errorOf(c.produce(victim, "t", p, "b")), kerr.NotLeaderForPartition)
				}
				c.expectError(errorOf(c.offsetAt(victim, "t", 0)), kerr.NotLeaderForPartition)
				c.expectError(errorOf(c.fetch(victim, "t", 0, func(*kmsg.FetchRequest) {})), kerr.NotLeaderForPartition)
				c.expectError(c.commit(victim, "g", "t", 0), kerr.NotCoordinator)
				c.expectError(errorOf(c.committed(victim, "g", "t")), kerr.NotCoordinator)
				c.expectNewCoordinators(victim)
				for _, req := range requestsAboutT() {
					began := time.Now()
					if _, err := (route{c, victim}).Request(c.t.Context(), req); err != nil || time.Since(began) > time.Second {
						c.t.Errorf("%s took %v: %v", kmsg.NameForKey(req.Key()), time.Since(began), err)
					}
				}
				c.must(c.changeMetadataVia(victim))
			})
		})
	}
}

func (c *cluster) expectNewCoordinators(victim int32) {
	for kind, topic := range []string{coordinator.OffsetsTopic, coordinator.TransactionsTopic} {
		req := &kmsg.FindCoordinatorRequest{CoordinatorType: int8(kind), CoordinatorKeys: []string{"k"}}
		if got := must.Get(req.RequestWith(c.t.Context(), route{c, victim})).Coordinators[0]; got.NodeID != c.leader(topic) {
			c.t.Errorf("broker %d leads %s, but the answer is %+v", c.leader(topic), topic, got)
		}
	}
	if must.Get(kmsg.NewPtrMetadataRequest().RequestWith(c.t.Context(), route{c, victim})).ControllerID == victim {
		c.t.Error("admin clients are sent to the frozen node")
	}
}

func requestsAboutT() []kmsg.Request {
	return []kmsg.Request{
		&kmsg.DescribeProducersRequest{Topics: []kmsg.DescribeProducersRequestTopic{{Topic: "t", Partitions: []int32{0}}}},
		&kmsg.DeleteRecordsRequest{TimeoutMillis: 3000, Topics: []kmsg.DeleteRecordsRequestTopic{
			{Topic: "t", Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{}}},
		}},
		&kmsg.OffsetForLeaderEpochRequest{ReplicaID: -1, Topics: []kmsg.OffsetForLeaderEpochRequestTopic{
			{Topic: "t", Partitions: []kmsg.OffsetForLeaderEpochRequestTopicPartition{{CurrentLeaderEpoch: -1}}},
		}},
		&kmsg.WriteTxnMarkersRequest{Markers: []kmsg.WriteTxnMarkersRequestMarker{
			{ProducerID: 1 << 20, Topics: []kmsg.WriteTxnMarkersRequestMarkerTopic{{Topic: "t", Partitions: []int32{0}}}},
		}},
		&kmsg.DescribeConfigsRequest{Resources: []kmsg.DescribeConfigsRequestResource{
			{ResourceType: kmsg.ConfigResourceTypeTopic, ResourceName: "t"},
		}},
		&kmsg.InitProducerIDRequest{ProducerID: -1, ProducerEpoch: -1, TransactionalID: new("txn"), TransactionTimeoutMillis: 10_000},
		&kmsg.EndTxnRequest{TransactionalID: "txn"},
		&kmsg.DescribeTransactionsRequest{TransactionalIDs: []string{"txn"}},
		&kmsg.HeartbeatRequest{Group: "g", MemberID: "m"},
		&kmsg.DescribeGroupsRequest{Groups: []string{"g"}},
		kmsg.NewPtrInitProducerIDRequest(), kmsg.NewPtrListGroupsRequest(), kmsg.NewPtrListTransactionsRequest(),
		kmsg.NewPtrDescribeClusterRequest(), kmsg.NewPtrDescribeTopicPartitionsRequest(),
	}
}

func TestLeadersServeWhileAllDisksAreSlow(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3, "log.flush.interval.messages=1", "replica.lag.time.max.ms")
		c.must(c.create("t", c.ids()))
		c.createCoordinators()
		c.heal()
		c.patience = 30 * time.Second
		defer c.slowDown(3*time.Second, c.ids()...)()
		for offset := range int64(8) {
			written := background(func() error { return errorOf(c.produce(c.leader("t"), "t", plain, "x")) })
			time.Sleep(time.Second) // the commit arrives during an fsync
			c.must(c.commit(c.leader(coordinator.OffsetsTopic), "g", "t", offset))
			c.must(<-written)
		}
	})
}

func TestAPartitionWhoseOnlyDiskHasFailedTakesNoWrites(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3, "log.dirs=data,second")
		c.must(c.create("t", []int32{3}))
		c.heal()
		if c.placement(3, "t").current != "second" {
			c.must(c.moveReplica(3, "t", "second"))
			c.await("the log has moved", func() bool { return strings.HasPrefix(c.replica(3, "t").Log().Dir(), "second") })
		}
		c.failEvery(3, syscall.EIO, func(_, name string) bool { return strings.HasPrefix(name, "second") })
		c.expectError(errorOf(c.produce(3, "t", plain, "x")), kerr.KafkaStorageError)
		time.Sleep(time.Minute)
		s := c.awaitReport(1, 0, "the partition", func(s admin.Status) bool {
			return s.Survives.Writes.Failures < 0 && s.Survives.Writes.Partition == "t-0"
		})
		c.contains(fmt.Sprint(s.Findings), "second on broker 3 is offline", "t-0 takes no writes on broker 3")
		c.kill(3)
	})
}

// Without a free file descriptor, a node cannot connect to a new active controller either.
func TestAFencedNodeThatPingsIsNotDown(t *testing.T) {
	simulate(t, 1, func(c *cluster) {
		c.launch(3)
		c.heal()
		asked, sick := othersThan(c.controller())
		time.Sleep(5 * time.Second)
		defer c.net.hold(func(p packet) bool {
			return (p.to == sick && p.key == -1 && !p.response) || (p.from == sick && p.key == kmsg.BrokerHeartbeat)
		})()
		time.Sleep(time.Minute)
		if !c.image().Broker(sick).Fenced {
			c.t.Fatal("the broker is not fenced")
		}
		c.contains(fmt.Sprint(c.status(asked).Findings), fmt.Sprintf("broker %d runs, but does not answer", sick))
		defer c.net.freeze(sick)()
		time.Sleep(time.Second)
		c.contains(fmt.Sprint(c.status(asked).Findings), fmt.Sprintf("broker %d is down", sick))
	})
}

// A node without a free file descriptor keeps its connections, and accepts no others.
func TestANodeThatTakesNoConnectionsIsNotDown(t *testing.T) {
	scenario(t, func(c *cluster) {
		time.Sleep(5 * time.Second) // the brokers connect to each other
		defer c.net.hold(func(p packet) bool { return p.to == C && p.key == -1 && !p.response })()
		time.Sleep(time.Minute)
		c.put("x")
		s := c.awaitReport(A, 0, "the broker", names(findings.Broker, C))
		c.contains(fmt.Sprint(s.Findings), "broker 4 runs, but does not answer node 2")
		if len(s.Health.Outages) > 0 {
			c.t.Errorf("the outages are %q", s.Health.Outages)
		}
		defer c.net.freeze(C)()
		if outages := c.status(A).Health.Outages; !slices.Contains(outages, "Broker 4 is down.") {
			c.t.Errorf("once it is silent, the outages are %q", outages)
		}
	})
}
