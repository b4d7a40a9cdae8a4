package main

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/testing/golden"
	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

// An operatedCluster is up to five processes, and the commands that an operator has.
type operatedCluster struct {
	*testing.T
	program, dir         string
	brokers, controllers []string // node 1 is first
	nodes                map[int32]*rig.Process
}

func (c *operatedCluster) start(id int32) {
	log := must.Get(os.OpenFile(filepath.Join(c.dir, fmt.Sprint(id, ".log")), os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600))
	defer log.Close()
	settings := []string{
		fmt.Sprint("node.id=", id), "log.dirs=" + filepath.Join(c.dir, fmt.Sprint(id)), "admin.listener=", "console.listener=", "disk.reserve.bytes=0",
		fmt.Sprintf("listeners=PLAINTEXT://%s,CONTROLLER://%s", c.brokers[id-1], c.controllers[id-1]),
		"offsets.topic.num.partitions=3", "transaction.state.log.num.partitions=3", "replica.fetch.max.bytes=65536",
	}
	if len(c.nodes) > 0 { // the first start founds the cluster
		settings = append(settings, "controller.quorum.bootstrap.servers="+strings.Join(c.controllers, ","))
	}
	cmd := rig.Serve(c.program, settings...)
	cmd.Stdout, cmd.Stderr = log, log
	c.nodes[id] = rig.Launch(c, cmd)
}

func (c *operatedCluster) kill(id int32) {
	guardtest.Expect(c, guardtest.Kill...)
	c.nodes[id].Kill()
}

func (c *operatedCluster) command(line string) *exec.Cmd {
	ctx, cancel := context.WithTimeout(c.Context(), 3*time.Minute)
	c.Cleanup(cancel)
	return exec.CommandContext(ctx, c.program, append(strings.Fields(line), "--bootstrap-server", strings.Join(c.brokers, ","))...)
}

func (c *operatedCluster) run(line, want string) {
	c.Helper()
	if out, err := c.command(line).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
		c.Fatalf("quire %s: %v, want %q:\n%s", line, err, want, out)
	}
}

// await returns the first status that is as wanted.
func (c *operatedCluster) await(what string, ok func(*admin.ClusterReport) bool) (r *admin.ClusterReport) {
	c.Helper()
	must.Eventually(c, what, func() bool {
		out, err := c.command("cluster status --json").Output()
		r = &admin.ClusterReport{}
		return err == nil && json.Unmarshal(out, r) == nil && ok(r)
	})
	return r
}

func upAndInSync(brokers int) func(*admin.ClusterReport) bool {
	return func(r *admin.ClusterReport) bool {
		for _, b := range r.Brokers {
			if !b.Up || b.OutOfSync > 0 {
				return false
			}
		}
		return len(r.Brokers) == brokers
	}
}

// disturb starts an operation slowly, and kills its command, the controller and the target of a running move. The same command then finishes it.
func (c *operatedCluster) disturb(line, want string) {
	c.Helper()
	first := rig.Launch(c, c.command(line+" --yes --throttle 20KiB"))
	copying := func(r *admin.ClusterReport) (target int32) {
		for _, m := range r.Running {
			if i := slices.IndexFunc(m.To, func(id int32) bool { return !slices.Contains(m.From, id) }); i >= 0 && m.Bytes > 200_000 {
				return m.To[i]
			}
		}
		return 0
	}
	r := c.await("a move runs", func(r *admin.ClusterReport) bool { return copying(r) > 0 })
	first.Kill()
	for _, id := range []int32{r.Quorum.Leader, copying(r)} {
		c.kill(id)
		c.await("the node is missed", func(r *admin.ClusterReport) bool { return !upAndInSync(5)(r) })
		c.start(id)
		c.await("the node is back", upAndInSync(5))
	}
	c.run(line+" --throttle 100MiB", want)
}

const (
	ledger           = "ledger"
	ledgerPartitions = 10
)

// transact writes each number to all partitions in one transaction, until stop is set. It returns the outcomes that it was told.
func (c *operatedCluster) transact(stop *atomic.Bool, commits *atomic.Int64) (committed map[string]bool) {
	committed = map[string]bool{}
	var producer *kgo.Client
	for n, last := 0, false; !last; n++ {
		if producer == nil { // a new one ends the transaction of the one before
			producer = must.Get(kgo.NewClient(kgo.SeedBrokers(c.brokers...), kgo.TransactionalID("clerk"),
				kgo.RecordPartitioner(kgo.ManualPartitioner()),
				kgo.ProducerBatchCompression(kgo.NoCompression()), kgo.MetadataMinAge(50*time.Millisecond), kgo.RetryBackoffFn(func(int) time.Duration { return 50 * time.Millisecond })))
		}
		ctx, cancel := context.WithTimeout(c.Context(), 20*time.Second)
		var records []*kgo.Record
		for p := range int32(ledgerPartitions) {
			records = append(records, &kgo.Record{Topic: ledger, Partition: p, Key: fmt.Append(nil, n), Value: make([]byte, 8000*max(0, min(1, 100-n)))})
		}
		commit, stopping := n%5 > 0, stop.Load()
		err := producer.BeginTransaction()
		if err == nil {
			err = producer.ProduceSync(ctx, records...).FirstErr()
		}
		if err == nil {
			err = producer.EndTransaction(ctx, kgo.TransactionEndTry(commit))
		}
		if cancel(); err != nil {
			producer.Close()
			producer, last = nil, c.Context().Err() != nil
			continue
		}
		committed[fmt.Sprint(n)], last = commit, stopping && commit
		commits.Add(1)
		if n > 100 {
			time.Sleep(20 * time.Millisecond)
		}
	}
	if producer != nil {
		producer.Close()
	}
	return committed
}

