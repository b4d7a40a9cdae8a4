package ordinary

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/testing/rig"
	"github.com/quire-log/quire/internal/wire/peer"
)

// nodeSettings make background work happen within a run. They leave every timeout and limit that a guard uses at its default.
const nodeSettings = `controller.listener.names=CONTROLLER
admin.listener=0.0.0.0:9644
console.listener=
offsets.topic.num.partitions=3
transaction.state.log.num.partitions=3
group.initial.rebalance.delay.ms=0
log.initial.task.delay.ms=500
log.segment.delete.delay.ms=500
log.cleaner.backoff.ms=500`

// A node has its own host, disk and cgroup.
type node struct {
	id         int32
	binary     string
	properties string
	host       *rig.Host
	disk       rig.Disk
	cgroup     *rig.Cgroup
	log        *os.File
	// afterLaunch, if set, is called for each new process.
	afterLaunch func()

	process *rig.Process // nil while the node is meant to be down
	judged  evidence
}

func (n *node) name() string { return fmt.Sprint("node-", n.id) }

// Request sends one request on a new connection, whatever the node's name resolves to.
func (n *node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	ctx, cancel := context.WithTimeout(ctx, 30*time.Second)
	defer cancel()
	conn, err := new(peer.Dialer).Connect(ctx, n.host.IP+":9092")
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Request(ctx, req)
}

func (r *run) newNode(id int) *node {
	n := &node{id: int32(id), binary: r.order.Nodes, host: r.network.AddHost()}
	n.log = r.CreateLog(n.name())
	r.network.Name(n.name(), n.host)
	r.all = append(r.all, n)
	return n
}

// votersOf returns the nodes that are controllers too.
func votersOf(cluster []*node) []*node { return cluster[:min(len(cluster), 3)] }

// brokers returns the bootstrap servers. Any goroutine may call it.
func (r *run) brokers() (addresses []string) {
	for _, n := range votersOf(r.cluster) {
		addresses = append(addresses, n.name()+":9092")
	}
	return addresses
}

func (r *run) startCluster(cluster []*node) {
	clusterID := strings.TrimSpace(r.Run(r.order.Tools, "kafka-storage", "random-uuid"))
	for _, n := range cluster {
		dir := r.t.TempDir()
		data := filepath.Join(dir, "data")
		n.properties = filepath.Join(dir, "server.properties")
		r.Must(os.WriteFile(n.properties, []byte(r.propertiesOf(n, cluster)+"\nlog.dirs="+data+"\n"), 0o600))
		r.Run(n.binary, "kafka-storage", "format", "--cluster-id="+clusterID, "--config", n.properties)
		n.disk = r.MountDisk(data, r.diskBytes)
		n.cgroup = r.NewCgroup(r.memoryBytes, r.millicores)
	}
	r.start(cluster...)
}

func (r *run) propertiesOf(n *node, cluster []*node) string {
	var voters []string
	for _, voter := range votersOf(cluster) {
		voters = append(voters, fmt.Sprintf("%d@%s:9093", voter.id, voter.name()))
	}
	roles, listeners := "broker", "PLAINTEXT://HOST:9092"
	if slices.Contains(votersOf(cluster), n) {
		roles, listeners = roles+",controller", listeners+",CONTROLLER://HOST:9093"
	}
	replicas := min(r.replicas, len(cluster))
	inSync := max(replicas-1, 1)
	lines := []string{
		nodeSettings,
		fmt.Sprint("node.id=", n.id),
		// With the default of five minutes, the checks of two nodes are seldom close together.
		fmt.Sprint("log.retention.check.interval.ms=", 500+n.id%3*1700),
		"process.roles=" + roles,
		"listeners=" + strings.ReplaceAll(listeners, "HOST", "0.0.0.0"),
		"advertised.listeners=" + strings.ReplaceAll(listeners, "HOST", n.name()),
		"controller.quorum.voters=" + strings.Join(voters, ","),
		fmt.Sprint("default.replication.factor=", replicas),
		fmt.Sprint("offsets.topic.replication.factor=", replicas),
		fmt.Sprint("transaction.state.log.replication.factor=", replicas),
		fmt.Sprint("min.insync.replicas=", inSync),
		fmt.Sprint("transaction.state.log.min.isr=", inSync),
	}
	flushMessages := "9223372036854775807"
	if r.fsync {
		flushMessages = "1"
	}
	lines = append(lines, "log.flush.interval.messages="+flushMessages) // an earlier release as the control has another default
	if slices.Contains(r.cluster, n) {
		lines = append(lines, r.settings...)
	}
	return strings.Join(lines, "\n")
}

