package bench

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/rig"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Three combined nodes as processes, with default settings, three replicas and min.insync.replicas=2.
// If KAFKA_BIN names the bin directory of Apache Kafka, each case runs on Kafka too.

type cluster struct {
	// defaults are the topic configs that give what the broker does by default. The nodes themselves have Kafka's settings.
	defaults []string
	isKafka  bool

	b         *testing.B
	owner     *testing.B // its end kills the nodes, also if b was one of its cases when they started
	bin, dir  string
	port      int    // of controller 0. Broker 0 listens 10 above it
	nodes     []node // node i has the id i
	processes [5]*rig.Process

	beforeLaunch func(id int, process *exec.Cmd) // may be nil
}

func eachCluster(b *testing.B, run func(*cluster)) { eachClusterOf(b, 3, run) }

// eachClusterOf runs a case on one to three nodes.
func eachClusterOf(b *testing.B, size int, run func(*cluster)) {
	for _, name := range []string{"quire", "kafka"} {
		b.Run(name, func(b *testing.B) {
			c := newCluster(b, name, size)
			run(c)
		})
	}
}

// newCluster formats the nodes of "quire" or "kafka", which can run at the same time, or of "previous", the binary QUIRE_PREVIOUS.
func newCluster(b *testing.B, name string, size int) *cluster {
	return newClusterAt(b, name, size, basePort)
}

func newClusterAt(b *testing.B, name string, size, port int) *cluster {
	c := &cluster{b: b, owner: b, bin: os.Getenv("KAFKA_BIN"), dir: b.TempDir(), port: port + 50, nodes: make([]node, size)}
	c.isKafka = name == "kafka"
	if !c.isKafka {
		quire, err := program()
		c.must(err)
		if name == "previous" {
			quire = os.Getenv("QUIRE_PREVIOUS")
		}
		c.bin, c.port = filepath.Join(c.dir, "bin"), port
		rig.Run(b, quire, "link", c.bin)
		c.defaults = []string{"flush.messages=1"}
	} else if c.bin == "" {
		b.Skip("KAFKA_BIN is not set")
	}
	c.format()
	return c
}

func (c *cluster) must(err error) {
	c.b.Helper()
	if err != nil {
		c.b.Fatal(err)
	}
}

func (c *cluster) properties(id int) string {
	return filepath.Join(c.dir, fmt.Sprint(id, ".properties"))
}

// basePort lies below the ports that Linux gives to outgoing connections, so a restart finds its port free.
const basePort = 29300

func (c *cluster) format() {
	var voters []string
	for id := range c.nodes {
		voters = append(voters, fmt.Sprintf("%d@127.0.0.1:%d", id, c.port+id))
	}
	for id := range c.nodes {
		data := filepath.Join(c.dir, fmt.Sprint(id))
		c.must(os.RemoveAll(data))
		c.nodes[id].addr = fmt.Sprint("127.0.0.1:", c.port+10+id)
		c.must(os.WriteFile(c.properties(id), fmt.Appendf(nil, `process.roles=broker,controller
node.id=%d
log.dirs=%s
listeners=PLAINTEXT://%s,CONTROLLER://127.0.0.1:%d
controller.listener.names=CONTROLLER
controller.quorum.voters=%s
offsets.topic.replication.factor=%[6]d
share.coordinator.state.topic.replication.factor=%[6]d
transaction.state.log.replication.factor=%[6]d
min.insync.replicas=2
default.replication.factor=1
log.flush.interval.messages=9223372036854775807
log.segment.delete.delay.ms=100
log.initial.task.delay.ms=500
`, id, data, c.nodes[id].addr, c.port+id, strings.Join(voters, ","), len(voters)), 0o600))
		rig.Run(c.b, filepath.Join(c.bin, "kafka-storage.sh"), "format", "-t", "YmVuY2htYXJrLTAwMDAwMQ", "-c", c.properties(id))
	}
}

func (c *cluster) launch(id int) {
	cmd := exec.Command(filepath.Join(c.bin, "kafka-server-start.sh"), c.properties(id))
	cmd.Stderr = guardtest.Output(c.b)
	if c.beforeLaunch != nil {
		c.beforeLaunch(id, cmd)
	}
	c.processes[id] = rig.Launch(c.owner, cmd)
	c.nodes[id].pid = c.processes[id].Pid
}

func (c *cluster) start(ids ...int) {
	for _, id := range ids {
		c.launch(id)
	}
	c.awaitBrokers(ids...)
}

// awaitBrokers returns when each of the nodes knows all brokers.
func (c *cluster) awaitBrokers(ids ...int) {
	for _, id := range ids {
		c.await(func(ctx context.Context) bool {
			resp, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{}}).RequestWith(ctx, c.nodes[id])
			return err == nil && len(resp.Brokers) == len(c.nodes)
		})
	}
}

