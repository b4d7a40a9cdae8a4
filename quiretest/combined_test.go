package quiretest_test

import (
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// A rig is a cluster on the fake clock, with the topics a and b of two partitions each.
type rig struct {
	*quiretest.Cluster
	quiretest.Faults
	t *testing.T
}

func withRig(t *testing.T, nodes int, test func(*testing.T, *rig), opts ...quiretest.Option) {
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t}
		r.Cluster = quiretest.StartCluster(t, nodes, append(opts, quiretest.OnNetwork(quiretest.NewNetwork()),
			quiretest.WithFaults(&r.Faults), quiretest.WithTopic("a", 2), quiretest.WithTopic("b", 2))...)
		test(t, r)
	})
}

func (r *rig) client(user string, opts ...kgo.Opt) *kgo.Client {
	c := must.Get(kgo.NewClient(r.ClientOptions(user, append(opts, kgo.RecordPartitioner(kgo.ManualPartitioner()))...)...))
	r.t.Cleanup(c.Close)
	return c
}

// everyPartition lists the partitions of a rig, by the values that sendToAll writes.
var everyPartition = []string{"a0", "a1", "b0", "b1"}

// sendToAll writes one record to each partition in a single request, and returns the partitions that refused it with want.
func (r *rig) sendToAll(want error) (refused []string) {
	r.t.Helper()
	c := r.client("", kgo.ManualFlushing())
	for _, name := range everyPartition {
		record := &kgo.Record{Topic: name[:1], Partition: int32(name[1] - '0'), Value: []byte(name)}
		c.Produce(r.t.Context(), record, func(_ *kgo.Record, err error) {
			if err != nil && !errors.Is(err, want) {
				r.t.Errorf("%s: %v", name, err)
			} else if err != nil {
				refused = append(refused, name)
			}
		})
	}
	time.Sleep(10 * time.Second) // of the fake clock: the client loads the metadata of both topics
	check(r.t, c.Flush(r.t.Context()))
	slices.Sort(refused)
	return refused
}

func values(records []*kgo.Record) string {
	var all []string
	for _, r := range records {
		all = append(all, string(r.Value))
	}
	slices.Sort(all)
	return strings.Join(all, " ")
}

func (r *rig) stored() string { return values(append(r.Records("a", 0), r.Records("b", 0)...)) }

func TestAnErrorHitsOnlyItsPartitions(t *testing.T) {
	for name, c := range map[string]struct {
		faults          []quiretest.Fault
		refused, stored string
	}{
		"a topic":        {[]quiretest.Fault{{Topic: "a"}}, "a0 a1", "b0 b1"},
		"a partition":    {[]quiretest.Fault{{Topic: "b", Partition: new(0)}}, "b0", "a0 a1 b1"},
		"two faults":     {[]quiretest.Fault{{Topic: "a", Partition: new(1)}, {Topic: "b"}}, "a1 b0 b1", "a0"},
		"after handling": {[]quiretest.Fault{{Topic: "a", AfterHandling: true}}, "a0 a1", "a0 a1 b0 b1"},
	} {
		withRig(t, 1, func(t *testing.T, r *rig) {
			requests := r.Inject(quiretest.Fault{})
			for _, f := range c.faults {
				f.Err = kerr.InvalidRecord
				r.Inject(f)
			}
			refused := strings.Join(r.sendToAll(kerr.InvalidRecord), " ")
			if refused != c.refused || r.stored() != c.stored || requests.Hits() != 1 {
				t.Errorf("%s: %d requests, of which %q were refused and %q stored", name, requests.Hits(), refused, r.stored())
			}
		})
	}
}

func TestDelaysAddUpAndOutcomesTakeTurns(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		slow := r.Inject(quiretest.Fault{Delay: time.Second})
		slower := r.Inject(quiretest.Fault{Delay: 2 * time.Second, AfterHandling: true})
		refusal := r.Inject(quiretest.Fault{Err: kerr.NotEnoughReplicas, Times: 1})
		lost := r.Inject(quiretest.Fault{Disconnect: true, AfterHandling: true, Times: 1})
		began := time.Now()
		c := r.client("", kgo.DisableIdempotentWrite())
		check(t, c.ProduceSync(t.Context(), &kgo.Record{Topic: "a", Value: []byte("x")}).FirstErr())
		hits := []int{slow.Hits(), slower.Hits(), refusal.Hits(), lost.Hits()}
		if !slices.Equal(hits, []int{3, 3, 1, 1}) || r.stored() != "x x" || time.Since(began) < 9*time.Second {
			t.Errorf("hits %v, and %q stored after %v", hits, r.stored(), time.Since(began))
		}
	})
}

