package nodetest

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/writer"
	"github.com/quire-log/quire/quiretest"
)

func connect(t *testing.T, addresses ...string) *client.Admin {
	a := must.Get(client.NewAdmin(client.Unobserved, client.Properties{"bootstrap.servers": strings.Join(addresses, ",")}, "test"))
	t.Cleanup(a.Close)
	return a
}

// committed returns the values of a partition of t, once all its transactions are decided.
func committed(t *testing.T, a *client.Admin, partition int32) (values []string) {
	l := &logs.Reader{Admin: a}
	must.Eventually(t, "all transactions are decided", func() bool {
		decided := true
		values = nil
		all := must.Get(l.Whole(t.Context(), client.TopicPartition{Topic: "t", Partition: partition}))
		must.Succeed(t, l.Scan(t.Context(), all, func(r logs.Record) error {
			if decided = decided && r.Outcome != logs.Undecided; r.Outcome == logs.Committed {
				values = append(values, string(r.Value))
			}
			return nil
		}))
		return decided
	})
	return values
}

func TestAJobContinuesAtItsLastCommit(t *testing.T) {
	a, ctx := connect(t, quiretest.Start(t, quiretest.WithTopic("t", 2)).Addr()), t.Context()
	open := func(wantProgress string) *writer.Writer {
		w := must.Get(writer.Open(ctx, a, "t", writer.Options{Job: "job", KeepPartitions: true}))
		if w.Progress() != wantProgress {
			t.Errorf("the progress is %.20q, want %.20q", w.Progress(), wantProgress)
		}
		return w
	}
	long := strings.Repeat("x", 5000)
	first := open("")
	must.Succeed(t, first.Write(ctx, kgo.StringRecord("1"), 0), first.Commit(ctx, long))
	must.Succeed(t, first.Write(ctx, kgo.StringRecord("interrupted"), 0), first.Flush(ctx))
	second := open(long)
	if err := first.Commit(ctx, "fenced"); !strings.Contains(fmt.Sprint(err), "another run") {
		t.Errorf("the first run commits beside the second: %v", err)
	}
	must.Succeed(t, second.Write(ctx, kgo.StringRecord("2"), 0), second.Commit(ctx, "short"))
	must.Succeed(t, second.Write(ctx, kgo.StringRecord("closed"), 0), second.Flush(ctx), second.Close(ctx))
	if got := committed(t, a, 0); !slices.Equal(got, []string{"1", "2"}) {
		t.Errorf("the topic has %q", got)
	}
	open("short")
}

func TestAWriterFollowsTheLeaders(t *testing.T) {
	guardtest.Expect(t, guardtest.Kill...)
	cluster := quiretest.StartCluster(t, 3)
	cluster.CreateTopic("t", 3)
	a, ctx := connect(t, cluster.Addrs()...), t.Context()
	w := must.Get(writer.Open(ctx, a, "t", writer.Options{KeepPartitions: true}))
	for _, value := range []string{"before", "after"} {
		for partition := range int32(3) {
			must.Succeed(t, w.Write(ctx, &kgo.Record{Partition: partition, Value: []byte(value)}, 0))
		}
		if must.Succeed(t, w.Flush(ctx)); value == "before" {
			cluster.Kill(2)
		}
	}
	for partition := range int32(3) {
		if got := committed(t, a, partition); !slices.Equal(got, []string{"before", "after"}) {
			t.Errorf("partition %d has %q", partition, got)
		}
	}
}

func TestARequestToAFencedBrokerIsWorthAnotherAttempt(t *testing.T) {
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(quiretest.Start(t).Addr())))
	defer cl.Close()
	if _, err := cl.Broker(7).Request(t.Context(), kmsg.NewPtrApiVersionsRequest()); !client.MayPass(err) {
		t.Errorf("a broker that the metadata lacks gives %v, which ends a command", err)
	}
}
