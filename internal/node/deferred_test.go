package node

import (
	"fmt"
	"math/rand/v2"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/kafkatest"
	"github.com/quire-log/quire/internal/testing/must"
)

// Clients cannot tell a node that defers its logs from one that opens them at the start. keeps logdir M6, replica I13
func TestDeferringLogsChangesNoAnswer(t *testing.T) {
	golden.SkipIfShort(t)
	guardtest.Expect(t, guardtest.FailingDisk...)
	deferred := 0
	for seed := range golden.Scale(uint64(4), 40) {
		want, _ := restartHistory(t, seed, false)
		got, count := restartHistory(t, seed, true)
		for i := range want {
			if got[i] != want[i] {
				t.Fatalf("seed %d: with deferred logs, the last step of\n%s\nwas\n%s", seed, strings.Join(want[:i+1], "\n"), got[i])
			}
		}
		deferred += count
	}
	if deferred == 0 {
		t.Error("no log was deferred")
	}
}

// restartHistory runs random requests, restarts and damage. It returns the answers, and how many steps found their log deferred.
func restartHistory(t *testing.T, seed uint64, deferLogs bool) (answers []string, deferred int) {
	fs, random, topics := vfs.NewMem(), rand.New(rand.NewPCG(seed, 0)), []string{"a", "b", "c", "d"}
	var n *Node
	var c *dataClient
	start := func() {
		var err error
		n, err = Start(guardtest.Context(t), Options{
			FS: fs, Properties: local("log.dirs", "x,y"), Hooks: TestHooks{KeepLogsDeferred: deferLogs},
		})
		must.Succeed(t, err)
		c = dialNode(t, n)
	}
	read := func(topic string) string {
		p := c.ask(kafkatest.Fetch(12, kafkatest.FetchTopic(topic, [16]byte{}, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
		b, err := n.broker.replicas.Partition(topic, 0).Bounds()
		return fmt.Sprint(p.ErrorCode, len(p.RecordBatches), b, err != nil)
	}
	start()
	for _, topic := range topics {
		c.topic(topic, 1)
	}
	producers, sequences := map[string]int64{}, map[string]int32{}
	for range 60 {
		topic, answer := topics[random.IntN(len(topics))], ""
		if n.logs.Deferred(storage.TopicPartition{Topic: topic}) {
			deferred++
		}
		switch op := random.IntN(14); op {
		case 0, 1, 2, 3:
			sequence := max(sequences[topic]-int32(op/3), 0) // sometimes a retry
			batch := pack(t, func(b *record.Builder) { b.ProducerID, b.ProducerEpoch, b.BaseSequence = producers[topic], 0, sequence }, "value")
			p := c.ask(kafkatest.Produce(9, topic, [16]byte{}, -1, batch)).(*kmsg.ProduceResponse).Topics[0].Partitions[0]
			if answer = fmt.Sprint("produce ", p.ErrorCode, p.BaseOffset); p.ErrorCode == 0 {
				sequences[topic] = sequence + 1
			} else if p.ErrorCode == kerr.OutOfOrderSequenceNumber.Code {
				sequences[topic]--
			}
		case 4:
			answer = "fetch " + read(topic)
		case 5:
			_, err := n.broker.replicas.Partition(topic, 0).DeleteRecords(t.Context(), -1)
			answer = fmt.Sprint("delete records ", err != nil)
			// Whether a producer without records is remembered depends on how often the log was opened since.
			producers[topic], sequences[topic] = producers[topic]+1, 0
		case 6:
			code, _ := alter(n, kmsg.ConfigResourceTypeTopic, topic, false, fmt.Sprint("max.message.bytes=", 50+random.IntN(3)*1000))
			answer = fmt.Sprint("configure ", code)
		case 7:
			r := call[*kmsg.DeleteTopicsResponse](n, &kmsg.DeleteTopicsRequest{Version: 5, TimeoutMillis: 10_000, TopicNames: []string{topic}})
			c.topic(topic, 1)
			answer, sequences[topic] = fmt.Sprint("recreate ", r.Topics[0].ErrorCode), 0
		case 8:
			n.logs.Maintain(t.Context()) // so that the kill loses no log start offset
			n.Abort()
			start()
			answer = "kill"
		default:
			must.Succeed(t, n.Close(t.Context()))
			answer = "stop and " + damageLog(t, fs, topic, random.IntN(12))
			start()
		}
		answers = append(answers, topic+": "+answer)
	}
	for _, topic := range topics {
		answers = append(answers, topic+": "+read(topic))
	}
	n.Abort()
	return answers, deferred
}

// damageLog changes the files of a topic's only partition in one of several ways, or not at all.
func damageLog(t *testing.T, fs *vfs.Mem, topic string, how int) string {
	dir := "x/" + topic + "-0/"
	if _, err := fs.Stat(dir); err != nil {
		dir = "y/" + topic + "-0/"
	}
	entries, err := fs.ReadDir(dir)
	must.Succeed(t, err)
	var active string
	for _, e := range entries {
		if base, ok := strings.CutSuffix(e.Name(), logfile.LogSuffix); ok {
			active = dir + base
		}
	}
	f, err := fs.OpenFile(active+logfile.LogSuffix, os.O_RDWR, 0)
	must.Succeed(t, err)
	defer f.Close()
	size, err := f.Size()
	must.Succeed(t, err)
	switch how {
	case 0:
		must.Succeed(t, f.Truncate(min(size, 100)))
		return "cut the log"
	case 1:
		must.Succeed(t, f.Truncate(size+30))
		return "append zeros"
	case 2:
		must.Succeed(t, vfs.WriteFile(fs, active+logfile.IndexSuffix, []byte("garbage")))
		return "spoil the index"
	case 3:
		must.Succeed(t, vfs.WriteFile(fs, dir+logfile.PartitionMetadata, []byte("version: 0\ntopic_id: ZFkOhdZhQCqCaLughEDlbw")))
		return "change the topic id"
	case 4:
		must.Succeed(t, fs.RemoveAll(dir))
		return "remove the directory"
	}
	return "start"
}

// A start with many logs reads none of them, and still reports a damaged one that no client asks for.
func TestDeferredLogsAreCheckedInTheBackground(t *testing.T) {
	guardtest.Expect(t, guard.LogOffline)
	fs := vfs.NewMem()
	o := Options{FS: fs, Properties: local("log.dirs", "x")}
	n := mustStart(t, o)
	dialNode(t, n).topic("t", deferLogsAbove+1)
	must.Succeed(t, n.Close(t.Context()))

	var reads atomic.Int32
	fs.FailEvery(syscall.EINVAL, func(_, name string) bool {
		if strings.HasPrefix(name, "x/t-") {
			reads.Add(1)
		}
		return strings.HasPrefix(name, "x/t-7/")
	})
	n = mustStart(t, o) // which leaves out the background
	if must.Succeed(t, n.Close(t.Context())); reads.Load() > 0 {
		t.Errorf("a start and a stop touched the logs %d times", reads.Load())
	}

	n, err := Start(guardtest.Context(t), o)
	must.Succeed(t, err)
	defer n.Abort()
	must.Eventually(t, "all logs were tried", func() bool { return len(n.logs.Logs()) == deferLogsAbove && len(n.logs.Dirs()[0].Failed) == 1 })
	must.Eventually(t, "the damage is reported", func() bool {
		return slices.ContainsFunc(n.broker.events.Last(100, nil), func(e storage.TimedEvent) bool {
			return e.Kind == "log-failed" && e.Partition.Partition == 7
		})
	})
}

// A deferred log is not recreated while its directory is away, and comes back with it.
func TestDeferredLogsOfAFailedDirectoryComeBack(t *testing.T) {
	guardtest.Expect(t, guardtest.FailingDisk...)
	fs := vfs.NewMem()
	o := Options{FS: fs, Properties: local("log.dirs", "x,y", "disk.check.interval.ms", "5")}
	n := mustStart(t, o)
	c := dialNode(t, n)
	id, batch := c.topic("t", 6), pack(t, nil, "v")
	c.ask(kafkatest.Produce(9, "t", id, -1, batch, batch, batch, batch, batch, batch))
	var onY []int32
	for _, l := range n.logs.Dirs()[1].Logs {
		onY = append(onY, l.Partition().Partition)
	}
	must.Eventually(t, "the controller knows each log's directory, without which it is not deferred", func() bool {
		return !slices.ContainsFunc(n.Image().Topic("t").Partitions, func(p *metadata.Partition) bool {
			return p.Directory(n.id).IsReserved()
		})
	})
	must.Succeed(t, n.Close(t.Context()))

	n = startWith(t, o)
	var broken atomic.Bool
	broken.Store(true)
	fs.FailEvery(syscall.EIO, func(_, name string) bool { return broken.Load() && strings.HasPrefix(name, "y/") })
	for _, partition := range onY[:2] { // the first takes the directory offline, and the third stays deferred
		if err := n.broker.replicas.Partition("t", partition).CheckLeader(-1); err == nil || n.logs.Dirs()[1].Err == nil {
			t.Fatalf("partition %d: %v; its directory: %v", partition, err, n.logs.Dirs()[1].Err)
		}
	}
	broken.Store(false)
	for partition := range int32(6) {
		must.Eventually(t, "the partition has its record", func() bool {
			b, err := n.broker.replicas.Partition("t", partition).Bounds()
			return err == nil && b.HighWatermark == 1
		})
	}
}

// restartWithDeferredLog returns a node on which the log of topic t, with one record, is deferred.
func restartWithDeferredLog(t *testing.T, fs vfs.FS, properties ...string) *Node {
	o := Options{FS: fs, Properties: local(properties...)}
	n := mustStart(t, o)
	c := dialNode(t, n)
	c.ask(kafkatest.Produce(9, "t", c.topic("t", 1), -1, pack(t, nil, "v")))
	must.Succeed(t, n.Close(t.Context()))
	if n = startWith(t, o); !n.logs.Deferred(storage.TopicPartition{Topic: "t"}) {
		t.Fatal("the log is not deferred")
	}
	return n
}

func TestLogThatRetentionOpenedFollowsItsConfig(t *testing.T) {
	n := restartWithDeferredLog(t, vfs.NewMem(), "log.retention.ms", "1000000000000000")
	n.logs.Maintain(t.Context())
	if code, _ := alter(n, kmsg.ConfigResourceTypeTopic, "t", false, "retention.ms=-1"); code != 0 {
		t.Fatalf("error code %d", code)
	}
	if ms := n.logs.Log(storage.TopicPartition{Topic: "t"}).Config().RetentionMs; ms != -1 {
		t.Errorf("retention goes on with retention.ms=%d", ms)
	}
}

func TestExplainOpensADeferredLog(t *testing.T) {
	for _, what := range []string{"retention", "compaction"} {
		n := restartWithDeferredLog(t, vfs.NewMem(), "admin.listener", "127.0.0.1:0")
		var all []struct{ Report map[string]any }
		if code := askExplain(t, n, "/explain/"+what+"?topic=t", &all); len(all) != 1 || all[0].Report == nil {
			t.Errorf("%s: status %d, %v", what, code, all)
		}
	}
}

// After a clean start, even a read at the end of a log opens files. A consumer gives up on UNKNOWN_SERVER_ERROR.
func TestFetchThatCannotOpenAFileIsRetriable(t *testing.T) {
	for _, cause := range []error{syscall.EMFILE, syscall.ENOENT, syscall.EIO} {
		fs := vfs.NewMem()
		n := restartWithDeferredLog(t, fs)
		must.Succeed(t, n.broker.replicas.Partition("t", 0).CheckLeader(-1))
		var broken atomic.Bool
		guardtest.Expect(t, guardtest.FailingDisk...)
		fs.FailEvery(cause, func(_, name string) bool { return broken.Load() && strings.Contains(name, "t-0/") })
		c := dialNode(t, n)
		for _, q := range []struct{ version, want int16 }{{5, kerr.NotLeaderForPartition.Code}, {6, kerr.KafkaStorageError.Code}, {12, 0}} {
			broken.Store(q.want != 0)
			p := c.ask(kafkatest.Fetch(q.version, kafkatest.FetchTopic("t", [16]byte{}, 0))).(*kmsg.FetchResponse).Topics[0].Partitions[0]
			if p.ErrorCode != q.want {
				t.Errorf("%v, version %d: error code %d, want %d", cause, q.version, p.ErrorCode, q.want)
			}
		}
	}
}

// Neither an emptied log nor one that cannot be opened passes for a healthy partition.
func TestDamageWhileStoppedIsReported(t *testing.T) {
	guardtest.Expect(t, guardtest.DamagedFiles...)
	fs := vfs.NewMem()
	o := Options{FS: fs, Properties: local("log.dirs", "x")}
	n := mustStart(t, o)
	c, batch := dialNode(t, n), pack(t, nil, "a", "b")
	c.ask(kafkatest.Produce(9, "t", c.topic("t", 3), -1, batch, batch, batch))
	must.Succeed(t, n.Close(t.Context()))
	must.Succeed(t, vfs.WriteFile(fs, "x/t-1/"+logfile.Name(0, logfile.LogSuffix), nil))
	must.Succeed(t, vfs.WriteFile(fs, "x/t-2/"+logfile.PartitionMetadata, []byte("garbage")))

	n = startWith(t, o)
	must.Eventually(t, "the offline partition has a finding", func() bool {
		return slices.ContainsFunc(n.services.admin.Findings(t.Context()), func(f admin.Finding) bool {
			return f.Problem && strings.HasPrefix(f.Text, "t-2 is offline")
		})
	})
	lost := slices.DeleteFunc(n.broker.events.Last(100, nil), func(e storage.TimedEvent) bool { return e.Kind != storage.EventLogShorter })
	if len(lost) != 1 || lost[0].Partition.Partition != 1 || !strings.Contains(lost[0].Cause, "offsets 0 to 1,") {
		t.Errorf("events of lost records: %+v", lost)
	}
}
