package mirror_test

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"math"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestRecordsTopicsAndConfigsAreFollowed(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.configure("retention.ms", new("-1"))
		p.from.configure("min.insync.replicas", new("1"))
		p.from.write("a=1", "b=2", "c="+strings.Repeat("compressed", 100))
		must.Succeed(t, p.from.trim("t", 0, 1))
		p.options.ExcludedTopics = []string{"private.*"}
		p.start()
		p.wantEqual()
		same(t, "the configs", p.to.configs(), map[string]string{"retention.ms": "-1"})

		p.from.grow("t")
		p.from.CreateTopic("u", 1)
		p.from.CreateTopic("private-u", 1)
		p.from.configure("retention.ms", nil)
		p.from.configure("max.message.bytes", new("5000"))
		produce(t, p.from.client, "t", 1, "d=4")
		must.Succeed(t, p.from.trim("t", 0, 3))
		settle()
		p.wantEqual()
		p.wantState("mirroring", "")
		same(t, "the lag", []any{p.status().LagRecords, p.status().LagSeconds}, []any{new(int64(0)), new(0.0)})
		same(t, "the configs", p.to.configs(), map[string]string{"max.message.bytes": "5000"})
		same(t, "the topics", p.to.topics(), []string{metadata.MirrorTopic, "t", "u"})
	})
}

func TestACopyRefusesWrites(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.write("a=1")
		p.start()
		p.to.Restart(1)
		settle() // the pool replaces its dead connections
		contains(t, p.to.tryWrite(), "POLICY_VIOLATION")
		b := record.NewBuilder()
		b.Add(record.Record{Timestamp: time.Now().UnixMilli()})
		batch, err := b.Batch(nil)
		must.Succeed(t, err)
		topic := kmsg.ProduceRequestTopic{Topic: "t", Partitions: []kmsg.ProduceRequestTopicPartition{{Records: batch}}}
		req := client.UpTo{Request: &kmsg.ProduceRequest{Acks: -1, Topics: []kmsg.ProduceRequestTopic{topic}}, Version: 9}
		resp, err := client.AskAny[*kmsg.ProduceResponse](t.Context(), p.to.cluster().Direct, req)
		must.Succeed(t, err)
		contains(t, *cmp.Or(resp.Topics[0].Partitions[0].ErrorMessage, new("")), "quire mirror promote")
		contains(t, p.to.trim("t", 0, 1), "POLICY_VIOLATION")
		grown, err := p.to.admin.CreatePartitions(t.Context(), 1, "t")
		contains(t, errors.Join(err, grown.Error()), "POLICY_VIOLATION")
		for range 2 { // the second begins only if the first has ended
			writer := p.to.begin("x")
			contains(t, writer.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).FirstErr(), "POLICY_VIOLATION")
			p.to.end(writer, kgo.TryAbort)
		}
		p.from.write("a=2")
		settle()
		p.wantEqual()
	})
}

func TestTheLagGrowsWhileNothingIsCopied(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		p.from.Kill(1)
		settle()
		p.wantState(mirror.Waiting, "the source")
		same(t, "the lag in records", p.status().LagRecords, (*int64)(nil))
		p.kill()
		settle()
		same(t, "the lag in tens of seconds", math.Round(*p.status().LagSeconds/10), 2.0)
		p.from.Restart(1)
		p.from.write("a=1", "a=2")
		s, err := mirror.ReadStatus(t.Context(), p.from.cluster(), p.to.cluster())
		must.Succeed(t, err)
		same(t, "whether it runs, and its lag", []any{s.Running, *s.Topics[0].LagRecords}, []any{false, int64(2)})
	})
}

func TestAResponseThatArrivesLateHidesNoLag(t *testing.T) {
	withPair(t, kafka, func(t *testing.T, p *pair) {
		p.start()
		p.from.setHook(func(_ kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error) {
			defer settle()
			return send()
		})
		time.Sleep(time.Second)
		written := time.Now()
		p.from.write("a=1")
		time.Sleep(12 * time.Second)
		same(t, "the records, and whether they are promised",
			[]any{p.to.values(), p.status().CompleteUntil.After(written)}, []any{"", false})
	})
}

func TestTheRateIsLimited(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		plain := p.from.newClient(kgo.ProducerBatchCompression(kgo.NoCompression()))
		produce(t, plain, "t", 0, slices.Repeat([]string{"k=" + strings.Repeat("v", 10_000)}, 300)...)
		p.from.commit("g", 300)
		p.options.BytesPerSecond = 100_000
		p.start()
		end, offset := p.to.read("t")[0].End, p.to.committed("g").At
		if end < 80 || end > 120 || offset < 1 || offset > end {
			t.Fatalf("after ten seconds the copy ends at %d, and the group is at %d", end, offset)
		}
		same(t, "whether a failover warns of the offsets", p.to.failOver().OffsetsAhead, true)
	})
}

