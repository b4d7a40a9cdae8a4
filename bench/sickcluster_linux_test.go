package bench

import (
	"cmp"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/testing/guardtest"
	"github.com/quire-log/quire/internal/testing/rig"
)

// faultDuration is longer for Kafka, so that it includes replica.lag.time.max.ms.
var faultDuration = map[string]time.Duration{"quire": 15 * time.Second, "kafka": 45 * time.Second}

// A sickCluster is the cluster of one row of BenchmarkSickNode.
type sickCluster struct {
	*cluster
	*rig.Rig
	disks               []rig.Disk
	active, sick, other int // the active controller, the node with the fault, and the next one
	writers             map[string]*rig.History
}

// measureSickRow runs in a sandbox. It reports that it is ready, waits for the order to begin, and then reports the cells of its row.
func measureSickRow(b *testing.B, broker string, fault nodeFault) {
	c := startSickCluster(b, broker, cmp.Or(fault.nodes, 3))
	c.assignRoles()
	partitions := len(c.nodes)
	if fault.leadsNothing {
		partitions = 2
	}
	for _, topic := range writerNames {
		c.create(topic, int32(partitions), int32(c.sick+1))
	}
	c.startWriters(partitions)
	c.startCoordinatorClients(partitions)
	c.awaitWrites()

	c.Send("ready")
	c.Receive(new(string))
	if !fault.leadsNothing {
		c.assignRoles() // there may have been an election meanwhile
	}
	if !c.everyPartition(b.Context(), c.active, isAsCreated) {
		b.Fatal("a leader or an ISR changed before the fault: use an idle machine, or lower -sick-parallel")
	}
	c.awaitWrites()
	c.Send(c.gapsDuring(fault, faultDuration[broker]))
}

func (c *sickCluster) gapsDuring(fault nodeFault, duration time.Duration) (cells []string) {
	held, cancel := context.WithTimeout(c.Context(), duration)
	defer cancel()

	began := time.Now()
	c.b.Logf("%s: the fault of node %d begins; node %d is the active controller", began.Format(time.StampMilli), c.sick, c.active)
	if !fault.healthy {
		guardtest.Expect(c.b, guardtest.Unresponsive...)
	}
	fault.hold(c, held)
	<-held.Done()
	c.must(c.Context().Err())
	ended := time.Now()
	for _, name := range writerNames {
		cells = append(cells, describeGap(c.writers[name], began, ended))
		if failures := c.writers[name].Failures(); len(failures) > 0 {
			c.b.Logf("the first failure of %s: %s", name, failures[0])
		}
	}
	return cells
}

func startSickCluster(b *testing.B, broker string, size int) *sickCluster {
	c := &sickCluster{Rig: rig.Enter(b)}
	guardtest.JudgeTiming(b)
	c.cluster = newCluster(b, broker, size)
	var logs []*os.File
	var ids []int
	settings := fmt.Sprintf(`log.flush.interval.messages=1
offsets.topic.num.partitions=%[1]d
transaction.state.log.num.partitions=%[1]d
transaction.state.log.replication.factor=%[1]d
`, size)
	for id := range c.nodes {
		c.disks = append(c.disks, c.MountDisk(filepath.Join(c.dir, fmt.Sprint(id)), 2<<30))
		properties, err := os.ReadFile(c.properties(id))
		c.must(err)
		c.must(os.WriteFile(c.properties(id), append(properties, settings...), 0o600))
		ids = append(ids, id)
		logs = append(logs, c.CreateLog(fmt.Sprint("node-", id)))
	}
	c.beforeLaunch = func(id int, process *exec.Cmd) {
		process.Stdout, process.Stderr = logs[id], guardtest.Output(b, logs[id])
		process.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: groupOf(id)}}
	}
	c.start(ids...)
	return c
}

// groupOf is the group of a node's process, by which the firewall knows its packets.
func groupOf(id int) uint32 { return uint32(5000 + id) }

func (c *sickCluster) assignRoles() {
	c.active = c.controller()
	c.sick, c.other = (c.active+1)%len(c.nodes), (c.active+2)%len(c.nodes)
}

type partitionMetadata = kmsg.MetadataResponseTopicPartition

func isInSync(p partitionMetadata) bool { return len(p.ISR) == len(p.Replicas) }

func isAsCreated(p partitionMetadata) bool { return isInSync(p) && p.Leader == p.Replicas[0] }

// everyPartition reports whether a node answers, and a condition holds for all partitions in its metadata.
func (c *sickCluster) everyPartition(ctx context.Context, id int, holds func(partitionMetadata) bool) bool {
	resp, err := new(kmsg.MetadataRequest).RequestWith(ctx, c.nodes[id])
	if err != nil {
		return false
	}
	for _, topic := range resp.Topics {
		if slices.ContainsFunc(topic.Partitions, func(p partitionMetadata) bool { return !holds(p) }) {
			return false
		}
	}
	return len(resp.Topics) > 0
}
