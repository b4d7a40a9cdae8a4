package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/private"
	_ "github.com/quire-log/quire/internal/testing/onethread"
	"github.com/quire-log/quire/internal/tiered/objectstore"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

func ok(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func fails(t testing.TB, err error, text string) {
	t.Helper()
	if err == nil || !strings.Contains(err.Error(), text) {
		t.Fatalf("got %v, want an error with %q", err, text)
	}
}

func same(t testing.TB, what string, got, want any) {
	t.Helper()
	if diff := cmp.Diff(want, got); diff != "" {
		t.Fatalf("%s (-want +got):\n%.3000s", what, diff)
	}
}

// memory is a store that refuses to write an object twice.
type memory struct {
	mu      sync.Mutex
	objects map[string][]byte
	times   map[string]time.Time
}

func newMemory() *memory { return &memory{objects: map[string][]byte{}, times: map[string]time.Time{}} }

func (m *memory) clone() *memory {
	return &memory{objects: maps.Clone(m.objects), times: maps.Clone(m.times)}
}

func (m *memory) Put(_ context.Context, key string, content *io.SectionReader, _ uint32) error {
	b, err := io.ReadAll(content)
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, again := m.objects[key]; again {
		return fmt.Errorf("%s is written twice", key)
	}
	m.objects[key], m.times[key] = b, time.Now()
	return err
}

func (m *memory) Read(_ context.Context, key string, pos int64, parts ...[]byte) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	if int(pos)+len(parts[0]) > len(m.objects[key]) {
		return damaged("reading %s: %w", key, fs.ErrNotExist)
	}
	copy(parts[0], m.objects[key][pos:])
	return nil
}

func (m *memory) Delete(_ context.Context, key string) error {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.objects, key)
	return nil
}

func (m *memory) List(_ context.Context, dir string) (all []objectstore.Object, _ error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for key, b := range m.objects {
		if strings.HasPrefix(key, dir+"/") {
			all = append(all, objectstore.Object{Key: key, Size: int64(len(b)), Modified: m.times[key]})
		}
	}
	return all, nil
}

func (*memory) Close() {}

// A hook runs around each call of a store or a cluster. It decides whether call runs.
type hook func(what string, call func() error) error

type hookedStore struct {
	objectstore.Lister
	hook hook
}

var errTorn = errors.New("the write is torn")

func (s hookedStore) Put(ctx context.Context, key string, content *io.SectionReader, checksum uint32) error {
	err := s.hook("put "+key, func() error { return s.Lister.Put(ctx, key, content, checksum) })
	if err == errTorn {
		return errors.Join(err, s.Lister.Put(ctx, key, io.NewSectionReader(content, 0, content.Size()/2), 0))
	}
	return err
}

func (s hookedStore) Read(ctx context.Context, key string, pos int64, parts ...[]byte) error {
	return s.hook("read "+key, func() error { return s.Lister.Read(ctx, key, pos, parts...) })
}

func (s hookedStore) Delete(ctx context.Context, key string) error {
	return s.hook("delete "+key, func() error { return s.Lister.Delete(ctx, key) })
}

func (s hookedStore) List(ctx context.Context, dir string) (all []objectstore.Object, err error) {
	err = s.hook("list "+dir, func() error { all, err = s.Lister.List(ctx, dir); return err })
	return all, err
}

func hooked(s Store, h hook) Store { return Store{hookedStore{s.Lister, h}} }

type poolFunc func(context.Context, string, kmsg.Request) (kmsg.Response, error)

func (f poolFunc) Request(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
	return f(ctx, address, req)
}

// A site is a cluster on a network of its own, with clients.
type site struct {
	*quiretest.Cluster
	t      *testing.T
	net    *quiretest.Network
	pool   *peer.Pool
	client *kgo.Client
	admin  *kadm.Client
}

// bubble runs a test on a simulated clock.
func bubble(t *testing.T, test func(*testing.T)) { synctest.Test(t, test) }

