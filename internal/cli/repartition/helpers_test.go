package repartition

import (
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

var topicNumbers atomic.Int64

// A world is a source topic in a cluster, and the model of its committed records and its groups.
type world struct {
	t              testing.TB
	servers        []string
	source, target string
	partitions     int
	hash           *partitioner.Partitioner
	rng            *rand.Rand
	client         *kgo.Client
	admin          *kadm.Client

	records []*kgo.Record // the first header numbers them
	groups  map[string]kadm.Offsets
}

func startCluster(t testing.TB, nodes int) *quiretest.Cluster {
	return quiretest.StartCluster(t, nodes, quiretest.With("transaction.state.log.num.partitions", "1"), quiretest.With("offsets.topic.num.partitions", "1"))
}

func newWorld(t testing.TB, servers []string, seed uint64, partitions int, configs ...string) *world {
	name := fmt.Sprint("t", topicNumbers.Add(1))
	w := &world{t: t, servers: servers, source: name, target: name + "-new", partitions: partitions, hash: partitioner.Murmur2, rng: rand.New(rand.NewPCG(seed, 0)), groups: map[string]kadm.Offsets{}}
	w.client = w.newClient()
	w.admin = kadm.NewClient(w.client)
	values := map[string]*string{"retention.ms": new("-1")} // the timestamps are old
	for _, pair := range configs {
		key, value, _ := strings.Cut(pair, "=")
		values[key] = &value
	}
	must.Get(w.admin.CreateTopic(t.Context(), int32(partitions), int16(len(servers)), values, name))
	return w
}

func (w *world) newClient(more ...kgo.Opt) *kgo.Client {
	cl := must.Get(kgo.NewClient(append([]kgo.Opt{kgo.SeedBrokers(w.servers...), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.ProducerLinger(0),
		kgo.MetadataMinAge(10 * time.Millisecond), kgo.UnknownTopicRetries(-1), fastRetries}, more...)...))
	w.t.Cleanup(cl.Close)
	return cl
}

var fastRetries = kgo.RetryBackoffFn(func(int) time.Duration { return 10 * time.Millisecond })

// random returns records with null, empty and repeated keys, tombstones, and timestamps in no order.
func (w *world) random(n int) (records []*kgo.Record) {
	for i := range n {
		r := &kgo.Record{
			Topic: w.source, Partition: w.rng.Int32N(int32(w.partitions)), Timestamp: time.UnixMilli(1e12 + int64(len(w.records)+i) + w.rng.Int64N(20)),
			Key:     [][]byte{nil, {}, fmt.Append(nil, w.rng.IntN(1000)), fmt.Append(nil, "k", w.rng.IntN(5))}[min(w.rng.IntN(6), 2+w.rng.IntN(2))],
			Value:   [][]byte{nil, {}, []byte("value")}[w.rng.IntN(3)],
			Headers: []kgo.RecordHeader{{Key: "n", Value: fmt.Append(nil, len(w.records)+i)}, {Key: "n"}, {Key: "", Value: []byte{}}}[:1+w.rng.IntN(3)],
		}
		if w.hash.Hashes(r.Key) {
			r.Partition = int32(w.hash.Partition(r.Key, w.partitions))
		}
		records = append(records, r)
	}
	return records
}

func (w *world) produce(records ...*kgo.Record) {
	must.Succeed(w.t, w.client.ProduceSync(w.t.Context(), records...).FirstErr())
	w.records = append(w.records, records...)
}

// open leaves records in an open transaction. end waits until readers see its result.
func (w *world) open(records []*kgo.Record) (end func(kgo.TransactionEndTry)) {
	cl, ctx := w.newClient(kgo.TransactionalID(w.source)), w.t.Context()
	must.Succeed(w.t, cl.BeginTransaction(), cl.ProduceSync(ctx, records...).FirstErr())
	return func(commit kgo.TransactionEndTry) {
		if must.Succeed(w.t, cl.EndTransaction(ctx, commit)); commit {
			w.records = append(w.records, records...)
		}
		must.Eventually(w.t, "the markers", func() bool {
			stable := must.Get(w.admin.ListCommittedOffsets(ctx, w.source))[w.source]
			return !slices.ContainsFunc(records, func(r *kgo.Record) bool { return stable[r.Partition].Offset <= r.Offset })
		})
	}
}

// awaitState waits for the last marker of a run. Until then, the first checks of the next run see the state before that transaction.
func (w *world) awaitState() {
	ctx, topic := w.t.Context(), progressPrefix+w.target
	end := must.Get(w.admin.ListEndOffsets(ctx, topic))[topic][statePartition].Offset
	must.Eventually(w.t, "the marker of the state", func() bool {
		return must.Get(w.admin.ListCommittedOffsets(ctx, topic))[topic][statePartition].Offset >= end
	})
}

// addGroup commits the share that read returns of each partition, or no offset if that is negative.
func (w *world) addGroup(name string, read func(partition int32) float64) string {
	name = w.source + "-" + name
	offsets := kadm.Offsets{}
	must.Get(w.admin.ListEndOffsets(w.t.Context(), w.source)).Each(func(end kadm.ListedOffset) {
		if share := read(end.Partition); share >= 0 {
			offsets.AddOffset(w.source, end.Partition, int64(share*float64(end.Offset)), -1)
		}
	})
	must.Succeed(w.t, w.admin.CommitAllOffsets(w.t.Context(), name, offsets))
	w.groups[name] = offsets
	return name
}

func (w *world) setConfig(topic, key, value string) {
	must.Get(w.admin.AlterTopicConfigs(w.t.Context(), []kadm.AlterConfig{{Name: key, Value: &value}}, topic))
}

func (w *world) newJob(o options, out io.Writer, more ...kgo.Opt) *job {
	o.Source, o.Target = w.source, w.target
	j := must.Get(newJob(context.Background(), o, append(more, kgo.SeedBrokers(w.servers...), fastRetries), time.Minute))
	j.out, j.warnings, j.progress, j.confirm = out, out, func(int64, int64) {}, func(context.Context, string) error { return nil }
	return j
}

// run runs the command with the world's topics, and returns its output.
func (w *world) run(flags string, wantCode int, want string) string {
	w.t.Helper()
	var out strings.Builder
	flags = strings.Replace(flags, "--finish", "--finish --quiet 0", 1)
	args := append([]string{w.source, w.target, "--bootstrap-server", strings.Join(w.servers, ",")}, strings.Fields(flags)...)
	if code := Run(command.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out}, args); code != wantCode || !strings.Contains(out.String(), want) {
		w.t.Fatalf("%s: code %d and\n%s\nwant %d and %q", flags, code, &out, wantCode, want)
	}
	return out.String()
}

