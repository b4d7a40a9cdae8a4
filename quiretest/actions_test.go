package quiretest_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A billing is a group whose members commit only when they revoke partitions.
type billing struct {
	mu            sync.Mutex
	read          []*kgo.Record
	revoked, lost int // partitions
}

func (b *billing) join(r *rig, opts ...kgo.Opt) {
	count := func(counter *int, partitions map[string][]int32) {
		b.mu.Lock()
		defer b.mu.Unlock()
		*counter += len(partitions["a"]) + len(partitions["b"])
	}
	c := r.client("", append(opts, kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a", "b"), kgo.DisableAutoCommit(),
		kgo.OnPartitionsLost(func(_ context.Context, _ *kgo.Client, p map[string][]int32) { count(&b.lost, p) }),
		kgo.OnPartitionsRevoked(func(ctx context.Context, c *kgo.Client, p map[string][]int32) {
			count(&b.revoked, p)
			if err := c.CommitUncommittedOffsets(ctx); err != nil && r.t.Context().Err() == nil {
				r.t.Errorf("committing on revocation: %v", err)
			}
		}))...)
	go func() {
		for r.t.Context().Err() == nil {
			records := c.PollFetches(r.t.Context()).Records()
			b.mu.Lock()
			b.read = append(b.read, records...)
			b.mu.Unlock()
		}
	}()
}

// settled describes the group after a while of the fake clock, in which it reads all that it can.
func (b *billing) settled() string {
	time.Sleep(15 * time.Second)
	b.mu.Lock()
	defer b.mu.Unlock()
	return fmt.Sprintf("%d read, %d revoked, %d lost", len(b.read), b.revoked, b.lost)
}

var groupProtocols = map[string]kgo.Opt{
	"eager": kgo.Balancers(kgo.RangeBalancer()), "cooperative": kgo.Balancers(kgo.CooperativeStickyBalancer()),
	"consumer": kgo.ServerSideBalancer(),
}

func TestARebalanceRevokesAndAnExpiryLoses(t *testing.T) {
	for name, protocol := range groupProtocols {
		for members := 1; members <= 2; members++ {
			t.Run(fmt.Sprint(name, members), func(t *testing.T) {
				withRig(t, 1, func(t *testing.T, r *rig) {
					var b billing
					for i := range members {
						b.join(r, protocol, kgo.ClientID(fmt.Sprint("member-", i)))
					}
					r.WaitForGroup("g", members)
					b.settled()
					b.mu.Lock()
					b.revoked = 0 // of the rebalances in which the members joined
					b.mu.Unlock()
					for round := 1; round <= 2; round++ {
						r.sendToAll(nil)
						b.settled()
						r.Rebalance("g")
						r.WaitForGroup("g", members)
						if got, want := b.settled(), fmt.Sprintf("%d read, %[1]d revoked, 0 lost", 4*round); got != want {
							t.Fatalf("after a rebalance: %s, want %s", got, want)
						}
					}
					r.ExpireMember("g", "member-0")
					if got := b.settled(); !strings.HasSuffix(got, fmt.Sprintf(", %d lost", 4/members)) {
						t.Errorf("after an expiry: %s", got)
					}
					r.WaitForGroup("g", members)
				})
			})
		}
	}
}

func TestShareGroupsWorkOnAnyNumberOfBrokers(t *testing.T) {
	for nodes := 1; nodes <= 3; nodes++ {
		withRig(t, nodes, func(t *testing.T, r *rig) {
			c := r.client("", kgo.ShareGroup("s"), kgo.ConsumeTopics("a"))
			c.PollFetches(within(t, 10*time.Second))
			r.WaitForGroup("s", 1)
			r.sendToAll(nil)
			if c.PollFetches(within(t, time.Minute)).NumRecords() == 0 {
				t.Errorf("no record from %d brokers", nodes)
			}
			fails(t, "is a share group", func(t testing.TB) { r.Share(t).Rebalance("s") })
			if r.ExpireMember("s", "") == "" {
				t.Error("no member was expired")
			}
		})
	}
}

