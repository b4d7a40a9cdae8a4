package repartition

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/quiretest"
)

func TestUsage(t *testing.T) {
	for line, want := range map[string]string{
		"a":                             "a source and a target",
		"a a -p 2":                      "in place",
		"__consumer_offsets b -p 2":     "internal topic",
		"a __transaction_state -p 2":    "internal topic",
		"quire-repartition-b c -p 2":    "internal topic",
		"a b/c -p 2":                    "b/c",
		"a " + strings.Repeat("b", 240): "too long",
		"a b -p 0":                      "at least 1",
		"a b --partitioner md5":         "murmur2, crc32",
		"a b --follow --finish":         "only one",
		"a b --config retention.ms=1":   "need --finish",
		"a b --keep-expired":            "need --finish",
		"a b --finish --keep-expired --drop-expired": "only one of",
		"a b --finish --config retention":            "KEY=VALUE",
	} {
		var out strings.Builder
		if code := Run(command.Env{Stdout: &out, Stderr: &out}, strings.Fields(line)); code != command.ExitUsage || !strings.Contains(strings.SplitN(out.String(), "\n", 2)[0], want) {
			t.Errorf("%s: code %d and\n%s", line, code, &out)
		}
	}
}

// eachCase runs cases in one cluster, each with a source of three partitions and 60 records.
func eachCase(t *testing.T, cases map[string]func(*testing.T, *world)) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	servers := startCluster(t, 1).Addrs()
	for name, run := range cases {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, servers, 1, 3)
			w.produce(w.random(60)...)
			run(t, w)
		})
	}
}

func (w *world) fails(j *job, want string) {
	w.t.Helper()
	defer j.close()
	if err := j.do(w.t.Context()); err == nil || !strings.Contains(err.Error(), want) {
		w.t.Fatalf("got %v, want %q", err, want)
	}
}

func (w *world) deleteRecords(topic string) {
	ends := must.Get(w.admin.ListEndOffsets(w.t.Context(), topic))
	must.Succeed(w.t, must.Get(w.admin.DeleteRecords(w.t.Context(), ends.Offsets())).Error())
}