func newSite(t *testing.T, nodes int, options ...quiretest.Option) *site {
	s := &site{t: t, net: quiretest.NewNetwork()}
	s.Cluster = quiretest.StartCluster(t, nodes, append([]quiretest.Option{quiretest.OnNetwork(s.net)}, options...)...)
	s.pool = peer.NewPool(&peer.Dialer{Dial: s.net.DialContext, ClientID: "backup", Silence: 30 * time.Second})
	t.Cleanup(s.pool.Close)
	s.client = s.newClient()
	s.admin = kadm.NewClient(s.client)
	return s
}

func (s *site) newClient(options ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append([]kgo.Opt{
		kgo.SeedBrokers(s.Addrs()...), kgo.Dialer(s.net.DialContext), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.DisableClientMetrics(), kgo.MetadataMinAge(10 * time.Millisecond),
	}, options...)...)
	ok(s.t, err)
	s.t.Cleanup(c.Close)
	return c
}

func (s *site) cluster() *Cluster { return transfer.NewCluster(s.pool, s.Addrs()) }

// requestName names a request by its API, or by its operation if it is private.
func requestName(req kmsg.Request) string {
	p, isPrivate := req.(*private.Message)
	if !isPrivate {
		return kmsg.NameForKey(req.Key())
	}
	var r private.BackupRequest
	if _, err := r.Decode(p.AppendTo(nil)); err != nil {
		panic(err)
	}
	return r.Op
}

// withoutRevisions takes the revisions out of the evidence, so that it is as weak as that of Kafka.
func withoutRevisions(c *Cluster) *Cluster {
	return transfer.NewCluster(poolFunc(func(ctx context.Context, address string, req kmsg.Request) (kmsg.Response, error) {
		if requestName(req) == private.BackupRevisions {
			var r private.BackupRequest
			if _, err := r.Decode(req.AppendTo(nil)); err != nil {
				return nil, err
			}
			body, err := json.Marshal(private.BackupResponse{Revisions: make([]private.LogRevision, len(r.Logs))})
			return &private.Message{Body: body}, err
		}
		return c.Pool.Request(ctx, address, req)
	}), c.Seeds)
}

func (s *site) hooked(h hook) *Cluster {
	return transfer.NewCluster(poolFunc(func(ctx context.Context, address string, req kmsg.Request) (resp kmsg.Response, err error) {
		err = h(requestName(req), func() error { resp, err = s.pool.Request(ctx, address, req); return err })
		return resp, err
	}), s.Addrs())
}

// before returns a hook that calls do before the nth call whose name begins with prefix.
func before(prefix string, n int, do func()) hook {
	var mu sync.Mutex
	return func(what string, call func() error) error {
		mu.Lock()
		now := strings.HasPrefix(what, prefix) && n == 1
		if strings.HasPrefix(what, prefix) {
			n--
		}
		if mu.Unlock(); now {
			do()
		}
		return call()
	}
}

func (s *site) createTopic(name string, partitions int32, configs ...string) {
	values := map[string]*string{}
	for _, c := range configs {
		key, value, _ := strings.Cut(c, "=")
		values[key] = &value
	}
	_, err := s.admin.CreateTopic(s.t.Context(), partitions, -1, values, name)
	ok(s.t, err)
	time.Sleep(100 * time.Millisecond) // simulated
}

func (s *site) deleteTopic(name string) {
	_, err := s.admin.DeleteTopic(s.t.Context(), name)
	ok(s.t, err)
	s.client.PurgeTopicsFromClient(name)
	time.Sleep(100 * time.Millisecond)
}

// produce writes a batch for each KEY=VALUE, or for a KEY its tombstone.
func produce(t testing.TB, c *kgo.Client, topic string, partition int32, records ...string) {
	t.Helper()
	for _, text := range records {
		key, value, has := strings.Cut(text, "=")
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key)}
		if has {
			r.Value = []byte(value)
		}
		ok(t, c.ProduceSync(t.Context(), r).FirstErr())
	}
}