func (c *cluster) kill(ids ...int) {
	for _, id := range ids {
		if p := c.processes[id]; p != nil {
			guardtest.Expect(c.b, guardtest.Kill...)
			p.Kill()
			c.processes[id] = nil
		}
	}
}

// Request sends one request on a new connection.
func (n node) Request(ctx context.Context, req kmsg.Request) (kmsg.Response, error) {
	conn, err := new(peer.Dialer).Connect(ctx, n.addr)
	if err != nil {
		return nil, err
	}
	defer conn.Close()
	return conn.Request(ctx, req)
}

func (c *cluster) await(done func(context.Context) bool) {
	c.b.Helper()
	ctx, cancel := context.WithTimeout(c.b.Context(), 5*time.Minute)
	defer cancel()
	for !done(ctx) {
		c.must(ctx.Err())
		time.Sleep(10 * time.Millisecond)
	}
}

// create makes a topic, and returns when its first partitions have taken a write.
func (c *cluster) create(topic string, partitions, first int32, configs ...string) {
	c.createUnwritten(topic, partitions, first, configs...)
	for p := range min(partitions, 16) {
		c.write(int(first+p)%len(c.nodes), topic, p)
	}
}

// createUnwritten makes a topic whose partition p is led by node first+p, modulo the number of nodes. configs are key=value.
func (c *cluster) createUnwritten(topic string, partitions, first int32, configs ...string) {
	t, size := kmsg.CreateTopicsRequestTopic{Topic: topic, NumPartitions: -1, ReplicationFactor: -1}, int32(len(c.nodes))
	for _, config := range configs {
		key, value, _ := strings.Cut(config, "=")
		t.Configs = append(t.Configs, kmsg.CreateTopicsRequestTopicConfig{Name: key, Value: &value})
	}
	for p := range partitions {
		var replicas []int32
		for i := range size {
			replicas = append(replicas, (first+p+i)%size)
		}
		t.ReplicaAssignment = append(t.ReplicaAssignment, kmsg.CreateTopicsRequestTopicReplicaAssignment{Partition: p, Replicas: replicas})
	}
	resp, err := (&kmsg.CreateTopicsRequest{TimeoutMillis: 60_000, Topics: []kmsg.CreateTopicsRequestTopic{t}}).RequestWith(c.b.Context(), c.nodes[0])
	c.must(err)
	c.mustApply(resp.Topics[0].ErrorCode, kerr.TopicAlreadyExists)
}

// mustApply checks the error code of a request that a broker forwards to the controller. Kafka forwards it again if the active
// controller changes meanwhile, and then answers with ifRepeated although the request took effect.
func (c *cluster) mustApply(code int16, ifRepeated *kerr.Error) {
	c.b.Helper()
	if c.isKafka && code == ifRepeated.Code {
		return
	}
	c.must(kerr.ErrorForCode(code))
}

// write repeats an acks=all produce at one node until it is acknowledged.
func (c *cluster) write(id int, topic string, partition int32) {
	c.await(func(ctx context.Context) bool {
		meta, err := (&kmsg.MetadataRequest{Topics: []kmsg.MetadataRequestTopic{{Topic: &topic}}}).RequestWith(ctx, c.nodes[id])
		c.must(err)
		resp, err := (&kmsg.ProduceRequest{Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
			{TopicID: meta.Topics[0].TopicID, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: pack(200, 100)}}},
		}}).RequestWith(ctx, c.nodes[id])
		return err == nil && resp.Topics[0].Partitions[0].ErrorCode == 0
	})
}

func (c *cluster) cpu() (seconds float64) {
	for _, n := range c.nodes {
		seconds += n.cpu(c.b)
	}
	return seconds
}

func (c *cluster) reportMedian(values []float64, unit string) {
	slices.Sort(values)
	s := spread{values[0], values[len(values)/2], values[len(values)-1]}
	c.b.ReportMetric(s.median, unit)
	c.b.Logf("%s %s", unit, s)
	c.b.ReportMetric(0, "ns/op")
}

// BenchmarkClusterStart is from starting three formatted nodes to the first acknowledged write.
func BenchmarkClusterStart(b *testing.B) {
	eachCluster(b, func(c *cluster) {
		var seconds []float64
		for c.b.Loop() {
			began := time.Now()
			c.start(0, 1, 2)
			c.create("t", 1, 0)
			seconds = append(seconds, time.Since(began).Seconds())
			c.kill(0, 1, 2)
			c.format()
		}
		c.reportMedian(seconds, "s")
	})
}

