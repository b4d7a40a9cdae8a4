package bench

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	mirrorPartitions = 6
	mirrorBacklog    = 768 << 20 // before compression
)

// A mirrorPair is two single nodes, and a process that copies between them. The target fsyncs, as by default.
type mirrorPair struct {
	source, target *cluster
	copier         *cluster // has the process as its node, for the measurements
}

func startMirrorPair(b *testing.B, command func(*mirrorPair) *exec.Cmd) *mirrorPair {
	p := &mirrorPair{source: newCluster(b, "quire", 1), target: newClusterAt(b, "quire", 1, basePort+100)}
	p.target.set("log.flush.interval.messages=1\n")
	p.source.set("transaction.state.log.replication.factor=1\ntransaction.state.log.min.isr=1\n")
	p.source.start(0)
	p.target.start(0)
	p.source.create("t", mirrorPartitions, 0, "max.message.bytes=2000000")
	process := rig.Launch(b, command(p))
	p.copier = &cluster{b: b, nodes: []node{{pid: process.Pid}}, processes: [5]*rig.Process{process}}
	p.awaitCopy("t")
	return p
}

func (p *mirrorPair) quireMirror() *exec.Cmd {
	quire, err := program()
	p.source.must(err)
	return exec.Command(quire, "mirror", "run", "--from", p.source.nodes[0].addr, "--bootstrap-server", p.target.nodes[0].addr)
}

// mirrorMaker has the heap of Kafka's script, and larger batches than by default. It compresses as its source does.
func (p *mirrorPair) mirrorMaker(codec record.Codec) *exec.Cmd {
	text := fmt.Sprintf(`clusters=a,b
a.bootstrap.servers=%s
b.bootstrap.servers=%s
a->b.enabled=true
replication.policy.class=org.apache.kafka.connect.mirror.IdentityReplicationPolicy
replication.factor=1
tasks.max=2
b.producer.batch.size=262144
b.producer.compression.type=%s
`, p.source.nodes[0].addr, p.target.nodes[0].addr, codec)
	const ownTopics = "checkpoints.topic heartbeats.topic offset-syncs.topic offset.storage status.storage config.storage"
	for topic := range strings.FieldsSeq(ownTopics) {
		text += topic + ".replication.factor=1\n"
	}
	file := filepath.Join(p.target.dir, "mm2.properties")
	p.target.must(os.WriteFile(file, []byte(text), 0o600))
	return exec.Command("java", "-Xms256M", "-Xmx2G", "-XX:+UseG1GC", "-cp", javaClassPath(),
		"org.apache.kafka.connect.mirror.MirrorMaker", file, "--clusters", "b")
}

func (p *mirrorPair) awaitCopy(topic string) {
	source, target := kadm.NewClient(p.source.producer()), kadm.NewClient(p.target.producer())
	defer source.Close()
	defer target.Close()
	want, err := source.ListEndOffsets(p.source.b.Context(), topic)
	p.source.must(errors.Join(err, want.Error()))
	p.target.await(func(ctx context.Context) bool {
		got, err := target.ListEndOffsets(ctx, topic)
		return err == nil && maps.EqualFunc(got[topic], want[topic], func(a, b kadm.ListedOffset) bool { return a.Offset >= b.Offset })
	})
}

func (p *mirrorPair) writeBacklog(codec record.Codec) {
	batch, err := compressedBatch(codec)
	p.source.must(err)
	conn := p.source.connect(0)
	for partition := range int32(mirrorPartitions) {
		p.source.must(pipeline(conn, "t", partition, batch, mirrorBacklog>>20/mirrorPartitions))
	}
	p.source.must(conn.Close())
}

// backlogRound fills the source while the copier is suspended, and times how long it takes to catch up.
func (p *mirrorPair) backlogRound(codec record.Codec) []figure {
	p.copier.processes[0].Signal(syscall.SIGSTOP)
	p.writeBacklog(codec)
	syscall.Sync()
	p.copier.processes[0].Signal(syscall.SIGCONT)
	return p.copier.measure(func() { p.awaitCopy("t") }).perByte(mirrorBacklog)
}