func TestRefusals(t *testing.T) {
	eachCase(t, map[string]func(*testing.T, *world){
		"existing target": func(t *testing.T, w *world) {
			w.run("", 1, "needs --partitions")
			w.run("-p 4 --dry-run", 0, "The partitioner is murmur2")
			must.Get(w.admin.CreateTopic(t.Context(), 4, 1, nil, w.target))
			w.run("-p 4", 1, "is not a copy that this command began")
			if must.Get(w.admin.ListTopics(t.Context())).Has(progressPrefix + w.target) {
				t.Error("a refused run left a progress topic")
			}
		},
		"other arguments": func(t *testing.T, w *world) {
			w.run("-p 4", 0, "Copied 60 records")
			w.run("--partitioner crc32", 1, "began with --partitioner murmur2")
			w.run("--copy-late", 1, "after --finish")
			w.run("--finish", 1, "--yes")
			w.run("--finish --yes --config retention=1", 1, "Unknown topic config")
			other := newWorld(t, w.servers, 1, 3)
			other.target = w.target
			other.run("-p 4", 1, "is a copy of topic "+w.source)
		},
		"foreign progress topic": func(t *testing.T, w *world) {
			must.Get(w.admin.CreateTopic(t.Context(), progressPartitions, 1, nil, progressPrefix+w.target))
			w.produce(&kgo.Record{Topic: progressPrefix + w.target, Value: []byte("{}")})
			w.run("-p 4", 1, "did not write")
		},
		"open transaction": func(t *testing.T, w *world) {
			end := w.open(w.random(10))
			w.run("-p 4 --finish --yes", 1, "has an open transaction")
			end(kgo.TryCommit)
			w.check(4, w.run("--finish --yes", 0, "Copied 10 records"))
		},
		"deleted before they were copied": func(t *testing.T, w *world) {
			w.run("-p 4", 0, "")
			w.deleteRecords(w.source)
			w.run("", 0, "Copied 0 records")
			w.produce(w.random(10)...)
			w.deleteRecords(w.source)
			w.run("--finish --yes", 1, "deleted before they were copied")
		},
		"source changed": func(t *testing.T, w *world) {
			w.run("-p 4", 0, "")
			must.Get(w.admin.CreatePartitions(t.Context(), 1, w.source))
			w.run("", 1, "now has 4")
			must.Get(w.admin.DeleteTopic(t.Context(), w.source))
			must.Get(w.admin.CreateTopic(t.Context(), 3, 1, nil, w.source))
			w.run("", 1, "created again")
		},
		"target changed": func(t *testing.T, w *world) {
			w.run("-p 4", 0, "")
			w.setConfig(w.target, "retention.bytes", "1000000")
			w.run("", 1, "must have retention.bytes=-1")
			w.deleteRecords(w.target)
			w.run("", 1, "records of topic "+w.target+" were deleted")
			must.Get(w.admin.DeleteTopic(t.Context(), w.target))
			must.Get(w.admin.CreateTopic(t.Context(), 4, 1, nil, w.target))
			w.run("", 1, "deleted after the copy began")
		},
		"another producer in the target": func(t *testing.T, w *world) {
			w.run("-p 1", 0, "")
			must.Succeed(t, w.client.ProduceSync(t.Context(), &kgo.Record{Topic: w.target}).FirstErr())
			w.run("--finish --yes", 1, "another producer")
			w.produce(w.random(1)...)
			w.run("", 1, "another producer")
		},
		"active group": func(t *testing.T, w *world) {
			name := w.addGroup("g", func(int32) float64 { return 0 })
			member := w.newClient(kgo.ConsumerGroup(name), kgo.ConsumeTopics(w.source), kgo.DisableAutoCommit())
			must.Succeed(t, member.PollFetches(t.Context()).Err())
			w.run("-p 4 --finish --yes", 1, "has members")
			if out := w.run("--dry-run", 0, name); !strings.Contains(out, " 60 ") {
				t.Error(out)
			}
			w.run("--finish --yes --skip-group "+name, 0, "Finished")
		},
		"changes while it asks": func(t *testing.T, w *world) {
			for want, change := range map[string]func(){
				"1 record arrived":  func() { w.produce(w.random(1)...) },
				"committed offsets": func() { w.addGroup("g", func(int32) float64 { return 0.5 }) },
			} {
				j := w.newJob(options{Partitions: 4, Finish: true}, io.Discard)
				j.confirm = func(context.Context, string) error { change(); return nil }
				w.fails(j, want)
			}
			w.check(4, w.run("--finish --yes", 0, ""))
		},
	})
}

