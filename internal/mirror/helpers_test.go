package mirror_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"maps"
	"math"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	gocmp "github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/backup/lostrecords"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
	"github.com/quire-log/quire/internal/mirror/comparing"
	"github.com/quire-log/quire/internal/mirror/copying"
	"github.com/quire-log/quire/internal/mirror/switching"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/testing/must"
	_ "github.com/quire-log/quire/internal/testing/onethread"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

// All tests run on a simulated clock, so a sleep takes no time, and ends only when every goroutine has done its work.

func same(t testing.TB, what string, got, want any) {
	t.Helper()
	if diff := gocmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%.3000s", what, diff)
	}
}

func contains(t testing.TB, got any, want string) {
	t.Helper()
	if !strings.Contains(fmt.Sprint(got), want) {
		t.Fatalf("got %v, want %q in it", got, want)
	}
}

type poolFunc func(context.Context, string, kmsg.Request) (kmsg.Response, error)

func (f poolFunc) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, address, req)
}

// A hook runs in place of each request of a mirror, and may call send.
type hook func(req kmsg.Request, send func() (kmsg.Response, error)) (kmsg.Response, error)

// A kind is what a source pretends to be.
type kind int

const (
	quire    kind = iota
	kafka         // it refuses Quire's own requests
	oldKafka      // it also has no topic ids, and grants no fetch sessions
)

// A place is a cluster on a network of its own.
type place struct {
	*quiretest.Cluster
	t      *testing.T
	net    *quiretest.Network
	pool   *peer.Pool
	client *kgo.Client
	admin  *kadm.Client
	kind   kind
	hook   atomic.Pointer[hook]
	burst  burst
}

// A burst counts the requests of one instant. A loop of requests that never waits would stop the simulated clock for ever.
type burst struct {
	mu       sync.Mutex
	at       time.Time
	requests int
}

func (b *burst) add(req kmsg.Request) {
	const requestsMax = 10_000
	b.mu.Lock()
	defer b.mu.Unlock()
	if now := time.Now(); !now.Equal(b.at) {
		b.at, b.requests = now, 0
	}
	if b.requests++; b.requests > requestsMax {
		panic(fmt.Sprintf("LIVENESS: %d requests without a pause, of which the last is %s", requestsMax, kmsg.NameForKey(req.Key())))
	}
}

var quickCleaning = []quiretest.Option{
	quiretest.With("log.cleaner.backoff.ms", "1000"), quiretest.With("log.initial.task.delay.ms", "0"),
	quiretest.With("log.retention.check.interval.ms", "1000"),
}

func newPlace(t *testing.T, nodes int, options ...quiretest.Option) *place {
	p := &place{t: t, net: quiretest.NewNetwork()}
	p.Cluster = quiretest.StartCluster(t, nodes, slices.Concat(options, quickCleaning, []quiretest.Option{quiretest.OnNetwork(p.net)})...)
	p.pool = peer.NewPool(&peer.Dialer{Dial: p.net.DialContext, ClientID: "mirror", Silence: 30 * time.Second})
	t.Cleanup(p.pool.Close)
	p.reconnect()
	return p
}

func (p *place) reconnect() {
	p.client = p.newClient()
	p.admin = kadm.NewClient(p.client)
}

func (p *place) newClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(p.Addrs()...), kgo.Dialer(p.net.DialContext), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.DisableClientMetrics(), kgo.MetadataMinAge(10 * time.Millisecond), kgo.AlwaysRetryEOF(),
	}, options...)...)
	must.Succeed(p.t, err)
	p.t.Cleanup(c.Close)
	return c
}

func (p *place) setHook(h hook) { p.hook.Store(&h) }

func (p *place) request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	p.burst.add(req)
	if p.kind != quire && req.Key() == private.BackupKey {
		return nil, io.EOF
	}
	plain := req
	if limited, ok := req.(client.UpTo); ok {
		plain = limited.Request
	}
	if fetch, ok := plain.(*kmsg.FetchRequest); ok && p.kind == oldKafka {
		fetch.SessionEpoch = -1
	}
	if req.Key() == kmsg.Metadata.Int16() && p.kind == oldKafka {
		req = client.UpTo{Request: req, Version: 9}
	}
	send := func() (kmsg.Response, error) { return p.pool.Request(ctx, address, req) }
	if h := p.hook.Load(); h != nil && *h != nil {
		return (*h)(plain, send)
	}
	return send()
}

