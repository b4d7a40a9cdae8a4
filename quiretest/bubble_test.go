package quiretest_test

import (
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/testing/guardtest"
	_ "github.com/quire-log/quire/internal/testing/onethread"
	"github.com/quire-log/quire/quiretest"
)

// A bubble is a node on the fake clock, with the topics a and b.
type bubble struct {
	quiretest.Faults
	network *quiretest.Network
	node    *quire.Node
}

func inBubble(t *testing.T, test func(*testing.T, *bubble)) {
	synctest.Test(t, func(t *testing.T) {
		b := &bubble{network: quiretest.NewNetwork()}
		b.node = quiretest.Start(t, quiretest.OnNetwork(b.network), quiretest.WithFaults(&b.Faults), quiretest.WithTopic("a", 1), quiretest.WithTopic("b", 1))
		test(t, b)
	})
}

func (b *bubble) client(t *testing.T, opts ...kgo.Opt) *kgo.Client {
	return client(t, b.node, append(opts, kgo.Dialer(b.network.DialContext))...)
}

// Each round is another bubble, so this also fails if a pool carries a channel from one to the next.
func TestFirstGroupPollWaitsForNoTimer(t *testing.T) {
	for _, protocol := range []kgo.Opt{kgo.Balancers(kgo.RangeBalancer()), kgo.ServerSideBalancer()} {
		inBubble(t, func(t *testing.T, b *bubble) {
			producer := b.client(t, kgo.ProducerBatchCompression(kgo.ZstdCompression()), kgo.TransactionalID("tx"))
			check(t, producer.BeginTransaction())
			check(t, producer.ProduceSync(t.Context(), &kgo.Record{Topic: "b", Value: make([]byte, 50_000)}).FirstErr())
			produce(t, b.client(t), "a", 0, 1)
			check(t, producer.EndTransaction(t.Context(), kgo.TryCommit))
			began := time.Now()
			c := b.client(t, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"), protocol)
			if n := c.PollFetches(within(t, time.Minute)).NumRecords(); n != 1 || time.Since(began) > 100*time.Millisecond {
				t.Errorf("%d records after %v of fake time", n, time.Since(began))
			}
			check(t, c.CommitUncommittedOffsets(t.Context()))
		})
	}
}

func BenchmarkFirstGroupPoll(b *testing.B) {
	for b.Loop() {
		n := quiretest.Start(b, quiretest.WithTopic("a", 1), func(o *quire.Options) { o.Log = nil })
		c, err := kgo.NewClient(kgo.SeedBrokers(n.Addr()), kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"))
		if err != nil {
			b.Fatal(err)
		}
		if err := errors.Join(c.ProduceSync(b.Context(), &kgo.Record{Topic: "a"}).FirstErr(), c.PollFetches(b.Context()).Err()); err != nil {
			b.Fatal(err)
		}
		c.Close()
	}
}

func TestFaultsSelectRequests(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(t)
		send := func(topic string, want error) int64 {
			t.Helper()
			r, err := c.ProduceSync(t.Context(), &kgo.Record{Topic: topic}).First()
			if !errors.Is(err, want) {
				t.Fatalf("producing to %s: %v, want %v", topic, err, want)
			}
			return r.Offset
		}
		b.Inject(quiretest.Fault{ClientID: "other", Err: kerr.InvalidRecord})
		denied := b.Inject(quiretest.Fault{Topic: "a", Err: kerr.TopicAuthorizationFailed})
		send("a", kerr.TopicAuthorizationFailed)
		send("b", nil)
		denied.Remove()
		b.Inject(quiretest.Fault{Delay: 5 * time.Second, Times: 1})
		began := time.Now()
		if send("a", nil) != 0 || send("a", nil) != 1 || time.Since(began).Round(time.Second) != 5*time.Second {
			t.Errorf("a refused record was written, or one delay took %v", time.Since(began))
		}

		b.Inject(quiretest.Fault{API: kmsg.DeleteTopics, Topic: "b", Err: kerr.PolicyViolation, AfterHandling: true, Times: 1})
		for _, want := range []error{kerr.PolicyViolation, kerr.UnknownTopicOrPartition} {
			if _, err := kadm.NewClient(c).DeleteTopic(t.Context(), "b"); !errors.Is(err, want) {
				t.Errorf("deleting: %v, want %v", err, want)
			}
		}
	})
}