func TestUsersTLSAndACLs(t *testing.T) {
	const password = "a \"b\" \\ ;=${c}"
	for nodes := 1; nodes <= 3; nodes++ {
		withRig(t, nodes, func(t *testing.T, r *rig) {
			send := func(c *kgo.Client, topic string) error {
				return c.ProduceSync(within(t, time.Minute), &kgo.Record{Topic: topic}).FirstErr()
			}
			check(t, send(r.client("shop+1"), "a"))
			withScram := scram.Auth{User: "shop+1", Pass: password}
			preferring := func(m sasl.Mechanism) *kgo.Client {
				c := must.Get(kgo.NewClient(append([]kgo.Opt{kgo.SASL(m)}, r.ClientOptions("guest")...)...))
				t.Cleanup(c.Close)
				return c
			}
			check(t, send(preferring(withScram.AsSha256Mechanism()), "a"))
			check(t, send(preferring(withScram.AsSha512Mechanism()), "a"))
			for user, topic := range map[string]string{"shop+1": "b", "guest": "a"} {
				if err := send(r.client(user, kgo.DisableIdempotentWrite()), topic); !errors.Is(err, kerr.TopicAuthorizationFailed) {
					t.Errorf("%s writes to %s: %v", user, topic, err)
				}
			}
			wrong := plain.Auth{User: "guest", Pass: "wrong"}.AsMechanism()
			if err := preferring(wrong).Ping(t.Context()); !errors.Is(err, kerr.SaslAuthenticationFailed) {
				t.Errorf("a wrong password: %v", err)
			}

			// The cluster's own requests need no login and no ACL, and meet no fault.
			r.client("guest", kgo.ConsumerGroup("g"), kgo.ConsumeTopics("a"))
			r.WaitForGroup("g", 1)
			r.Rebalance("g")
			r.Inject(quiretest.Fault{API: kmsg.CreateTopics, Disconnect: true})
			r.CreateTopic("c", 1, "retention.ms=7d")
			if nodes > 1 && (r.MoveLeader("a", 0, 2) != 2 || r.Leader("a", 0) != 2 || r.MoveTransactionCoordinator("x", 1) != 1) {
				t.Error("a leader did not move")
			}
			if n := len(r.Records("a", 3)); n != 3 {
				t.Errorf("%d records", n)
			}
		}, quiretest.WithTLS(), quiretest.WithUser("shop+1", password), quiretest.WithUser("guest", "x"), quiretest.WithACLs(
			quiretest.ACL{User: "shop+1", Operations: []string{"producer"}, Topic: "*"},
			quiretest.ACL{User: "*", Operations: []string{"write"}, Topic: "b", Prefix: true, Deny: true},
			quiretest.ACL{User: "guest", Operations: []string{"read"}, Topic: "a", Group: "g"}))
	}
}

func TestClientOptionsFollowTheEnabledMechanism(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) { check(t, r.client("app").Ping(t.Context())) },
		quiretest.WithUser("app", "secret"), quiretest.WithACLs(), quiretest.With("sasl.enabled.mechanisms", "SCRAM-SHA-512"))
}

func TestRecordsIncludeThoseThatWereJustWritten(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) {
		inTransaction, leaderOnly := r.client("", kgo.TransactionalID("x")), r.client("", kgo.RequiredAcks(kgo.LeaderAck()),
			kgo.DisableIdempotentWrite())
		for want := 1; want <= 10; want++ {
			check(t, inTransaction.BeginTransaction())
			check(t, inTransaction.ProduceSync(t.Context(), &kgo.Record{Topic: "a"}).FirstErr())
			open := len(r.Records("a", 0))
			check(t, inTransaction.EndTransaction(t.Context(), kgo.TryCommit))
			committed := len(r.Records("a", 0))
			check(t, leaderOnly.ProduceSync(t.Context(), &kgo.Record{Topic: "b"}).FirstErr())
			if b := len(r.Records("b", 0)); open != want-1 || committed != want || b != want {
				t.Fatalf("round %d: %d records before the commit, %d after it, and %d with acks=1", want, open, committed, b)
			}
		}
	})
}

func TestAnAuthorizerAloneDoesNotLockTheNodesOut(t *testing.T) {
	withRig(t, 3, func(t *testing.T, r *rig) {
		if refused := r.sendToAll(kerr.TopicAuthorizationFailed); !slices.Equal(refused, everyPartition) {
			t.Errorf("only %v refused a client without ACLs", refused)
		}
	}, quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
}

func TestRecordsAreThoseOfACommittedRead(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		c := r.client("", kgo.TransactionalID("x"))
		for value, end := range map[string]kgo.TransactionEndTry{"kept": kgo.TryCommit, "aborted": kgo.TryAbort} {
			check(t, c.BeginTransaction())
			check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte(value)}).FirstErr())
			check(t, c.EndTransaction(t.Context(), end))
		}
		large := r.client("", kgo.ProducerBatchCompression(kgo.NoCompression()))
		for range 5 { // they take several fetches
			check(t, large.ProduceSync(t.Context(), &kgo.Record{Topic: "b", Partition: 1, Value: make([]byte, 600_000)}).FirstErr())
		}
		var first kadm.Offsets
		first.AddOffset("b", 1, 1, -1)
		must.Get(kadm.NewClient(large).DeleteRecords(t.Context(), first))
		if a, b := values(r.Records("a", 1)), r.Records("b", 0); a != "kept" || len(b) != 4 || b[0].Offset != 1 {
			t.Errorf("a has %q, and b has %d records", a, len(b))
		}
		fails(t, "topic a has 1 record, not 2", func(t testing.TB) { r.Share(t).Records("a", 2) })
	})
}

