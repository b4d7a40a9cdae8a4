package tables_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/tables"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/transfer"
	"github.com/quire-log/quire/internal/wire/peer"
	"github.com/quire-log/quire/quiretest"
)

const partitions = 3

// A world is a topic, and what its table must have.
type world struct {
	*testing.T
	nodes   *quiretest.Cluster
	cluster *transfer.Cluster
	topic   string
	keep    time.Duration
	elapsed atomic.Int64

	plain, transactional *kgo.Client
	committed            []row
	erased               map[string]bool // rows, as text
}

func startCluster(t *testing.T, options ...quiretest.Option) *quiretest.Cluster {
	for _, topic := range []string{"offsets.topic", "transaction.state.log"} {
		options = append(options, quiretest.With(topic+".num.partitions", "1"))
	}
	return quiretest.StartCluster(t, 1, options...)
}

func newWorld(t *testing.T, nodes *quiretest.Cluster, topic string) *world {
	nodes.CreateTopic(topic, partitions)
	pool := peer.NewPool(&peer.Dialer{ClientID: "tables", Silence: time.Minute})
	t.Cleanup(pool.Close)
	w := &world{T: t, nodes: nodes, cluster: transfer.NewCluster(pool, nodes.Addrs()), topic: topic, keep: tables.Forever}
	w.erased = map[string]bool{}
	w.plain, w.transactional = w.producer(), w.producer(kgo.TransactionalID(topic))
	return w
}

func (w *world) producer(options ...kgo.Opt) *kgo.Client {
	producer := must.Get(kgo.NewClient(append(options, kgo.SeedBrokers(w.nodes.Addrs()...), kgo.ProducerLinger(0),
		kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.DefaultProduceTopic(w.topic))...))
	w.Cleanup(producer.Close)
	return producer
}

func (w *world) now() time.Time           { return time.Unix(2e9, w.elapsed.Load()) }
func (w *world) wait(pause time.Duration) { w.elapsed.Add(int64(pause)) }

func (w *world) send(producer *kgo.Client, keys []string) (sent []row) {
	var records []*kgo.Record
	for i, key := range keys {
		n := len(w.committed) + i
		records = append(records, &kgo.Record{Partition: int32(n % partitions), Key: []byte(key), Value: fmt.Append(nil, "v", n)})
	}
	must.Succeed(w, producer.ProduceSync(w.Context(), records...).FirstErr())
	for _, r := range records {
		sent = append(sent, row{r.Partition, r.Offset, new(string(r.Key)), new(string(r.Value))})
	}
	return sent
}

func (w *world) produce(keys ...string) { w.committed = append(w.committed, w.send(w.plain, keys)...) }

func (w *world) transact(end kgo.TransactionEndTry, keys ...string) {
	must.Succeed(w, w.transactional.BeginTransaction())
	sent := w.send(w.transactional, keys)
	must.Succeed(w, w.transactional.EndTransaction(w.Context(), end))
	if end == kgo.TryCommit {
		w.committed = append(w.committed, sent...)
	}
	all := []client.TopicPartition{{Topic: w.topic}, {Topic: w.topic, Partition: 1}, {Topic: w.topic, Partition: 2}}
	must.Eventually(w, "the markers are written", func() bool {
		bounds := func(b client.Bound) []int64 { return must.Get(w.cluster.AnyBroker().Bounds(w.Context(), all, b, nil)) }
		return slices.Equal(bounds(client.LastStable), bounds(client.HighWatermark))
	})
}

func (w *world) command(line string) {
	var out strings.Builder
	if code := cli.Main(strings.Fields("quire "+line+" --bootstrap-server "+w.nodes.Addr(1)), nil, io.Discard, &out); code != 0 {
		w.Fatalf("%s: %s", line, out.String())
	}
}

func (w *world) erase(key string) {
	w.command("erase --yes --topic " + w.topic + " --key " + key)
	for _, r := range w.committed {
		if *r.Key == key {
			w.erased[r.String()] = true
		}
	}
}

// run is a process with --once.
func (w *world) run(ctx context.Context, store connection) error {
	writer, err := tables.Start(ctx, tables.Options{
		Store: store, Cluster: w.cluster, Chooses: func(name string) bool { return name == w.topic },
		Registry: func(context.Context) (*serde.Registry, error) { return nil, nil },
		Keep:     w.keep, Once: true, Now: w.now, Confirm: errors.New,
	})
	if err != nil {
		return err
	}
	writer.Run(ctx)
	return writer.Progress()[0].Err
}

func (w *world) catchUp(b *bucket) {
	w.Helper()
	must.Succeed(w, w.run(w.Context(), connection{bucket: b}))
}

// expected returns the rows that are not erased, in order.
func (w *world) expected() (all []string) {
	for _, r := range w.committed {
		if !w.erased[r.String()] {
			all = append(all, r.String())
		}
	}
	slices.Sort(all)
	return all
}

func (w *world) problemsOf(b *bucket) []string {
	return must.Get(must.Get(tables.Read(w.Context(), connection{bucket: b}, w.topic)).Verify(w.Context(), w.cluster)).Problems
}

// checkComplete follows a run that has succeeded.
func (w *world) checkComplete(b *bucket) {
	w.Helper()
	list, err := b.current(w.topic)
	must.Succeed(w, err)
	got, err := b.rows(list)
	must.Succeed(w, err)
	if !slices.Equal(got, w.expected()) {
		w.Fatalf("SAFETY: the table has\n%q, want\n%q", got, w.expected())
	}
	for key := range b.objects {
		if strings.HasSuffix(key, ".parquet") {
			for _, r := range must.Get(cached(b, location+"/"+key, rowsIn)) {
				if w.erased[r.String()] {
					w.Fatalf("SAFETY: %s has the erased row %s", key, r)
				}
			}
		}
	}
	if problems := w.problemsOf(b); len(problems) > 0 {
		w.Fatal("SAFETY:", problems)
	}
}

// watch checks after each change of the bucket that all snapshots of the newest version are whole, and that the current one has the
// first records of each partition once.
func (w *world) watch(b *bucket) {
	b.changed = func() {
		version := b.newestVersion(w.topic)
		if version == 0 {
			return
		}
		lists, err := b.snapshots(w.topic, fmt.Sprint(version))
		var got []string
		for i := 0; i < len(lists)-1 && err == nil; i++ {
			_, err = b.files(lists[i])
		}
		if err == nil {
			got, err = b.rows(lists[len(lists)-1])
		}
		if err != nil {
			w.Errorf("SAFETY: version %d is not whole: %v", version, err)
		}
		got = slices.DeleteFunc(got, func(r string) bool { return w.erased[r] })
		for partition := range partitions {
			isOther := func(r string) bool { return r[0] != byte('0'+partition) }
			have, want := slices.DeleteFunc(slices.Clone(got), isOther), slices.DeleteFunc(w.expected(), isOther)
			if len(have) > len(want) || !slices.Equal(have, want[:len(have)]) {
				w.Errorf("SAFETY: version %d has\n%q, which is not the start of\n%q", version, have, want)
			}
		}
	}
}