func TestFaultsReachAConsumer(t *testing.T) {
	for _, api := range []kmsg.Key{kmsg.Metadata, kmsg.FindCoordinator, kmsg.JoinGroup, kmsg.SyncGroup, kmsg.OffsetFetch, kmsg.ListOffsets, kmsg.Fetch} {
		inBubble(t, func(t *testing.T, b *bubble) {
			fault := quiretest.Fault{API: api, Err: kerr.PolicyViolation}
			if api == kmsg.Fetch { // once it has a session
				fault.Topic = "a"
				time.AfterFunc(20*time.Second, func() { fault.Times = 1; b.Inject(fault) })
			} else {
				b.Inject(fault)
			}
			c := b.client(t, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"))
			var err error
			if api == kmsg.Metadata {
				err = c.ProduceSync(within(t, time.Minute), &kgo.Record{Topic: "a"}).FirstErr()
			} else {
				err = c.PollFetches(within(t, time.Minute)).Err()
			}
			if !errors.Is(err, kerr.PolicyViolation) {
				t.Errorf("%s: %v", api.Name(), err)
			}
		})
	}
}

func TestTopicSelectsAnOpenShareSession(t *testing.T) {
	inBubble(t, func(t *testing.T, b *bubble) {
		c := b.client(t, kgo.ShareGroup("s"), kgo.ConsumeTopics("a"))
		c.PollFetches(within(t, 30*time.Second)) // from now on, its requests name no topic
		other := b.Inject(quiretest.Fault{API: kmsg.ShareFetch, Topic: "b", Delay: time.Second})
		own := b.Inject(quiretest.Fault{API: kmsg.ShareFetch, Topic: "a", Delay: time.Second})
		c.PollFetches(within(t, 30*time.Second))
		if own.Hits() == 0 || other.Hits() != 0 {
			t.Errorf("%d hits for its topic, and %d for another", own.Hits(), other.Hits())
		}
	})
}

func TestFaultsSpareReplication(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var faults quiretest.Faults
		fetches, produces := faults.Inject(quiretest.Fault{API: kmsg.Fetch, Disconnect: true}), faults.Inject(quiretest.Fault{AfterHandling: true})
		network := quiretest.NewNetwork()
		cluster := quiretest.StartCluster(t, 3, quiretest.OnNetwork(network), quiretest.WithFaults(&faults), quiretest.WithTopic("a", 1))
		c, err := kgo.NewClient(kgo.SeedBrokers(cluster.Addrs()...), kgo.Dialer(network.DialContext))
		check(t, err)
		defer c.Close()
		produce(t, c, "a", 0, 1)
		if fetches.Hits() != 0 || produces.Hits() == 0 {
			t.Errorf("%d fetches and %d produce requests were hit", fetches.Hits(), produces.Hits())
		}
	})
}

func TestBadTopicFailsTheStart(t *testing.T) {
	for want, topic := range map[string]quiretest.Option{
		"INVALID_TOPIC": quiretest.WithTopic("a b", 1), "INVALID_PARTITIONS": quiretest.WithTopic("a", 0),
		"retension.ms": quiretest.WithTopic("a", 1, "retension.ms=1"), "retention.ms": quiretest.WithTopic("a", 1, "retention.ms"),
	} {
		o := quire.Options{InMemory: true, Properties: map[string]string{}}
		quiretest.OnNetwork(quiretest.NewNetwork())(&o)
		topic(&o)
		if _, err := quire.Start(guardtest.Context(t), o); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("got %v, want %s", err, want)
		}
	}
}