func (s *site) fill(topic string, partition int32, batches int) {
	for range batches {
		produce(s.t, s.client, topic, partition, fmt.Sprintf("k=%0200d", time.Now().UnixNano()))
		time.Sleep(time.Millisecond)
	}
}

func (s *site) trim(topic string, partition int32, offset int64) {
	var at kadm.Offsets
	at.AddOffset(topic, partition, offset, -1)
	resp, err := s.admin.DeleteRecords(s.t.Context(), at)
	ok(s.t, errors.Join(err, resp.Error()))
}

func (s *site) commit(group, topic string, partition int32, offset int64) {
	var at kadm.Offsets
	at.Add(kadm.Offset{Topic: topic, Partition: partition, At: offset, LeaderEpoch: 7, Metadata: "note"})
	ok(s.t, s.admin.CommitAllOffsets(s.t.Context(), group, at))
}

func (s *site) committed(group, topic string) map[int32]string {
	offsets, err := s.admin.FetchOffsets(s.t.Context(), group)
	ok(s.t, err)
	all := map[int32]string{}
	for n, o := range offsets[topic] {
		all[n] = fmt.Sprint(o.At, " ", o.LeaderEpoch, " ", o.Metadata)
	}
	return all
}

// A contents is what a read_committed consumer finds in a partition.
type contents struct {
	Start, Stable, End int64
	Records            []string // OFFSET TIME KEY=VALUE
}

func (s *site) read(topic string) (all []contents) {
	s.t.Helper()
	c := s.cluster()
	ok(s.t, c.Retry(s.t.Context(), nil, func() error {
		v, err := c.View(s.t.Context())
		if err != nil || v.Topics[topic] == nil {
			return errors.Join(err, client.Transientf("no topic %s", topic))
		}
		all = nil
		for n := range int32(len(v.Topics[topic].Partitions)) {
			address, _, err := v.Leader(topic, n)
			if err != nil {
				return err
			}
			var p contents
			for offset, first := int64(0), true; first || offset < p.Stable; first = false {
				if first {
					one := &source{topic: &sourceTopic{Topic: &Topic{Name: topic}}, number: n, leader: address, epoch: -1}
					start, err := c.ListOffset(s.t.Context(), one.log(), client.LogStart)
					if err != nil {
						return err
					}
					offset, p.Start = start, start
				}
				req, part := kmsg.NewPtrFetchRequest(), kmsg.NewFetchRequestTopicPartition()
				part.Partition, part.FetchOffset, part.PartitionMaxBytes = n, offset, 1<<20
				req.IsolationLevel = 1
				req.Topics = []kmsg.FetchRequestTopic{
					{TopicID: v.Topics[topic].TopicID, Partitions: []kmsg.FetchRequestTopicPartition{part}},
				}
				resp, err := client.Ask[*kmsg.FetchResponse](s.t.Context(), c.Direct, address, req)
				if err != nil {
					return err
				}
				got := &resp.Topics[0].Partitions[0]
				if got.ErrorCode != 0 {
					return transfer.ResponseError(got.ErrorCode, nil, "reading")
				}
				p.Stable, p.End = got.LastStableOffset, got.HighWatermark
				fetched, next := kgo.ProcessFetchPartition(kgo.ProcessFetchPartitionOpts{Offset: offset, IsolationLevel: kgo.ReadCommitted()}, got, kgo.DefaultDecompressor(), nil)
				for _, r := range fetched.Records {
					p.Records = append(p.Records, fmt.Sprintf("%d %d %s=%s", r.Offset, r.Timestamp.UnixMilli(), r.Key, r.Value))
				}
				if fetched.Err != nil || next == offset && offset < p.Stable {
					return fmt.Errorf("stuck at offset %d: %v", offset, fetched.Err)
				}
				offset = next
			}
			all = append(all, p)
		}
		return nil
	}))
	return all
}

// values returns KEY=VALUE of all records.
func values(partitions ...contents) (all []string) {
	for _, p := range partitions {
		for _, r := range p.Records {
			all = append(all, strings.SplitN(r, " ", 3)[2])
		}
	}
	return all
}