// A notebook is a test that collects its log.
type notebook struct {
	testing.TB
	text string
}

func (n *notebook) Logf(format string, args ...any) { n.text += fmt.Sprintf(format, args...) + "\n" }

func TestResetUndoesATest(t *testing.T) {
	for nodes := 1; nodes <= 3; nodes++ {
		withRig(t, nodes, func(t *testing.T, r *rig) {
			log := &notebook{TB: t}
			shared := r.Share(log)
			r.sendToAll(nil)
			r.Inject(quiretest.Fault{Topic: "ordres", Disconnect: true}).Remove()
			held := r.Inject(quiretest.Fault{API: kmsg.ListGroups, Delay: time.Hour})
			var waiting sync.WaitGroup
			began, survivor := time.Now(), r.client("", kgo.RequestTimeoutOverhead(10*time.Minute)).Broker(1)
			waiting.Go(func() { must.Get(survivor.Request(t.Context(), kmsg.NewPtrListGroupsRequest())) })
			time.Sleep(time.Second)
			shared.Reset()
			if waiting.Wait(); held.Hits() != 1 || time.Since(began) > time.Minute {
				t.Errorf("%d requests were held for %v", held.Hits(), time.Since(began))
			}
			if want := "warning: a fault was never hit: disconnect for Produce requests, topic ordres\n"; log.text != want {
				t.Errorf("the log is %q", log.text)
			}

			for _, victims := range [][]int{{r.Leader("a", 0)}, []int{1, 2, 3}[:nodes]} {
				for _, id := range victims {
					r.Kill(id)
				}
				shared.Reset()
				for _, p := range must.Get(kadm.NewClient(r.client("")).ListTopics(t.Context()))["a"].Partitions {
					if p.Leader < 0 || len(p.ISR) != nodes {
						t.Errorf("after a kill of %v and a reset: %+v", victims, p)
					}
				}
			}
			if r.stored() != "a0 a1 b0 b1" {
				t.Errorf("the records are %q", r.stored())
			}

			admin := kadm.NewClient(r.client(""))
			check(t, admin.CommitAllOffsets(t.Context(), "g", kadm.OffsetsFromRecords(*r.Records("a", 0)[0])))
			r.CreateTopic("c", 1)
			r.DeleteData()
			topics, groups := must.Get(admin.ListTopics(t.Context())).Names(), must.Get(admin.ListGroups(t.Context()))
			if !slices.Equal(topics, []string{"a", "b"}) || len(groups) > 0 || r.stored() != "" {
				t.Errorf("after DeleteData: topics %v, groups %v, records %q", topics, groups, r.stored())
			}
		})
	}
}

func TestAContainerGetsItsOwnAddresses(t *testing.T) {
	for _, host := range []string{"localhost", "127.0.0.1"} {
		c := quiretest.StartCluster(t, 2, quiretest.WithContainerHost(host), quiretest.WithTLS(), quiretest.WithUser("app", "secret"))
		client := must.Get(kgo.NewClient(c.ClientOptions("app", kgo.SeedBrokers(c.ContainerAddrs()...))...))
		t.Cleanup(client.Close)
		var advertised []string
		for _, b := range must.Get(kadm.NewClient(client).ListBrokers(t.Context())) {
			advertised = append(advertised, fmt.Sprintf("%s:%d", b.Host, b.Port))
		}
		if !slices.Equal(advertised, c.ContainerAddrs()) || !strings.HasPrefix(advertised[0], host) || slices.Equal(advertised, c.Addrs()) {
			t.Errorf("the brokers are at %v, want %v", advertised, c.ContainerAddrs())
		}
	}
}

func TestBadAccessIsNamed(t *testing.T) {
	acl := func(user, operation, topic string) quiretest.Option {
		return quiretest.WithACLs(quiretest.ACL{User: user, Operations: []string{operation}, Topic: topic})
	}
	for want, option := range map[string]quiretest.Option{
		`names the user "ap": expected app`: acl("ap", "read", "t"),
		`has no operation "reed"`:           acl("app", "reed", "t"),
		"names no topic":                    acl("app", "read", ""),
		"also needs a group":                acl("app", "consumer", "t"),
		"with prefix":                       acl("app", "read", "t*"),
		"given twice":                       quiretest.WithUser("app", "other"),
		"host.docker.internal":              quiretest.WithContainerHost("0.0.0.0"),
		"cannot be combined":                quiretest.With("advertised.listeners", "A://b:1"),
	} {
		fails(t, want, func(t testing.TB) { quiretest.StartCluster(t, 3, quiretest.WithUser("app", "secret"), option) })
	}
	fails(t, "StartCluster(t, 1", func(t testing.TB) { quiretest.Start(t, quiretest.WithTLS()) })
}