// A process is the connections of one command. Once it is dead, it sends nothing more.
type process struct {
	requestsLeft atomic.Int64
	before       func(*place, kmsg.Request) // unless it is nil, it runs before each request
}

func newProcess(requests int64) *process {
	p := &process{}
	p.requestsLeft.Store(requests)
	return p
}

func (pr *process) dead() bool { return pr.requestsLeft.Load() < 0 }

// restartAt restarts a single node, which gives its partitions a new leader epoch. It does so just before one of the fetch and
// produce requests that the process sends there, counted from 0. The result reports whether that has happened.
func (pr *process) restartAt(at *place, n int64) (restarted func() bool) {
	var sent atomic.Int64
	pr.before = func(to *place, req kmsg.Request) {
		movesRecords := req.Key() == kmsg.Fetch.Int16() || req.Key() == kmsg.Produce.Int16()
		if to == at && movesRecords && sent.Add(1) == n+1 {
			at.Stop(1)
			at.Restart(1)
		}
	}
	return func() bool { return sent.Load() > n }
}

func (pr *process) to(p *place) *transfer.Cluster {
	return transfer.NewCluster(poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
		if pr.requestsLeft.Add(-1) < 0 {
			return nil, net.ErrClosed
		}
		if pr.before != nil {
			pr.before(p, req)
		}
		return p.request(ctx, address, req)
	}), p.Addrs())
}

func (p *place) cluster() *transfer.Cluster { return newProcess(math.MaxInt64).to(p) }

// produce writes a batch for each KEY=VALUE, or for a KEY its tombstone.
func produce(t testing.TB, c *kgo.Client, topic string, partition int32, records ...string) {
	t.Helper()
	for _, text := range records {
		key, value, has := strings.Cut(text, "=")
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key)}
		if has {
			r.Value = []byte(value)
		}
		must.Succeed(t, c.ProduceSync(t.Context(), r).FirstErr())
	}
}

// write produces to t-0.
func (p *place) write(records ...string) {
	p.t.Helper()
	produce(p.t, p.client, "t", 0, records...)
}

func (p *place) tryWrite() error {
	c := p.newClient()
	defer c.Close()
	return c.ProduceSync(p.t.Context(), &kgo.Record{Topic: "t", Key: []byte("k"), Value: []byte("try")}).FirstErr()
}

func (p *place) begin(id string) *kgo.Client {
	c := p.newClient(kgo.TransactionalID(id), kgo.TransactionTimeout(15*time.Minute))
	must.Succeed(p.t, c.BeginTransaction())
	return c
}

func (p *place) end(c *kgo.Client, commit kgo.TransactionEndTry) {
	p.t.Helper()
	synctest.Wait() // until franz-go has stored a new topic; see client.EndTransaction
	must.Succeed(p.t, c.EndTransaction(p.t.Context(), commit))
	c.Close()
}

func (p *place) deleteTopic(name string) {
	_, err := p.admin.DeleteTopic(p.t.Context(), name)
	must.Succeed(p.t, err)
	p.reconnect()
}

func (p *place) grow(topic string) {
	resp, err := p.admin.CreatePartitions(p.t.Context(), 1, topic)
	must.Succeed(p.t, errors.Join(err, resp.Error()))
	time.Sleep(100 * time.Millisecond)
	p.reconnect()
}

func (p *place) trim(topic string, partition int32, offset int64) error {
	var at kadm.Offsets
	at.AddOffset(topic, partition, offset, -1)
	resp, err := p.admin.DeleteRecords(p.t.Context(), at)
	return errors.Join(err, resp.Error())
}

func (p *place) configure(key string, value *string) {
	var changes client.ConfigChanges
	changes.Add(kmsg.ConfigResourceTypeTopic, "t", key, value)
	must.Succeed(p.t, client.Once(p.client).AlterConfigs(p.t.Context(), changes))
}