func TestDeniedAtOnce(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	c := quiretest.StartCluster(t, 1, quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"), quiretest.With("allow.everyone.if.no.acl.found", "true"))
	w := newWorld(t, c.Addrs(), 1, 3)
	must.Get(w.admin.CreateACLs(t.Context(), kadm.NewACLs().TransactionalIDs(progressPrefix+w.target).Allow("User:other").
		Operations(kadm.OpAll).ResourcePatternType(kadm.ACLPatternLiteral)))
	if out := w.run("-p 4", 1, "Write on the transactional id"); strings.Contains(out, "did not succeed within") {
		t.Error(out)
	}
}

func TestTheTargetGetsTheACLsOfTheSource(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	c := quiretest.StartCluster(t, 1, quiretest.With("allow.everyone.if.no.acl.found", "true"),
		quiretest.With("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"))
	w := newWorld(t, c.Addrs(), 1, 3)
	w.produce(w.random(10)...)
	add := func(b *kadm.ACLBuilder) {
		must.Get(w.admin.CreateACLs(t.Context(), b.ResourcePatternType(kadm.ACLPatternLiteral)))
	}
	ofTarget := func() (principals []string) {
		for _, rule := range must.Get(client.Once(w.client).DescribeACLs(t.Context(), nil)) {
			if rule.CoversTopic(w.target) {
				principals = append(principals, rule.Permission.String()+" "+rule.Principal)
			}
		}
		return slices.Sorted(slices.Values(principals))
	}
	add(kadm.NewACLs().Topics(w.source).Allow("User:ANONYMOUS").Operations(kadm.OpAll))
	add(kadm.NewACLs().Topics(w.source).Deny("User:intern").Operations(kadm.OpRead))
	add(kadm.NewACLs().Topics(w.source).Deny("User:*").Operations(kadm.OpWrite))
	want := []string{"ALLOW User:ANONYMOUS", "DENY User:intern"}
	w.run("-p 4", 0, "Gave "+w.target+" 2 ACLs")
	if got := ofTarget(); !slices.Equal(got, want) {
		t.Errorf("the target has %v, want %v", got, want)
	}

	add(kadm.NewACLs().Clusters().Allow("User:other").Operations(kadm.OpAll))
	w.run("", 1, "add --no-acls")
	w.run("--no-acls", 0, "")
}

func TestTimestampBeyondTheClient(t *testing.T) {
	batch := record.AppendGap(nil, timestampMax+1)
	if _, err := decode(span{to: 1}, &kmsg.FetchResponseTopicPartition{RecordBatches: batch}); err == nil || !strings.Contains(err.Error(), "2262") {
		t.Fatal(err)
	}
}

func TestPartitioners(t *testing.T) {
	eachCase(t, map[string]func(*testing.T, *world){
		"after a partition increase": func(t *testing.T, w *world) {
			w = newWorld(t, w.servers, 1, 5)
			for _, w.partitions = range []int{3, 5} {
				records := w.random(500)
				for i, r := range records {
					r.Timestamp = time.UnixMilli(1e12 + int64(len(w.records)+i))
				}
				w.produce(records...)
			}
			w.run("-p 2", 1, "no partitioner fits")
			w.run("-p 2 --partitioner murmur2", 1, "does not fit")
			w.run("-p 2 --partitioner murmur2 --merge-by-time", 0, "")
			w.check(2, w.run("--finish --yes", 0, "and 0 records had an older timestamp"))
			last := map[string]time.Time{}
			for _, r := range w.consume() {
				if r.Key != nil && r.Timestamp.Before(last[string(r.Key)]) {
					t.Fatalf("key %q is out of order at %d@%d", r.Key, r.Partition, r.Offset)
				}
				last[string(r.Key)] = r.Timestamp
			}
		},
		"another partitioner later": func(t *testing.T, w *world) {
			w.run("-p 4", 0, "")
			w.hash = partitioner.CRC32
			w.produce(w.random(20)...)
			w.run("", 1, "has a key that murmur2 puts in partition")
			w.hash = partitioner.Murmur2
			w.check(4, w.run("--finish --yes --merge-by-time", 0, "Timestamps ordered those keys"))
		},
		"one partition, and keys only later": func(t *testing.T, w *world) {
			w = newWorld(t, w.servers, 1, 1)
			w.hash = partitioner.FNV1a
			first := w.random(1)[0]
			first.Key = nil
			w.produce(first)
			w.run("-p 4", 0, "No record has a key yet")
			w.awaitState()
			w.produce(w.random(20)...)
			w.run("", 1, "name the producers' partitioner")
			w.check(4, w.run("--finish --yes --partitioner fnv1a", 0, ""))
			w.target += "2"
			w.run("-p 4", 1, "fit several partitioners")
		},
	})
}

func TestFinish(t *testing.T) {
	eachCase(t, map[string]func(*testing.T, *world){
		"the source's limits do not act on the copy": func(t *testing.T, w *world) {
			large := w.random(1)[0]
			large.Value, large.Timestamp = bytes.Repeat([]byte("x"), 900_000), time.UnixMilli(-1)
			w.produce(large)
			for key, value := range map[string]string{"cleanup.policy": "compact", "min.cleanable.dirty.ratio": "1", "message.timestamp.type": "LogAppendTime", "message.timestamp.before.max.ms": "1", "max.message.bytes": "500"} {
				w.setConfig(w.source, key, value)
			}
			w.run("-p 4", 0, "")
			w.check(4, "")
			const finish = "--finish --config cleanup.policy=delete --config retention.ms=1000 --config retention.bytes=1000"
			w.run(finish+" --yes", 1, "because retention.ms=1000 and retention.bytes=1000 would at once delete records")
			w.run(finish+" --drop-expired", 1, "retention deletes them, read or not")
			w.run(finish+" --keep-expired", 1, "gets -1 in place of retention.ms=1000 and retention.bytes=1000")
			w.run("--finish --yes --config max.message.bytes=600", 0, "")
			j := w.newJob(options{}, io.Discard)
			defer j.close()
			if _, own, err := j.configs(t.Context(), w.target); err != nil || len(own) != 6 || own["cleanup.policy"] != "compact" || own["max.message.bytes"] != "600" {
				t.Error(own, err)
			}
		},
		"exact retention and holds wait for the finish": func(t *testing.T, w *world) {
			for _, configs := range [][]string{{"retention.exact=true"}, {"retention.hold.groups=g", "retention.hold.max.bytes=1000"}} {
				w := newWorld(t, w.servers, 1, 3, append(configs, "retention.ms=1000")...)
				key, value, _ := strings.Cut(configs[0], "=")
				j := w.newJob(options{}, io.Discard)
				defer j.close()
				for _, flags := range []string{"-p 4", "--finish --yes"} {
					w.run(flags, 0, "")
					if all, _, err := j.configs(t.Context(), w.target); err != nil || (all[key] == value) != (flags != "-p 4") {
						t.Errorf("after %s, %s is %q: %v", flags, key, all[key], err)
					}
				}
			}
		},
		"late records": func(t *testing.T, w *world) {
			w.run("-p 4 --finish --yes", 0, "has all 60 records")
			w.run("", 0, "has all 60 records")
			w.produce(w.random(3)...)
			w.run("--finish --yes", 1, "3 records arrived in "+w.source+" after the finish")
			w.run("--copy-late", 0, "Copied 3 late records")
			w.check(4, w.run("", 0, "has all 63 records"))
		},
		"aborted records are named": func(t *testing.T, w *world) {
			w.run("-p 1", 0, "")
			for range 2 {
				crashed := w.newClient(kgo.TransactionalID(progressPrefix + w.target))
				must.Succeed(t, crashed.BeginTransaction(), crashed.ProduceSync(t.Context(), &kgo.Record{Topic: w.target}).FirstErr())
				w.run("", 0, "")
				w.produce(w.random(1)...)
			}
			w.check(1, w.run("--finish --yes", 0, "Failed runs left 2 records"))
		},
		"share group": func(t *testing.T, w *world) {
			offsets := must.Get(w.admin.ListEndOffsets(t.Context(), w.source)).Offsets()
			offsets.AddOffset(w.source, 0, 0, -1)
			delete(offsets[w.source], 1)
			must.Eventually(t, "the coordinators", func() bool {
				results, err := w.admin.AlterShareGroupOffsets(t.Context(), "queue", offsets)
				return err == nil && results.Error() == nil
			})
			w.run("-p 4 --finish --yes", 0, "queue")
			j, g := w.newJob(options{}, io.Discard), &group{name: "queue", share: true}
			defer j.close()
			j.Source, j.state.SourcePartitions = w.target, 4
			must.Succeed(t, j.fetchOffsets(t.Context(), g))
			want := []int64{-1, -1, -1, -1}
			for _, r := range slices.Backward(w.consume()) {
				if at := slices.IndexFunc(w.records, func(from *kgo.Record) bool { return content(from) == content(r) }); w.records[at].Offset >= offsets[w.source][w.records[at].Partition].At {
					want[r.Partition] = r.Offset
				}
			}
			if !slices.Equal(g.read, want) {
				t.Errorf("the group starts at %v, want %v", g.read, want)
			}
		},
	})
}

func TestPagesAreBounded(t *testing.T) {
	w := newWorld(t, startCluster(t, 1).Addrs(), 1, 1)
	w.client = w.newClient(kgo.ProducerBatchCompression(kgo.ZstdCompression()))
	for range 30 {
		r := w.random(1)[0]
		r.Value = make([]byte, 900_000)
		w.produce(r)
	}
	j := w.newJob(options{}, io.Discard)
	defer j.close()
	p := must.Get(j.fetch(t.Context(), span{topic: must.Get(j.topic(t.Context(), w.source)), to: 30}, fetchBytesMax))
	if len(p.records) != decodedBytesMax/900_000+1 || p.next != int64(len(p.records)) || p.gap {
		t.Fatalf("%d records up to %d", len(p.records), p.next)
	}
}

func FuzzProgressTopic(f *testing.F) {
	f.Add(encodeOrigins([]origin{{1, 2, 5, 0}, {1, 0, 9, 1 << 40}}, 2, 3))
	f.Add([]byte(`{"format":1,"positions":{"0":5}}`))
	f.Fuzz(func(t *testing.T, b []byte) {
		if s := new(state); s.apply(b) == nil && s.Format != progressFormat {
			t.Fatalf("took format %d", s.Format)
		}
		if origins, err := decodeOrigins(b, 2, 3); err == nil && !slices.Equal(origins, must.Get(decodeOrigins(encodeOrigins(origins, 2, 3), 2, 3))) {
			t.Fatalf("%v does not survive encoding", origins)
		}
	})
}

// BenchmarkRepartition doubles the partitions of 64 MiB of records, and moves a group. The node runs in the same process.
func BenchmarkRepartition(b *testing.B) {
	for _, c := range []struct{ recordBytes, partitions int }{{100, 8}, {1000, 8}, {1000, 256}} {
		b.Run(fmt.Sprintf("%dB/%d", c.recordBytes, c.partitions), func(b *testing.B) {
			w := newWorld(b, startCluster(b, 1).Addrs(), 1, c.partitions)
			producer, n, failed := w.newClient(kgo.ProducerBatchCompression(kgo.NoCompression())), 64<<20/c.recordBytes, &kgo.FirstErrPromise{}
			value := make([]byte, c.recordBytes)
			for i := range n {
				key := fmt.Append(nil, i)
				producer.Produce(b.Context(), &kgo.Record{Topic: w.source, Partition: int32(w.hash.Partition(key, c.partitions)), Key: key, Value: value}, failed.Promise())
			}
			must.Succeed(b, failed.Err())
			w.addGroup("g", func(int32) float64 { return 0.5 })
			b.SetBytes(64 << 20)
			for b.Loop() {
				w.target += "x"
				j := w.newJob(options{Partitions: 2 * c.partitions, Finish: true}, io.Discard)
				must.Succeed(b, j.do(b.Context()))
				j.close()
			}
			b.ReportMetric(float64(n*b.N)/b.Elapsed().Seconds(), "records/s")
		})
	}
}

func TestValidationBeginsAtTheFinish(t *testing.T) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	w := newWorld(t, quiretest.StartCluster(t, 1, quiretest.With("transaction.state.log.num.partitions", "1")).Addrs(), 1, 1)
	w.produce(&kgo.Record{Topic: w.source, Value: []byte("without a schema")})
	const key = "confluent.value.schema.validation"
	w.run("-p 2 --finish --yes --config "+key+"=true", 0, "register the schemas")
	j := w.newJob(options{}, io.Discard)
	defer j.close()
	if _, own, err := j.configs(t.Context(), w.target); err != nil || own[key] != "true" {
		t.Errorf("the target has the configs %v, %v", own, err)
	}
}
