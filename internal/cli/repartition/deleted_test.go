package repartition

import (
	"fmt"
	"io"
	"math/rand/v2"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

// put writes KEY=VALUE words to partition 0, each in its own segment. An empty value is a tombstone.
func (w *world) put(words string) {
	for _, word := range strings.Fields(words) {
		key, value, _ := strings.Cut(word, "=")
		r := &kgo.Record{Topic: w.source, Key: []byte(key), Timestamp: time.UnixMilli(1e12 + 10*int64(len(w.records)))}
		if value != "" {
			r.Value = []byte(value)
		}
		w.produce(r)
	}
}

// read returns the committed records of a topic's partition.
func (w *world) read(name string, partition int) (records []*kgo.Record) {
	j, ctx := w.newJob(options{}, io.Discard), w.t.Context()
	defer j.close()
	t := must.Get(j.topic(ctx, name))
	all := span{topic: t, partition: partition, to: must.Get(j.offsets(ctx, t, client.LastStable))[partition]}
	must.Succeed(w.t, j.scan(ctx, all, func(r *kgo.Record) error {
		records = append(records, r)
		return nil
	}))
	return records
}

// purge compacts the source until it has no tombstone and one record of each key, and then puts the configs back.
func (w *world) purge() {
	w.setConfig(w.source, "delete.retention.ms", "0")
	w.setConfig(w.source, "cleanup.policy", "compact")
	must.Eventually(w.t, "the compaction", func() bool {
		w.put("filler=1")
		seen := map[string]bool{}
		for _, r := range w.read(w.source, 0) {
			if key := string(r.Key); key != "filler" && (r.Value == nil || seen[key]) {
				return false
			}
			seen[string(r.Key)] = true
		}
		return true
	})
	w.setConfig(w.source, "cleanup.policy", "delete")
	w.setConfig(w.source, "delete.retention.ms", "86400000")
}

func table(records []*kgo.Record) map[string]string {
	values := map[string]string{}
	for _, r := range records {
		if values[string(r.Key)] = string(r.Value); r.Value == nil {
			delete(values, string(r.Key))
		}
	}
	return values
}

// A run is refused exactly if a key that the target has was deleted and purged, and stays refused. keeps I6
func TestDeletedKeysNeverReturn(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	servers := quiretest.StartCluster(t, 1, quiretest.With("transaction.state.log.num.partitions", "1"), quiretest.With("log.cleaner.backoff.ms", "10")).Addrs()
	outcomes := map[bool]int{}
	for seed := range uint64(8) {
		w, random := newWorld(t, servers, seed, 1, "segment.ms=1", "min.cleanable.dirty.ratio=0"), rand.New(rand.NewPCG(seed, 1))
		write := func() {
			for range 5 {
				w.put(fmt.Sprintf("k%d=%s", random.IntN(4), []string{"", "a", "b"}[random.IntN(3)]))
			}
		}
		write()
		copied := table(w.records)
		w.run("-p 2 --partitioner murmur2", 0, "")
		write()
		w.purge()
		returns, now := false, table(w.records)
		for key := range copied {
			returns = returns || now[key] == ""
		}
		outcomes[returns]++
		if returns {
			j := w.newJob(options{}, io.Discard)
			j.removedPerCheck = 1
			w.fails(j, "still has its value")
			w.run("--finish --yes", 1, "still has its value")
			continue
		}
		w.run("--finish --yes", 0, "Finished")
		if got := table(append(w.read(w.target, 0), w.read(w.target, 1)...)); fmt.Sprint(got) != fmt.Sprint(now) {
			t.Errorf("seed %d: the target has %v, and the source %v", seed, got, now)
		}
	}
	if len(outcomes) != 2 {
		t.Errorf("the seeds give only one outcome: %v", outcomes)
	}
}

// keeps I5
func TestFinishLeavesOutNoGroup(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	c := quiretest.StartCluster(t, 3, quiretest.With("transaction.state.log.num.partitions", "1"),
		quiretest.With("offsets.topic.num.partitions", "3"), quiretest.With("offsets.topic.replication.factor", "1"))
	w := newWorld(t, c.Addrs(), 1, 1)
	w.produce(w.random(10)...)
	for _, name := range []string{"a", "b", "c"} { // one for each coordinator
		w.addGroup(name, func(int32) float64 { return 0.5 })
	}
	w.run("-p 2 --partitioner murmur2", 0, "")
	c.Stop(3)
	j := w.newJob(options{Finish: true}, io.Discard)
	must.Succeed(t, j.inspect(t.Context()))
	j.patience = time.Second
	if _, err := j.groups(t.Context()); err == nil || !strings.Contains(err.Error(), "has no leader; start the brokers that are down") {
		t.Errorf("listing the groups: %v", err)
	}
	j.close()
	c.Restart(3)
	w.check(2, w.run("--finish --yes", 0, "Finished"))
}

// keeps I8
func TestCopyKeepsTheBoundOfExactRetention(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	dir := t.TempDir()
	servers := quiretest.StartCluster(t, 1, quiretest.With("transaction.state.log.num.partitions", "1"), quiretest.OnDisk(dir)).Addrs()
	w := newWorld(t, servers, 1, 1, "retention.ms=72000000", "retention.exact=true") // a step is an hour
	for _, hours := range []time.Duration{15, 10, 5} {
		w.produce(&kgo.Record{Topic: w.source, Value: []byte("v"), Timestamp: time.Now().Add(-hours * time.Hour)})
	}
	w.run("-p 1 --finish --yes", 0, "Finished")
	if segments := must.Get(filepath.Glob(filepath.Join(dir, "1", w.target+"-0", "*.log"))); len(segments) < 3 {
		t.Errorf("records that are five steps apart share a segment: %v", segments)
	}
	j := w.newJob(options{}, io.Discard)
	defer j.close()
	if _, own, err := j.configs(t.Context(), w.target); err != nil || own["segment.ms"] != "" {
		t.Errorf("the target has the configs %v, %v", own, err)
	}

	late := newWorld(t, servers, 1, 1)
	late.produce(&kgo.Record{Topic: late.source, Value: []byte("v")})
	late.run("-p 1", 0, "")
	late.run("--finish --yes --config retention.ms=72000000 --config retention.exact=true", 0, "was not written for this retention.exact")
}