func (p *place) configs() (own map[string]string) {
	must.Succeed(p.t, p.cluster().ReadConfigs(p.t.Context(), []string{"t"}, func(_ string, c transfer.TopicConfigs) { own = c.Own }))
	return own
}

// commit sets a group's offset in t-0.
func (p *place) commit(group string, offset int64) {
	var at kadm.Offsets
	at.Add(kadm.Offset{Topic: "t", At: offset, LeaderEpoch: 7, Metadata: "note"})
	must.Succeed(p.t, p.admin.CommitAllOffsets(p.t.Context(), group, at))
}

func (p *place) committed(group string) kadm.Offset {
	offsets, err := p.admin.FetchOffsets(p.t.Context(), group)
	must.Succeed(p.t, err)
	return offsets["t"][0].Offset
}

func (p *place) topics() []string {
	v, err := transfer.NewCluster(p.pool, p.Addrs()).View(p.t.Context())
	must.Succeed(p.t, err)
	delete(v.Topics, "__consumer_offsets")
	delete(v.Topics, "__transaction_state")
	return slices.Sorted(maps.Keys(v.Topics))
}

// A contents is what a read_committed consumer finds in a partition.
type contents struct {
	Start, Stable, End int64
	Records            []seen
}

type seen struct {
	Offset, Time int64
	Key, Value   string
	Codec        uint8
}

func (p *place) read(topic string) (all []contents) {
	p.t.Helper()
	c, ctx := transfer.NewCluster(p.pool, p.Addrs()), p.t.Context()
	must.Succeed(p.t, c.Retry(ctx, nil, func() error {
		v, err := c.View(ctx)
		if err != nil {
			return err
		}
		logs, err := mirror.LogsOf(v, topic)
		all = make([]contents, len(logs))
		for i := 0; i < len(logs) && err == nil; i++ {
			all[i], err = readLog(ctx, c, logs[i])
		}
		return err
	}))
	return all
}

func readLog(ctx context.Context, c *transfer.Cluster, log transfer.Log) (p contents, err error) {
	if p.Start, err = c.ListOffset(ctx, log, client.LogStart); err != nil {
		return p, err
	}
	for offset := p.Start; ; {
		req := client.NewFetch(1<<20, 0, log.Position(offset))
		req.IsolationLevel = 1
		resp, err := c.Fetch(ctx, log.Leader, new([]byte), req)
		if err != nil {
			return p, err
		}
		got := &resp.Topics[0].Partitions[0]
		p.Stable, p.End = got.LastStableOffset, got.HighWatermark
		options := kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}
		fetched, next := kgo.ProcessFetchPartition(options, got, kgo.DefaultDecompressor(), nil)
		for _, r := range fetched.Records {
			p.Records = append(p.Records,
				seen{r.Offset, r.Timestamp.UnixMilli(), string(r.Key), string(r.Value), r.Attrs.CompressionType()})
		}
		if fetched.Err != nil || next >= p.Stable {
			return p, client.Transient(fetched.Err)
		}
		if next == offset {
			return p, fmt.Errorf("%s is stuck at offset %d", log, offset)
		}
		offset = next
	}
}

// values returns those of topic t, with spaces between them.
func (p *place) values() string {
	var all []string
	for _, partition := range p.read("t") {
		for _, r := range partition.Records {
			all = append(all, r.Value)
		}
	}
	return strings.Join(all, " ")
}

// A pair is a source, a target, and perhaps a mirror.
type pair struct {
	t        *testing.T
	from, to *place
	options  copying.Options
	mirror   *copying.Mirror
	process  *process
	shown    []string                      // the warnings of verify
	restored map[string]lostrecords.Counts // by partition, of the last reversal
}

func newPair(from, to *place) *pair {
	p := &pair{t: from.t, from: from, to: to}
	p.t.Cleanup(p.kill)
	return p
}