func TestASecondMirrorIsRefused(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.options.Process = "the first"
		p.start()
		second := newPair(p.from, p.to)
		contains(t, second.tryStart(), "already running into this cluster (the first)")

		p.process.requestsLeft.Store(-1) // suspended
		second.start()
		p.process.requestsLeft.Store(math.MaxInt64)
		p.from.write("a=1")
		<-p.mirror.Done()
		contains(t, p.mirror.Close(), "already running")
		settle()
		p.wantEqual()
	})
}

func TestTheLastHeartbeatOfAKilledMirrorRefusesNoSuccessor(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		killed, connections := p.mirror, p.process
		p.kill()
		connections.requestsLeft.Store(math.MaxInt64)
		arrived := make(chan error, 1)
		time.AfterFunc(time.Second, func() { arrived <- killed.Heartbeat(t.Context(), false) })
		must.Succeed(t, errors.Join(p.tryStart(), <-arrived))
	})
}

func TestTheStateLogIsRecreatedAndSwept(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.start()
		p.to.deleteTopic(metadata.MirrorTopic)
		p.from.commit("g", 0)
		settle()
		p.wantState("mirroring", "")
		p.from.deleteTopic("t")
		p.to.deleteTopic("t")
		settle()
		s := &mirror.Sweeper{Link: p.link()}
		for _, want := range []int{4, 2} {
			must.Succeed(t, s.Sweep(t.Context()))
			must.Succeed(t, s.State.Read(t.Context(), func(stored *mirror.Table) { same(t, "the records", len(stored.Values), want) }))
		}
	})
}

// keeps I5
func TestGroupOffsets(t *testing.T) {
	withEachKind(t, func(t *testing.T, p *pair) {
		p.from.write("a=1", "a=2", "a=3", "a=4")
		for group, offset := range map[string]int64{"reset": 3, "beyond": 100, "active": 1, "moved": 1, "left out": 1} {
			p.from.commit(group, offset)
		}
		p.options.ExcludedGroups = []string{"left.*"}
		p.start()
		got := p.to.committed("reset")
		same(t, "the offset, leader epoch and metadata", []any{got.At, got.LeaderEpoch, got.Metadata}, []any{int64(3), int32(-1), "note"})

		p.kill()
		member := p.to.newClient(kgo.ConsumerGroup("active"), kgo.ConsumeTopics("t"), kgo.DisableAutoCommit())
		p.to.WaitForGroup("active", 1)
		p.to.commit("moved", 4)
		for _, group := range []string{"reset", "active", "moved"} {
			p.from.commit(group, 2)
		}
		p.start()
		for group, want := range map[string]int64{"reset": 2, "beyond": 4, "active": 1, "moved": 4, "left out": 0} {
			same(t, group, p.to.committed(group).At, want)
		}
		contains(t, p.tryPromote(), "members in the target: active")
		member.Close()
		contains(t, p.promote().Warnings, "keep those offsets: moved")
		same(t, "the offset once the member has left", p.to.committed("active").At, int64(2))
	})
}

var authorizer = []quiretest.Option{
	quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
	quiretest.With("allow.everyone.if.no.acl.found", "true"),
}

func (p *place) createACLs(b *kadm.ACLBuilder) {
	_, err := p.admin.CreateACLs(p.t.Context(), b.ResourcePatternType(kadm.ACLPatternLiteral))
	must.Succeed(p.t, err)
	time.Sleep(time.Second)
}

func TestACLsAndUsersAreAdded(t *testing.T) {
	for _, k := range []kind{quire, kafka} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(newPlace(t, 1, authorizer...), newPlace(t, 1, authorizer...))
			p.from.kind = k
			p.from.CreateTopic("t", 1)
			p.to.createACLs(kadm.NewACLs().Allow("User:own").Topics("u").Operations(kadm.OpRead))
			p.start()
			p.from.createACLs(kadm.NewACLs().Allow("User:ann").Topics("u").Operations(kadm.OpRead))
			user := kadm.UpsertSCRAM{User: "ann", Mechanism: kadm.ScramSha256, Iterations: 4096, Password: "secret"}
			_, err := p.from.admin.AlterUserSCRAMs(t.Context(), nil, []kadm.UpsertSCRAM{user})
			must.Succeed(t, err)
			settle()
			rules, rulesErr := p.to.cluster().AnyBroker().DescribeACLs(t.Context(), nil)
			users, usersErr := p.to.cluster().Users(t.Context())
			must.Succeed(t, errors.Join(rulesErr, usersErr))
			same(t, "the ACLs", len(rules), 2)
			same(t, "whether the user is copied", len(users) == 1, k == quire)
			status, _ := p.mirror.Status()
			same(t, "whether the user is named", strings.Contains(fmt.Sprint(status.Warnings), ": ann."), k == kafka)
		})
	}
}