// checkClosed fails unless partition 0 refuses to be read, written and trimmed.
func (s *site) checkClosed(topic string) {
	s.t.Helper()
	c, ctx := s.cluster(), s.t.Context()
	v, err := c.View(ctx)
	ok(s.t, err)
	address, _, err := v.Leader(topic, 0)
	ok(s.t, err)
	part := kmsg.NewFetchRequestTopicPartition()
	fetch := kmsg.NewPtrFetchRequest()
	fetch.Topics = []kmsg.FetchRequestTopic{{TopicID: v.Topics[topic].TopicID, Partitions: []kmsg.FetchRequestTopicPartition{part}}}
	fetched, err := client.Ask[*kmsg.FetchResponse](ctx, c.Direct, address, fetch)
	ok(s.t, err)
	same(s.t, "the code of a fetch", fetched.Topics[0].Partitions[0].ErrorCode, kerr.NotLeaderForPartition.Code)
	first := &source{topic: &sourceTopic{Topic: &Topic{Name: topic}}, leader: address, epoch: -1}
	_, err = c.ListOffset(ctx, first.log(), client.HighWatermark)
	fails(s.t, err, "NOT_LEADER")
	writer := s.newClient(kgo.DisableIdempotentWrite(), kgo.RecordRetries(1))
	defer writer.Close()
	fails(s.t, writer.ProduceSync(ctx, &kgo.Record{Topic: topic, Key: []byte("k")}).FirstErr(), "NOT_LEADER")
	trimmed, err := client.Ask[*kmsg.DeleteRecordsResponse](ctx, c.Direct, address, &kmsg.DeleteRecordsRequest{
		Topics: []kmsg.DeleteRecordsRequestTopic{{Topic: topic, Partitions: []kmsg.DeleteRecordsRequestTopicPartition{{Offset: -1}}}},
	})
	ok(s.t, err)
	same(s.t, "the code of a deletion", trimmed.Topics[0].Partitions[0].ErrorCode, kerr.PolicyViolation.Code)
}

// small makes a few batches fill a pack.
var small = CreateOptions{packBytes: 1000, packsPerProgress: 2}

func (s *site) backUp(store Store) *Created {
	s.t.Helper()
	b, err := Create(s.t.Context(), s.cluster(), store, small)
	ok(s.t, err)
	return b
}

func restore(ctx context.Context, c *Cluster, store Store, o RestoreOptions) (*Plan, error) {
	p, err := NewPlan(ctx, c, store, o)
	if err != nil {
		return nil, err
	}
	return p, p.Run(ctx)
}

func (s *site) restore(store Store, o RestoreOptions) *Plan {
	s.t.Helper()
	p, err := restore(s.t.Context(), s.cluster(), store, o)
	ok(s.t, err)
	return p
}

// copyOf restores a topic of a backup under another name, and reads it.
func (s *site) copyOf(store Store, id, topic string) []contents {
	s.t.Helper()
	name := fmt.Sprint("copy", rand.Uint64())
	s.restore(store, RestoreOptions{Backup: id, Topics: map[string]string{topic: name}, NoGroups: true})
	defer s.deleteTopic(name)
	return s.read(name)
}

// checkGood verifies all backups that are listed as good, and returns their ids. None may be damaged.
func checkGood(t testing.TB, store Store) (ids []string) {
	t.Helper()
	all, err := store.Backups(t.Context())
	ok(t, err)
	for _, b := range slices.DeleteFunc(all, func(b Summary) bool { return b.State == Unfinished }) {
		same(t, b.ID+" "+b.Problem, b.State, Good)
		m, err := store.Load(t.Context(), b.ID)
		ok(t, err)
		problems, err := store.Verify(t.Context(), m, Transfer{})
		ok(t, errors.Join(append(problems, err)...))
		ids = append(ids, b.ID)
	}
	return ids
}

func prune(ctx context.Context, store Store) error {
	all, err := store.Backups(ctx)
	if err == nil {
		_, err = store.Prune(ctx, Expired(all, 1, 0, time.Now()))
	}
	return err
}
