package released

import (
	"fmt"
	"log/slog"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/node/localcluster"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// releasedClusterProperties are for a directory that has the nodes' data in 1, 2 and 3, and the remote segments in store.
func releasedClusterProperties(dir string) map[string]string {
	p := releasedProperties("", "")
	delete(p, "log.dirs")
	delete(p, "listeners")
	maps.Copy(p, map[string]string{
		"remote.log.storage.system.enable": "true", "remote.log.storage.url": "file://" + filepath.Join(dir, "store"),
		"rlmm.config.remote.log.metadata.topic.num.partitions": "1", "remote.log.manager.task.interval.ms": "20",
		"log.initial.task.delay.ms": "0", "log.retention.check.interval.ms": "20", "log.segment.delete.delay.ms": "0",
		"offsets.topic.replication.factor": "3", "transaction.state.log.replication.factor": "3", "disk.reserve.bytes": "0",
	})
	return p
}

func (t releasedTest) await(done func() bool) {
	t.Helper()
	for ; !done(); time.Sleep(10 * time.Millisecond) {
		t.must(t.ctx.Err())
	}
}

func (t releasedTest) count(dir, pattern string) int {
	names, err := filepath.Glob(filepath.Join(dir, pattern))
	t.must(err)
	return len(names)
}

// checkCrashedCluster lets the nodes that were stopped lose power too. Each loses unflushed records, which only the killed node still has.
func (t releasedTest) checkCrashedCluster(dir string) {
	for _, node := range []string{"1", "2"} {
		for _, name := range []string{".kafka_cleanshutdown", "recovery-point-offset-checkpoint", "replication-offset-checkpoint"} {
			t.must(os.Remove(filepath.Join(dir, node, name)))
		}
		segments, err := filepath.Glob(filepath.Join(dir, node, "orders-0", "*.log"))
		t.must(err)
		t.must(os.Truncate(segments[len(segments)-1], 30))
	}
	t.checkCluster(dir)
}

func (t releasedTest) checkCluster(dir string) {
	// Node 3 of the sample was killed without fsync, and a copy of its files cannot show that they are complete.
	guardtest.Expect(t, guardtest.Kill...)
	guardtest.Expect(t, guardtest.UncleanElection...)
	c, err := localcluster.Start(guardtest.Watch(t.ctx, t), localcluster.Options{
		Nodes: 3, Dir: dir, Log: slog.New(slog.NewTextHandler(t.Output(), nil)), Properties: func(int) map[string]string { return releasedClusterProperties(dir) },
	})
	t.must(err)
	t.Cleanup(func() { t.must(c.Close()) })
	t.checkTopics(c.Addr(1))
	client := t.client(c.Addr(1))
	admin := kadm.NewClient(client)
	t.await(func() bool {
		topics, err := admin.ListTopicsWithInternal(t.ctx)
		inSync := err == nil
		topics.EachPartition(func(p kadm.PartitionDetail) { inSync = inSync && len(p.ISR) == 3 })
		return inSync
	})
	for partition := range int32(3) { // one for each broker
		if got, want := t.consume(c.Addr(1), "archive", partition, kgo.ReadCommitted()), "0:a=1 1:b=2 2:c=3"; got != want {
			t.Errorf("archive-%d has %q, want %q", partition, got, want)
		}
	}
	if root := filepath.Dir(dir); t.count(root, "backup") > 0 {
		t.checkOperations(root, c.Addr(1))
	}

	// The cluster goes on using the store, which has no owner yet in the oldest archives.
	before := t.count(dir, "store/*/*.log")
	t.must(client.ProduceSync(t.ctx, &kgo.Record{Topic: "archive", Timestamp: time.Now().Add(30 * time.Minute)}).FirstErr())
	t.await(func() bool { return t.count(dir, "store/*/*.log") > before })
	t.must(admin.DeleteTopic(t.ctx, "archive"))
	t.await(func() bool { return t.count(dir, "store/*/*") == 0 })
}

// writeCluster kills node 3, and then stops the others.
func (t releasedTest) writeCluster(dir string) {
	t.must(os.MkdirAll(filepath.Join(dir, "store"), 0o755))
	var addrs, voters []string // of the brokers, then of the controllers
	for i := range 6 {
		addrs = append(addrs, must.ReservePort(t))
		if i >= 3 {
			voters = append(voters, fmt.Sprint(i-2, "@", addrs[i]))
		}
	}
	var nodes []*rig.Process
	for i := range 3 {
		file := filepath.Join(t.TempDir(), "server.properties")
		properties := fmt.Sprintf("node.id=%d\nlog.dirs=%s/%[1]d\nlisteners=PLAINTEXT://%[3]s,CONTROLLER://%s\ncontroller.quorum.voters=%s\n"+
			"process.roles=broker,controller\ncontroller.listener.names=CONTROLLER\nconsole.listener=\n", i+1, dir, addrs[i], addrs[i+3], strings.Join(voters, ","))
		for key, value := range releasedClusterProperties(dir) {
			properties += key + "=" + value + "\n"
		}
		t.must(os.WriteFile(file, []byte(properties), 0o644))
		rig.Run(t, *releasedBinary, "kafka-storage", "format", "--config", file, "--cluster-id", "cmVsZWFzZWQtY2x1c3Rlcg")
		nodes = append(nodes, rig.Launch(t, exec.Command(*releasedBinary, "serve", file)))
	}
	c := t.client(addrs[0])
	admin := kadm.NewClient(c)
	t.await(func() bool { brokers, _ := admin.ListBrokers(t.ctx); return len(brokers) == 3 })
	t.writeTopics(addrs[0], 3)
	t.must(admin.CreateTopic(t.ctx, 3, 3, map[string]*string{"remote.storage.enable": new("true"), "local.retention.bytes": new("1"), "segment.ms": new("500")}, "archive"))
	for partition := range int32(3) {
		t.produce(c, "archive", partition, "a=1 b=2 c=3 end=1")
	}
	t.await(func() bool { return t.count(dir, "store/*/*.log") == 9 && t.count(dir, "?/archive-?/*.log") == 9 }) // only the active segments are local
	t.writeOperations(filepath.Dir(dir), addrs[0])
	nodes[2].Kill()
	nodes[0].Signal(syscall.SIGTERM)
	nodes[1].Stop()
	nodes[0].AwaitSuccess()
}