func TestMissingRightsAreRefused(t *testing.T) {
	topic := func() *kadm.ACLBuilder { return kadm.NewACLs().Topics("t") }
	groups := func() *kadm.ACLBuilder { return kadm.NewACLs().Groups("*") }
	cluster := func() *kadm.ACLBuilder { return kadm.NewACLs().Clusters() }
	for _, c := range []struct {
		inTarget bool
		resource func() *kadm.ACLBuilder
		denied   kadm.ACLOperation
		want     string
	}{
		{false, topic, kadm.OpRead, "Read on topic t"},
		{false, topic, kadm.OpAll, "Read on topic t"},
		{false, topic, kadm.OpDescribeConfigs, "DescribeConfigs"},
		{false, groups, kadm.OpDescribe, "Describe on all groups"},
		{false, cluster, kadm.OpDescribe, "--no-security"},
		{true, topic, kadm.OpRead, "Read on topic t"},
		{true, topic, kadm.OpAlter, "Alter on topic t"},
		{true, topic, kadm.OpAlterConfigs, "AlterConfigs on topic t"},
		{true, groups, kadm.OpRead, `Read on group "g"`},
		{true, cluster, kadm.OpAlter, "Alter on the cluster"},
		{true, cluster, kadm.OpAlterConfigs, "AlterConfigs on the cluster"},
	} {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(newPlace(t, 1, authorizer...), newPlace(t, 1, authorizer...))
			p.from.CreateTopic("t", 1)
			p.from.commit("g", 0)
			guarded, role := p.from, "the source"
			if c.inTarget {
				guarded, role = p.to, "the target"
			}
			guarded.createACLs(c.resource().Allow("User:ANONYMOUS").Operations(kadm.OpAll))
			guarded.createACLs(c.resource().Deny("User:ANONYMOUS").Operations(c.denied))
			err := p.tryStart()
			contains(t, err, c.want)
			contains(t, err, role)
			same(t, "the target's topics", p.to.topics(), []string(nil))
		})
	}
}

func TestWrongClustersAndNamesAreRefused(t *testing.T) {
	withPair(t, quire, func(t *testing.T, p *pair) {
		p.from.CreateTopic("_schemas", 1, "cleanup.policy=compact")
		p.to.CreateTopic("_schemas", 1, "cleanup.policy=compact")
		contains(t, p.tryStart(), "never overwrites: _schemas")
		contains(t, p.tryStart(), "schema registry has been used")
		same(t, "the target's topics", p.to.topics(), []string{"_schemas"})
		contains(t, newPair(p.from, p.from).tryStart(), "the same cluster")

		p.options.Topics = []string{"t", "u"}
		p.start()
		back := newPair(p.to, p.from)
		p.kill()
		time.Sleep(2 * mirror.AbandonedAfter)
		contains(t, back.tryStart(), "exchange the two addresses")
		same(t, "the source's topics", p.from.topics(), []string{"_schemas", "t"})
		p.start()
		other := newPair(newPlace(t, 1), p.to)
		contains(t, other.tryStart(), "is a copy from cluster")
		contains(t, other.tryPromote(), "is a copy from cluster")
		other.from.kind = kafka
		contains(t, newPair(p.from, other.from).tryStart(), "runs Apache Kafka")

		p.to.CreateTopic("u", 1)
		p.from.CreateTopic("u", 1)
		produce(t, p.from.client, "u", 0, "a=1")
		p.kill()
		p.start()
		status, _ := p.mirror.Status()
		contains(t, status.Warnings, "never overwrites: u")
		same(t, "the target's own topic", p.to.read("u"), []contents{{}})
	})
}

func (p *place) callRegistry(method, path, body string) string {
	req, err := http.NewRequestWithContext(p.t.Context(), method, p.SchemaRegistryURLs()[0]+path, strings.NewReader(body))
	must.Succeed(p.t, err)
	req.Header.Set("Content-Type", "application/json")
	req.Close = true
	resp, err := p.SchemaRegistryHTTPClient("").Do(req)
	must.Succeed(p.t, err)
	text, err := io.ReadAll(resp.Body)
	must.Succeed(p.t, errors.Join(err, resp.Body.Close()))
	return string(text)
}

func (p *place) register(context, name string) string {
	return p.callRegistry("POST", "/subjects/"+context+name+"/versions", `{"schema":"\"`+name+`\""}`)
}

func TestTheTargetsRegistryServesTheCopiedSchemas(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := newPair(newPlace(t, 1), newPlace(t, 1))
		p.start()
		for id, name := range []string{"int", "long"} {
			p.from.register("", name)
			settle()
			contains(t, p.to.callRegistry("GET", fmt.Sprint("/schemas/ids/", id+1), ""), name)
		}
		contains(t, p.to.register("", "string"), "quire mirror promote")
		p.promote()
		contains(t, p.to.register("", "string"), `"id":3`)
	})
}
