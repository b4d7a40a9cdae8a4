package released

import (
	"archive/zip"
	"bytes"
	"context"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/kafka07"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// testdata/released has one archive for each release, with data directories that its binary wrote. To add one:
//
//	go test ./internal/testing/released -released-binary /path/to/quire-VERSION
var releasedBinary = flag.String("released-binary", "", "write testdata/released/NAME.zip with this binary")

// releasedProperties keep the directories small and let nothing in them expire.
func releasedProperties(dir, addr string) map[string]string {
	return map[string]string{
		"log.dirs": dir, "listeners": "PLAINTEXT://" + addr, "admin.listener": "127.0.0.1:0",
		"log.retention.ms": "-1", "offsets.retention.minutes": "2000000000", "log.index.size.max.bytes": "1200", "log.cleaner.backoff.ms": "10",
		"offsets.topic.num.partitions": "1", "transaction.state.log.num.partitions": "1",
	}
}

// A releasedTest is a test with a deadline for its clients.
type releasedTest struct {
	*testing.T
	ctx context.Context
}

func newReleasedTest(t *testing.T) releasedTest {
	ctx, cancel := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(cancel)
	return releasedTest{t, ctx}
}

// must fails the test if any of a call's results is an error.
func (t releasedTest) must(results ...any) {
	t.Helper()
	for _, r := range results {
		if err, ok := r.(error); ok {
			t.Fatal(err)
		}
	}
}

func (t releasedTest) client(addr string, opts ...kgo.Opt) *kgo.Client {
	c, err := kgo.NewClient(append(opts, kgo.SeedBrokers(addr), kgo.RecordPartitioner(kgo.ManualPartitioner()), kgo.MetadataMinAge(20*time.Millisecond), kgo.FetchMaxWait(100*time.Millisecond))...)
	t.must(err)
	t.Cleanup(c.Close)
	return c
}

// produce sends one batch for each key=value. An empty value is a tombstone.
func (t releasedTest) produce(c *kgo.Client, topic string, partition int32, records string) {
	for i, text := range strings.Fields(records) {
		key, value, _ := strings.Cut(text, "=")
		r := &kgo.Record{Topic: topic, Partition: partition, Key: []byte(key), Timestamp: time.Now().Add(time.Duration(i) * time.Second)}
		if value != "" {
			r.Value = []byte(value)
		}
		t.must(c.ProduceSync(t.ctx, r).FirstErr())
	}
}

// consume reads a partition up to the key "end".
func (t releasedTest) consume(addr, topic string, partition int32, level kgo.IsolationLevel) (text string) {
	c := t.client(addr, kgo.FetchIsolationLevel(level), kgo.ConsumePartitions(map[string]map[int32]kgo.Offset{topic: {partition: kgo.NewOffset().AtStart()}}))
	defer c.Close()
	for {
		fetches := c.PollFetches(t.ctx)
		t.must(fetches.Err())
		for _, r := range fetches.Records() {
			if string(r.Key) == "end" {
				return strings.TrimSpace(text)
			}
			text += fmt.Sprintf("%d:%s=%s ", r.Offset, r.Key, r.Value)
		}
	}
}

const releasedTable = "2:a=2 3:b= 4:c=1"

func TestReleasedData(t *testing.T) {
	if *releasedBinary != "" {
		newReleasedTest(t).writeArchive()
	}
	archives, err := filepath.Glob(golden.Root(t, "testdata", "released", "*.zip"))
	if len(archives) == 0 {
		t.Fatal("no archives", err)
	}
	if golden.Brief() {
		archives = []string{archives[0], archives[len(archives)-1]}
	}
	for _, name := range archives {
		root := unpack(t, name)
		if !strings.Contains(name, "0.1.0") {
			t.Run(filepath.Base(name)+"/crashed cluster", func(t *testing.T) {
				newReleasedTest(t).checkCrashedCluster(filepath.Join(unpack(t, name), "cluster"))
			})
		}
		for dir, check := range map[string]func(releasedTest, string){"stopped": releasedTest.checkNode, "killed": releasedTest.checkNode, "classic_0": releasedTest.checkClassic, "cluster": releasedTest.checkCluster} {
			if dir == "cluster" && strings.Contains(name, "0.1.0") { // which had no clusters
				continue
			}
			t.Run(filepath.Base(name)+"/"+dir, func(t *testing.T) { check(newReleasedTest(t), filepath.Join(root, dir)) })
		}
		if filepath.Base(name) >= "quire-0.4.0" { // the first with a journal
			t.Run(filepath.Base(name)+"/journal", func(t *testing.T) { newReleasedTest(t).checkJournal(filepath.Join(root, "journal")) })
		}
	}
}

func unpack(t *testing.T, archive string) (dir string) {
	dir = t.TempDir()
	z, err := zip.OpenReader(archive)
	if err == nil {
		err = errors.Join(os.CopyFS(dir, z), z.Close())
	}
	if err != nil {
		t.Fatal(err)
	}
	return dir
}

func (t releasedTest) checkNode(dir string) {
	n, err := quire.Start(guardtest.Watch(t.ctx, t), quire.Options{Properties: releasedProperties(dir, "127.0.0.1:0")})
	t.must(err)
	t.Cleanup(func() { t.must(n.Close(context.Background())) })
	t.checkTopics(n.Addr())
}

// checkJournal empties segments of a killed node, as a power cut can. Their records must come back from the journal.
func (t releasedTest) checkJournal(dir string) {
	for _, partition := range []string{"payments-0", "__consumer_offsets-0", "__transaction_state-0"} {
		t.must(os.Truncate(filepath.Join(dir, partition, "00000000000000000000.log"), 0))
	}
	t.checkNode(dir)
}

// checkTopics finds what writeTopics left.
func (t releasedTest) checkTopics(addr string) {
	successor := t.client(addr, kgo.TransactionalID("writer")) // aborts the open transaction
	t.must(successor.BeginTransaction())
	t.produce(successor, "payments", 0, "end=1")
	t.must(successor.EndTransaction(t.ctx, kgo.TryCommit))

	admin := kadm.NewClient(t.client(addr))
	offsets, err := admin.FetchOffsets(t.ctx, "readers")
	t.must(err)
	configs, err := admin.DescribeTopicConfigs(t.ctx, "table")
	t.must(err)
	if !slices.ContainsFunc(configs[0].Configs, func(c kadm.Config) bool { return c.Key == "cleanup.policy" && c.MaybeValue() == "compact" }) {
		t.Error("the topic lost cleanup.policy=compact")
	}
	for want, got := range map[string]string{
		"0:a=1 1:b=2 2:c=3":                  t.consume(addr, "orders", 0, kgo.ReadUncommitted()),
		"0:d=4":                              t.consume(addr, "orders", 1, kgo.ReadUncommitted()),
		releasedTable:                        t.consume(addr, "table", 0, kgo.ReadUncommitted()),
		"0:committed=1":                      t.consume(addr, "payments", 0, kgo.ReadCommitted()),
		"0:committed=1 2:aborted=1 4:open=1": t.consume(addr, "payments", 0, kgo.ReadUncommitted()),
		"offset 2":                           fmt.Sprint("offset ", offsets["orders"][0].At),
	} {
		if got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func (t releasedTest) checkClassic(dir string) {
	l, err := kafka07.Open(kafka07.Options{
		FS: vfs.OS(), Dir: dir, Config: kafka07.DefaultConfig(), Cut: func(c kafka07.Cut) { t.Error(c) },
	})
	t.must(err)
	defer l.Close()
	var got []string
	for at := l.FirstOffset(); at < l.EndOffset(); {
		send, err := l.Send(at, 1<<20)
		t.must(err)
		var response bytes.Buffer
		t.must(send.WriteTo(&response))
		e, err := kafka07.FirstEntry(response.Bytes()[6:]) // after the length and the error code
		t.must(err)
		t.must(e.Check(), e.Messages(1<<20, func(p []byte) error { got = append(got, string(p)); return nil }))
		at += kafka07.Offset(len(e))
	}
	if want := strings.Fields("none last gzip last snappy last"); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func (t releasedTest) writeArchive() {
	root := t.TempDir()
	t.writeNode(filepath.Join(root, "stopped"), syscall.SIGTERM)
	t.writeNode(filepath.Join(root, "killed"), syscall.SIGKILL, "log.flush.interval.messages=9223372036854775807")
	t.writeNode(filepath.Join(root, "journal"), syscall.SIGKILL, "log.flush.interval.messages=1")
	t.writeCluster(filepath.Join(root, "cluster"))
	for _, codec := range []string{"none", "gzip", "snappy"} {
		cmd := exec.Command(*releasedBinary, "classic", "append", filepath.Join(root, "classic_0"), "--codec", codec, "--segment-bytes", "40")
		cmd.Stdin = strings.NewReader(codec + "\nlast\n")
		t.must(cmd.Run())
	}
	var b bytes.Buffer
	z := zip.NewWriter(&b)
	t.must(z.AddFS(os.DirFS(root)), z.Close())
	t.must(os.WriteFile(golden.Root(t, "testdata", "released", filepath.Base(*releasedBinary)+".zip"), b.Bytes(), 0o644))
}

func (t releasedTest) writeNode(dir string, stop os.Signal, settings ...string) {
	addr, file, properties := must.ReservePort(t), filepath.Join(t.TempDir(), "server.properties"), "disk.reserve.bytes=0\n"
	for key, value := range releasedProperties(dir, addr) {
		properties += key + "=" + value + "\n"
	}
	properties += strings.Join(settings, "\n")
	t.must(os.WriteFile(file, []byte(properties), 0o644))
	node := rig.Launch(t, exec.Command(*releasedBinary, "serve", file))
	node.AwaitListener(addr)
	t.writeTopics(addr, 1)
	if stop == syscall.SIGTERM {
		node.Stop()
	} else {
		node.Kill()
	}
}

func (t releasedTest) writeTopics(addr string, replicas int16) {
	c := t.client(addr)
	admin := kadm.NewClient(c)
	t.must(admin.CreateTopic(t.ctx, 2, replicas, map[string]*string{"compression.type": new("zstd"), "segment.ms": new("1500")}, "orders"))
	t.must(admin.CreateTopic(t.ctx, 1, replicas, nil, "payments"))
	t.must(admin.CreateTopic(t.ctx, 1, replicas, map[string]*string{
		"cleanup.policy": new("compact"), "segment.ms": new("1"), "min.cleanable.dirty.ratio": new("0"), "delete.retention.ms": new("100000000000000"),
	}, "table"))
	t.produce(c, "orders", 0, "a=1 b=2 c=3 end=1")
	t.produce(c, "orders", 1, "d=4 end=1")
	t.produce(c, "table", 0, "a=1 b=1 a=2 b= c=1 end=1")
	for t.consume(addr, "table", 0, kgo.ReadUncommitted()) != releasedTable { // until it is compacted
	}
	t.must(admin.CommitAllOffsets(t.ctx, "readers", kadm.Offsets{"orders": {0: {Topic: "orders", At: 2, LeaderEpoch: -1}}}))
	writer := t.client(addr, kgo.TransactionalID("writer"))
	for _, outcome := range []string{"committed", "aborted", "open"} {
		t.must(writer.BeginTransaction())
		t.produce(writer, "payments", 0, outcome+"=1")
		if outcome != "open" {
			t.must(writer.EndTransaction(t.ctx, outcome == "committed"))
		}
	}
}