// lagRound writes 5,000 records a second, and measures the time until a consumer of the target has each.
// With transactions, one is committed every 100 ms.
func (p *mirrorPair) lagRound(transactions bool) []figure {
	const bursts, perBurst, burstsPerCommit = 500, 50, 10
	ctx := p.source.b.Context()
	var options []kgo.Opt
	if transactions {
		options = append(options, kgo.TransactionalID("lag"))
	}
	producer := p.source.producer(options...)
	defer producer.Close()
	consumer := p.target.producer(kgo.ConsumeTopics("t"), kgo.FetchIsolationLevel(kgo.ReadCommitted()),
		kgo.ConsumeResetOffset(kgo.NewOffset().AfterMilli(time.Now().UnixMilli())))
	defer consumer.Close()
	var o outcome
	var reader sync.WaitGroup
	reader.Go(func() {
		for len(o.latencies) < bursts*perBurst && ctx.Err() == nil {
			consumer.PollFetches(ctx).EachRecord(func(r *kgo.Record) { o.latencies = append(o.latencies, time.Since(r.Timestamp)) })
		}
	})
	acks, ticks := kgo.AbortingFirstErrPromise(producer), time.Tick(10*time.Millisecond)
	for range bursts / burstsPerCommit {
		if transactions {
			p.source.must(producer.BeginTransaction())
		}
		for range burstsPerCommit {
			<-ticks
			for n := range perBurst {
				producer.Produce(ctx, numbered("t", n, true), acks.Promise())
			}
		}
		if transactions {
			p.source.must(errors.Join(producer.Flush(ctx), producer.EndTransaction(ctx, kgo.TryCommit)))
		}
	}
	p.source.must(acks.Err())
	reader.Wait()
	slices.Sort(o.latencies)
	return []figure{o.p50(), o.p99()}
}

// BenchmarkMirror measures quire mirror and MirrorMaker 2. The CPU time and the memory are those of the copying process.
func BenchmarkMirror(b *testing.B) {
	for _, codec := range []record.Codec{record.None, record.LZ4} {
		b.Run(fmt.Sprint(codec, "/quire"), func(b *testing.B) { measureMirror(b, codec, (*mirrorPair).quireMirror) })
		b.Run(fmt.Sprint(codec, "/mirrormaker"), func(b *testing.B) {
			new(javaClients).skipWithoutJars(b)
			measureMirror(b, codec, func(p *mirrorPair) *exec.Cmd { return p.mirrorMaker(codec) })
		})
	}
	b.Run("idle/quire", func(b *testing.B) {
		const watched = 10 * time.Second
		p := startMirrorPair(b, (*mirrorPair).quireMirror)
		p.source.addIdle(0, 10_000)
		p.awaitCopy("idle9000")
		reportRounds(b, func() []figure {
			brokers := p.source.cpu() + p.target.cpu()
			o := p.copier.measure(func() { time.Sleep(watched) })
			brokers = p.source.cpu() + p.target.cpu() - brokers
			return []figure{{"cores", o.cpu / o.seconds}, {"brokers' cores", brokers / o.seconds}, {"resident MiB", p.copier.residentMiB()}}
		})
	})
}

func measureMirror(b *testing.B, codec record.Codec, command func(*mirrorPair) *exec.Cmd) {
	p := startMirrorPair(b, command)
	p.backlogRound(codec) // warms up
	b.Run("backlog", func(b *testing.B) {
		reportRounds(b, func() []figure { return append(p.backlogRound(codec), figure{"peak MiB", p.copier.peakMiB()}) })
	})
	if codec == record.None {
		b.Run("lag", func(b *testing.B) { reportRounds(b, func() []figure { return p.lagRound(false) }) })
		b.Run("transactions", func(b *testing.B) { reportRounds(b, func() []figure { return p.lagRound(true) }) })
	}
}