// withPair runs a test with two single nodes, of which the source has the topic t.
func withPair(t *testing.T, k kind, test func(*testing.T, *pair)) {
	t.Run([]string{"Quire", "Kafka", "old Kafka"}[k], func(t *testing.T) {
		synctest.Test(t, func(t *testing.T) {
			p := newPair(newPlace(t, 1), newPlace(t, 1))
			p.from.kind = k
			p.from.CreateTopic("t", 1)
			test(t, p)
		})
	})
}

func withEachKind(t *testing.T, test func(*testing.T, *pair)) {
	for k := range oldKafka + 1 {
		withPair(t, k, test)
	}
}

func settle() { time.Sleep(10 * time.Second) }

func (p *pair) tryStart() (err error) {
	p.process = newProcess(math.MaxInt64)
	p.mirror, err = copying.Start(p.t.Context(), p.process.to(p.from), p.process.to(p.to), p.options)
	return err
}

func (p *pair) start() {
	p.t.Helper()
	must.Succeed(p.t, p.tryStart())
	settle()
}

func (p *pair) kill() {
	if p.mirror != nil {
		p.process.requestsLeft.Store(-1)
		p.mirror.Stop()
		p.mirror = nil
	}
}

// link returns what a mirror of the pair would have now.
func (p *pair) link() *mirror.Link {
	l, err := mirror.OpenLink(p.t.Context(), p.from.cluster(), p.to.cluster())
	must.Succeed(p.t, err)
	source, target, err := l.Survey(p.t.Context())
	must.Succeed(p.t, err)
	must.Succeed(p.t, l.Choose(p.options.Selection))
	must.Succeed(p.t, l.FindRole(p.t.Context(), source, target))
	return l
}

func (p *pair) wantEqual() {
	p.t.Helper()
	same(p.t, "the copy", p.to.read("t"), p.from.read("t"))
	same(p.t, "the differences", p.verify(), "")
}

func (p *pair) status() mirror.TopicStatus {
	s, err := mirror.ReadStatus(p.t.Context(), nil, p.to.cluster())
	must.Succeed(p.t, err)
	return s.Topics[slices.IndexFunc(s.Topics, func(t mirror.TopicStatus) bool { return t.Topic == "t" })]
}

func (p *pair) wantState(state, reason string) {
	p.t.Helper()
	if s := p.status(); s.State != state || !strings.Contains(s.Reason, reason) || (reason == "") != (s.Reason == "") {
		p.t.Fatalf("got %+v, want the state %s with %q", s, state, reason)
	}
}

func (p *pair) verify() (differences string) {
	p.t.Helper()
	p.shown = nil
	o := comparing.VerifyOptions{
		Each: func(c comparing.Comparison) { differences += c.Difference },
		Warn: func(w []string) { p.shown = append(p.shown, w...) },
	}
	must.Succeed(p.t, comparing.Verify(p.t.Context(), p.from.cluster(), p.to.cluster(), o))
	return differences
}

func (p *pair) promoteAs(pr *process, topics ...string) (switching.PromotionResult, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 15*time.Second)
	defer cancel()
	promotion, err := switching.NewPromotion(ctx, pr.to(p.from), pr.to(p.to), mirror.Choice{Topics: topics})
	if err != nil {
		return switching.PromotionResult{}, err
	}
	return promotion.Run(ctx)
}

func (p *pair) tryPromote() error {
	_, err := p.promoteAs(newProcess(math.MaxInt64))
	return err
}

func (p *pair) promote() switching.PromotionResult {
	p.t.Helper()
	result, err := p.promoteAs(newProcess(math.MaxInt64))
	must.Succeed(p.t, err)
	return result
}

func (p *place) failOverAs(pr *process, topics ...string) (switching.FailoverResult, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 15*time.Second)
	defer cancel()
	f, err := switching.NewFailover(ctx, pr.to(p), topics)
	if err != nil {
		return switching.FailoverResult{}, err
	}
	return f.Run(ctx)
}

func (p *place) failOver(topics ...string) switching.FailoverResult {
	p.t.Helper()
	result, err := p.failOverAs(newProcess(math.MaxInt64), topics...)
	must.Succeed(p.t, err)
	return result
}