// consume returns the committed records of the target, by franz-go's own consumer.
func (w *world) consume() (records []*kgo.Record) {
	ctx, cancel := context.WithTimeout(w.t.Context(), time.Minute)
	defer cancel()
	left := map[int32]int64{}
	must.Get(w.admin.ListEndOffsets(ctx, w.target)).Each(func(end kadm.ListedOffset) {
		if end.Offset > 0 {
			left[end.Partition] = end.Offset
		}
	})
	cl := w.newClient(kgo.ConsumeTopics(w.target), kgo.FetchIsolationLevel(kgo.ReadCommitted()), kgo.KeepControlRecords(), kgo.FetchMaxWait(10*time.Millisecond))
	defer cl.Close()
	for len(left) > 0 {
		fetches := cl.PollFetches(ctx)
		must.Succeed(w.t, fetches.Err())
		for _, r := range fetches.Records() {
			if !r.Attrs.IsControl() {
				records = append(records, r)
			}
			if r.Offset+1 >= left[r.Partition] {
				delete(left, r.Partition)
			}
		}
	}
	return records
}

func content(r *kgo.Record) string {
	return fmt.Sprintf("%#v %#v %#v %d", r.Key, r.Value, r.Headers, r.Timestamp.UnixMilli())
}

// check compares the target and the output of its finish with the model.
func (w *world) check(partitions int, output string) {
	w.t.Helper()
	copies := w.consume()
	if len(copies) != len(w.records) {
		w.t.Fatalf("the target has %d records, want %d", len(copies), len(w.records))
	}
	original := func(r *kgo.Record) *kgo.Record { return w.records[must.Get(strconv.Atoi(string(r.Headers[0].Value)))] }
	last := map[[2]int32]int64{}
	for _, r := range copies {
		from := original(r)
		want := int(from.Partition) % partitions
		if w.hash.Hashes(r.Key) {
			want = w.hash.Partition(r.Key, partitions)
		}
		path := [2]int32{from.Partition, r.Partition}
		if content(r) != content(from) || int(r.Partition) != want || from.Offset < last[path] {
			w.t.Fatalf("%d@%d is %s, from %d@%d, which is %s; want it in %d and after %d", r.Partition, r.Offset, content(r), from.Partition, from.Offset, content(from), want, last[path])
		}
		last[path] = from.Offset + 1
	}
	output = strings.Join(strings.Fields(output), " ") + " "
	for name, before := range w.groups {
		after := must.Get(w.admin.FetchOffsets(w.t.Context(), name))[w.target]
		unread, again, started := 0, 0, map[int32]bool{}
		for _, r := range copies {
			isUnread, reads := original(r).Offset >= before[w.source][original(r).Partition].At, r.Offset >= after[r.Partition].At
			if started[r.Partition] = started[r.Partition] || isUnread; reads != started[r.Partition] || len(after) != partitions {
				w.t.Fatalf("group %s has the offsets %v, and %d@%d is unread: %t", name, after, r.Partition, r.Offset, isUnread)
			} else if isUnread {
				unread++
			} else if reads {
				again++
			}
		}
		if row := fmt.Sprintf("%s %d %d ", name, unread, again); !strings.Contains(output, row) {
			w.t.Fatalf("the output lacks %q: %s", row, output)
		}
	}
}