// An error whose response is lost keeps its partition from being written, and is still there for the retry.
func TestAnErrorInALostResponseIsNotUsedUp(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		// It selects one partition, because the client may retry each in a request of its own.
		r.Inject(quiretest.Fault{Topic: "a", Partition: new(0), Err: kerr.InvalidRecord, Times: 1})
		lost := r.Inject(quiretest.Fault{Topic: "b", Disconnect: true, AfterHandling: true, Times: 1})
		refused := r.sendToAll(kerr.InvalidRecord)
		if !slices.Equal(refused, []string{"a0"}) || r.stored() != "a1 b0 b1" || lost.Hits() != 1 {
			t.Errorf("%v refused, %q stored, %d lost", refused, r.stored(), lost.Hits())
		}
	})
}

func TestAFetchErrorSparesOtherPartitions(t *testing.T) {
	for api, kind := range map[kmsg.Key][]kgo.Opt{kmsg.Fetch: nil, kmsg.ShareFetch: {kgo.ShareGroup("s")}} {
		withRig(t, 1, func(t *testing.T, r *rig) {
			c := r.client("", append(kind, kgo.ConsumeTopics("a", "b"))...)
			read := func() string {
				var records []*kgo.Record
				for ctx := within(t, 30*time.Second); ctx.Err() == nil; {
					records = append(records, c.PollFetches(ctx).Records()...)
				}
				return values(records)
			}
			read() // the client now has a session
			fault := r.Inject(quiretest.Fault{API: api, Topic: "a", Partition: new(1), Err: kerr.KafkaStorageError, Delay: time.Second})
			read()
			r.sendToAll(nil)
			if got := read(); got != "a0 b0 b1" {
				t.Errorf("%s: read %q beside the fault", api.Name(), got)
			}
			fault.Remove()
			if got := read(); got != "a1" {
				t.Errorf("%s: read %q after the fault", api.Name(), got)
			}
		})
	}
}

func TestAnErrorHitsOnlyItsGroupOrTopicInAdminRequests(t *testing.T) {
	withRig(t, 1, func(t *testing.T, r *rig) {
		admin := kadm.NewClient(r.client(""))
		var offsets kadm.Offsets
		offsets.AddOffset("a", 0, 5, -1)
		offsets.AddOffset("b", 0, 5, -1)
		r.Inject(quiretest.Fault{API: kmsg.OffsetCommit, Group: "g", Topic: "a", Err: kerr.PolicyViolation})
		check(t, admin.CommitAllOffsets(t.Context(), "h", offsets))
		committed := must.Get(admin.CommitOffsets(t.Context(), "g", offsets))
		if !errors.Is(committed["a"][0].Err, kerr.PolicyViolation) || committed["b"][0].Err != nil {
			t.Errorf("committing: %v", committed)
		}

		r.Inject(quiretest.Fault{API: kmsg.OffsetFetch, Group: "h", Err: kerr.PolicyViolation})
		fetched := admin.FetchManyOffsets(t.Context(), "g", "h")
		if g := fetched["g"].Fetched; !errors.Is(fetched["h"].Err, kerr.PolicyViolation) || len(g) != 1 || g["b"][0].At != 5 {
			t.Errorf("fetching offsets: %v", fetched)
		}

		r.Inject(quiretest.Fault{API: kmsg.CreateTopics, Topic: "c", Err: kerr.PolicyViolation})
		created := must.Get(admin.CreateTopics(t.Context(), 1, 1, nil, "c", "d"))
		r.Inject(quiretest.Fault{API: kmsg.Metadata, Topic: "a", Err: kerr.PolicyViolation})
		r.Inject(quiretest.Fault{API: kmsg.Metadata, Topic: "b", Partition: new(1), Err: kerr.LeaderNotAvailable})
		listed := must.Get(kadm.NewClient(r.client("")).ListTopics(t.Context()))
		if created["c"].Err == nil || listed.Has("c") || !listed.Has("d") {
			t.Errorf("creating: %v", created)
		}
		if b := listed["b"].Partitions; listed["a"].Err == nil || b[0].Err != nil || b[1].Err == nil {
			t.Errorf("listing: %v", listed)
		}
	})
}