// checkLedger compares what a consumer reads with the outcomes. A transaction without one is there whole or not at all.
func (c *operatedCluster) checkLedger(committed map[string]bool) {
	out, err := c.command("consume " + ledger + " --json").Output()
	must.Succeed(c, err)
	partitions := map[string][]int32{}
	for line := range strings.Lines(string(out)) {
		var r struct {
			Partition int32
			Key       string
		}
		must.Succeed(c, json.Unmarshal([]byte(line), &r))
		partitions[r.Key] = append(partitions[r.Key], r.Partition)
	}
	for key, in := range partitions {
		slices.Sort(in)
		if commit, known := committed[key]; known && !commit || len(in) != ledgerPartitions || len(slices.Compact(in)) != ledgerPartitions {
			c.Errorf("transaction %s (committed: %v, known: %v) is in the partitions %v", key, commit, known, in)
		}
	}
	for key, commit := range committed {
		if commit && partitions[key] == nil {
			c.Errorf("the committed transaction %s is lost", key)
		}
	}
	c.Logf("%d transactions ended, and %d are read", len(committed), len(partitions))
}

func TestFromOneNodeToFiveAndBackToThree(t *testing.T) {
	golden.LeaveToCI(t)
	guardtest.Expect(t, guardtest.Reassignment...)
	c := &operatedCluster{T: t, dir: t.TempDir(), nodes: map[int32]*rig.Process{}}
	defer guardtest.WatchFiles(t, filepath.Join(c.dir, "*.log"))()
	c.program = builtProgram(t)
	var addresses []string
	for len(addresses) < 10 {
		if address := must.ReservePort(t); !slices.Contains(addresses, address) {
			addresses = append(addresses, address)
		}
	}
	c.brokers, c.controllers = addresses[:5], addresses[5:]
	var load sync.WaitGroup
	t.Cleanup(func() {
		load.Wait()
		for id := range c.nodes {
			if t.Failed() {
				t.Logf("node %d:\n%s", id, must.Get(os.ReadFile(filepath.Join(c.dir, fmt.Sprint(id, ".log")))))
			}
		}
	})
	c.start(1)
	c.await("the first node serves", upAndInSync(1))
	c.run(fmt.Sprint("topic create ", ledger, " --partitions ", ledgerPartitions), "Created")
	var stop atomic.Bool
	var commits atomic.Int64
	var committed map[string]bool
	load.Go(func() { committed = c.transact(&stop, &commits) })
	progress := func(count int64) {
		t.Helper()
		for range count {
			before := commits.Load()
			must.Eventually(t, "a transaction ends", func() bool { return commits.Load() > before })
		}
	}
	progress(100)

	c.start(2)
	c.start(3)
	c.run("cluster add-voter 2 3 --yes", "The voters are 1, 2, 3.")
	c.await("three brokers serve", upAndInSync(3))
	c.run("topic set-replication --all 3 --yes", "The replication factor of all topics is 3.")
	c.run("topic config "+ledger+" min.insync.replicas=2", "")
	c.run("topic config __transaction_state min.insync.replicas=2", "")
	progress(5)

	c.start(4)
	c.start(5)
	c.run("cluster add-voter 4 5 --yes", "The voters are 1, 2, 3, 4, 5.")
	c.await("five brokers serve", upAndInSync(5))
	c.disturb("cluster rebalance", "The cluster is rebalanced.")
	for _, b := range c.await("the status", upAndInSync(5)).Brokers {
		if b.Now.Replicas < 7 || b.Now.Leaders < 2 {
			t.Errorf("after the rebalance, broker %d has %+v", b.ID, b.Now)
		}
	}
	progress(5)

	c.disturb("cluster decommission 1 2", "Decommissioned brokers 1, 2.")
	c.nodes[1].AwaitSuccess()
	c.nodes[2].AwaitSuccess()
	if r := c.await("three brokers are left", upAndInSync(3)); len(r.Quorum.Voters) != 3 || r.Survives.Failures() != 1 {
		t.Errorf("at the end: %+v", r)
	}
	progress(5)
	stop.Store(true)
	load.Wait()
	must.Eventually(t, "the last markers are written", func() bool {
		out, err := c.command("consume " + ledger + " --json").Output()
		return err == nil && strings.Count(string(out), fmt.Sprintf(`"key":"%s"`, newest(committed))) == ledgerPartitions
	})
	c.checkLedger(committed)
}

func newest(committed map[string]bool) (key string) {
	for k := range committed {
		if len(k) > len(key) || len(k) == len(key) && k > key {
			key = k
		}
	}
	return key
}