func (r *run) launch(n *node) {
	r.logf("%s starts %s", n.name(), filepath.Base(n.binary))
	process := n.host.Command(r.Context(), n.cgroup.Wrap(n.binary, "serve", n.properties)...)
	process.Stdout, process.Stderr = n.log, n.log
	n.process, n.judged.counts = rig.Launch(r.t, process), map[guard.Guard]int{}
	if n.afterLaunch != nil {
		n.afterLaunch()
	}
}

// start returns when the nodes answer.
func (r *run) start(nodes ...*node) {
	for _, n := range nodes {
		r.launch(n)
	}
	for _, n := range nodes {
		r.await("a node starts", func(ctx context.Context) error { return n.checkBrokers(ctx, 1) })
	}
}

// gracePeriod is the default time after which Kubernetes kills a process that it has asked to stop.
const gracePeriod = 30 * time.Second

// stop ends the nodes at the same time, with SIGTERM or SIGKILL.
func (r *run) stop(signal syscall.Signal, nodes ...*node) {
	r.judgeGuards() // their counters end with them
	r.hold(0)
	processes, began := map[*node]*rig.Process{}, time.Now()
	for _, n := range nodes {
		r.logf("%s is %v", n.name(), signal)
		n.process.Signal(signal)
		processes[n], n.process = n.process, nil
	}
	for n, process := range processes {
		r.await("a node stops", func(context.Context) error { return unless(process.Exited(), "%s still runs", n.name()) })
		if signal == syscall.SIGTERM && !process.Wait().Success() {
			r.note(finding{Kind: nodeExited, Subject: process.Wait().String(), Amount: 1, Detail: n.name() + ", during its stop"})
		}
	}
	if took := time.Since(began); took >= gracePeriod && nodes[0].binary == r.order.Nodes {
		r.note(finding{Kind: unfinished, Subject: "a node stops", Amount: 1, Detail: fmt.Sprint("it took ", took)})
	}
	r.judgeGuards() // before another binary continues their logs
}

type partitionMetadata = kmsg.MetadataResponseTopicPartition

// checkPartitions returns the first error of a check, for the partitions as this node knows them.
func (n *node) checkPartitions(ctx context.Context, check func(topic string, p partitionMetadata) error) error {
	resp, err := new(kmsg.MetadataRequest).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	for _, topic := range resp.Topics {
		for _, p := range topic.Partitions {
			if err := check(*topic.Topic, p); err != nil {
				return fmt.Errorf("%s-%d on %s: %w", *topic.Topic, p.Partition, n.name(), err)
			}
		}
	}
	return nil
}

func (n *node) checkBrokers(ctx context.Context, atLeast int) error {
	resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, n)
	if err != nil {
		return err
	}
	return unless(len(resp.Brokers) >= atLeast, "%s knows %d brokers", n.name(), len(resp.Brokers))
}

const allInSync = "all replicas are in sync"

// awaitInSync returns when each node knows all others, and a leader and a full ISR for each partition.
func (r *run) awaitInSync() {
	for _, n := range r.cluster {
		r.await(allInSync, func(ctx context.Context) error { return n.checkBrokers(ctx, r.nodes) })
		r.await(allInSync, func(ctx context.Context) error {
			return n.checkPartitions(ctx, func(_ string, p partitionMetadata) error {
				inSync := p.Leader >= 0 && len(p.ISR) == len(p.Replicas)
				return unless(inSync, "it has the leader %d and the ISR %v of %v", p.Leader, p.ISR, p.Replicas)
			})
		})
	}
}

// awaitAllFit returns when no voter knows of a verdict.
func (r *run) awaitAllFit() {
	for _, n := range votersOf(r.cluster) {
		r.await("all brokers are fit", func(ctx context.Context) error {
			series, err := n.scrape(ctx)
			return errors.Join(err, unless(series["quire_unfit_brokers"] == 0, "%s knows an unfit broker", n.name()))
		})
	}
}

// activeController returns the node that leads the metadata quorum.
func (r *run) activeController() (active *node) {
	r.await("a controller is active", func(ctx context.Context) error {
		for _, active = range votersOf(r.cluster) {
			if series, err := active.scrape(ctx); err != nil || series["quire_active_controller"] == 1 {
				return err
			}
		}
		return errors.New("no voter says so")
	})
	return active
}