// BenchmarkClusterFailover is from a signal to a leader to the next acknowledged write. SIGSTOP stands for a silent host.
func BenchmarkClusterFailover(b *testing.B) {
	eachCluster(b, func(c *cluster) {
		c.start(0, 1, 2)
		seconds, topics := map[string][]float64{}, 0
		for c.b.Loop() {
			for fault, signal := range map[string]syscall.Signal{"kill": syscall.SIGKILL, "silent": syscall.SIGSTOP} {
				for shift, role := range []string{"controller", "broker"} {
					topics++
					id, topic, unit := (c.controller()+shift)%3, fmt.Sprint("t", topics), fault+"-"+role+"-s"
					c.create(topic, 1, int32(id), c.defaults...)
					time.Sleep(time.Second)
					began := time.Now()
					c.must(syscall.Kill(c.nodes[id].pid, signal))
					c.write((id+1)%3, topic, 0)
					seconds[unit] = append(seconds[unit], time.Since(began).Seconds())
					c.kill(id)
					c.start(id)
				}
			}
		}
		for unit, values := range seconds {
			c.reportMedian(values, unit)
		}
	})
}

func (c *cluster) controller() int { return int(c.quorum().LeaderID) }

// quorum waits for the end of an election, during which a node answers with an error.
func (c *cluster) quorum() (state kmsg.DescribeQuorumResponseTopicPartition) {
	c.await(func(ctx context.Context) bool {
		resp, err := (&kmsg.DescribeQuorumRequest{Topics: []kmsg.DescribeQuorumRequestTopic{
			{Topic: "__cluster_metadata", Partitions: make([]kmsg.DescribeQuorumRequestTopicPartition, 1)},
		}}).RequestWith(ctx, c.nodes[0])
		c.must(err)
		if resp.ErrorCode != 0 {
			return false
		}
		state = resp.Topics[0].Partitions[0]
		return state.ErrorCode == 0
	})
	return state
}

// warmPageCache writes and removes a file. In a virtual machine the first use of a page costs more than a broker's work on it.
func (c *cluster) warmPageCache(bytes int) {
	f, err := os.CreateTemp(c.b.TempDir(), "")
	c.must(err)
	for block := make([]byte, 1<<20); bytes > 0; bytes -= len(block) {
		_, err := f.Write(block)
		c.must(err)
	}
	c.must(errors.Join(f.Close(), os.Remove(f.Name())))
}

func pipeline(conn net.Conn, topic string, partition int32, batch []byte, count int) error {
	const inFlight = 5
	req := &kmsg.ProduceRequest{Version: 9, Acks: -1, TimeoutMillis: 30_000, Topics: []kmsg.ProduceRequestTopic{
		{Topic: topic, Partitions: []kmsg.ProduceRequestTopicPartition{{Partition: partition, Records: batch}}},
	}}
	frame, in, buf := kmsg.NewRequestFormatter().AppendRequest(nil, req, 1), bufio.NewReader(conn), make([]byte, 4096)
	for sent, answered := 0, 0; answered < count; answered++ {
		for ; sent < min(count, answered+inFlight); sent++ {
			if _, err := conn.Write(frame); err != nil {
				return err
			}
		}
		if _, err := io.ReadFull(in, buf[:4]); err != nil {
			return err
		}
		body := buf[:binary.BigEndian.Uint32(buf)]
		if _, err := io.ReadFull(in, body); err != nil {
			return err
		}
		resp, err := peer.DecodeResponse(req, 1, body)
		if err != nil {
			return err
		}
		if err := kerr.ErrorForCode(resp.(*kmsg.ProduceResponse).Topics[0].Partitions[0].ErrorCode); err != nil {
			return err
		}
	}
	return nil
}

// BenchmarkClusterIdle is the resident memory of the largest node, and the CPU of the average one, over ten idle seconds.
func BenchmarkClusterIdle(b *testing.B) {
	for _, partitions := range []int32{1, 10_000} {
		b.Run(fmt.Sprint("partitions=", partitions), func(b *testing.B) {
			eachCluster(b, func(c *cluster) {
				c.start(0, 1, 2)
				for n := int32(0); n < partitions; n += 1000 {
					c.create(fmt.Sprint("t", n), min(partitions, 1000), 0)
				}
				before := c.cpu()
				for c.b.Loop() {
					time.Sleep(10 * time.Second)
				}
				c.b.ReportMetric((c.cpu()-before)/3/c.b.Elapsed().Seconds(), "cores")
				c.b.ReportMetric(c.residentMiB(), "MiB")
			})
		})
	}
}

// residentMiB is the resident memory of the largest node.
func (c *cluster) residentMiB() float64 {
	var largest, size, resident int
	for _, n := range c.nodes {
		statm, err := os.ReadFile(fmt.Sprintf("/proc/%d/statm", n.pid))
		c.must(err)
		_, err = fmt.Sscan(string(statm), &size, &resident)
		c.must(err)
		largest = max(largest, resident*os.Getpagesize())
	}
	return float64(largest >> 20)
}
