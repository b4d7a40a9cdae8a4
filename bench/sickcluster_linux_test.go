package bench

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"
)

// faultDuration is longer for Kafka, so that it includes replica.lag.time.max.ms.
var faultDuration = map[string]time.Duration{"quire": 15 * time.Second, "kafka": 45 * time.Second}

// A sickCluster is the cluster of one row of BenchmarkSickNode.
type sickCluster struct {
	*cluster
	active, sick, other int // the active controller, the node with the fault, and the third one
	writers             map[string]*writeHistory
}

// measureSickRow runs in the process of a sickRow.
func measureSickRow(b *testing.B, broker string, fault nodeFault) {
	c := startSickCluster(b, broker)
	c.assignRoles()
	partitions := 3
	if fault.leadsNothing {
		partitions = 2
	}
	for _, topic := range writerNames {
		c.create(topic, int32(partitions), int32(c.sick+1))
	}
	c.startWriters(partitions)
	c.awaitWrites()

	reports := json.NewEncoder(os.NewFile(3, "reports"))
	c.must(reports.Encode("ready"))
	_, err := fmt.Scanln()
	c.must(err)
	if !fault.leadsNothing {
		c.assignRoles() // there may have been an election meanwhile
	}
	if !c.everyPartition(b.Context(), c.active, isAsCreated) {
		b.Fatal("a leader or an ISR changed before the fault: use an idle machine, or lower -sick-parallel")
	}
	c.awaitWrites()
	c.must(reports.Encode(c.gapsDuring(fault, faultDuration[broker])))
}

func (c *sickCluster) gapsDuring(fault nodeFault, duration time.Duration) (cells []string) {
	// An interrupt must let the cleanups run, because no signal ends a process that waits for a frozen file system.
	running, stop := signal.NotifyContext(c.b.Context(), syscall.SIGINT, syscall.SIGTERM, syscall.SIGHUP)
	c.b.Cleanup(stop)
	held, cancel := context.WithTimeout(running, duration)
	defer cancel()

	began := time.Now()
	c.b.Logf("%s: the fault of node %d begins; node %d is the active controller", began.Format(time.StampMilli), c.sick, c.active)
	fault.hold(c, held)
	<-held.Done()
	c.must(running.Err())
	ended := time.Now()
	for _, name := range writerNames {
		cells = append(cells, c.writers[name].describe(began, ended))
		if failures := c.writers[name].failed(); len(failures) > 0 {
			c.b.Logf("the first failure of %s: %s", name, failures[0])
		}
	}
	return cells
}

func startSickCluster(b *testing.B, broker string) *sickCluster {
	if os.Getpid() != 1 {
		b.Fatalf("%s is set outside the namespaces of a row", sickRowVariable)
	}
	if err := errors.Join(syscall.Mount("proc", "/proc", "proc", 0, ""), syscall.Mount("tmpfs", os.TempDir(), "tmpfs", 0, "")); err != nil {
		b.Fatal(err)
	}
	c := &sickCluster{cluster: newCluster(b, broker, 3)}
	c.run("ip", "link", "set", "lo", "up")
	var logs []*os.File
	for id := range c.nodes {
		c.mountDisk(id)
		properties, err := os.ReadFile(c.properties(id))
		c.must(err)
		c.must(os.WriteFile(c.properties(id), append(properties, "log.flush.interval.messages=1\n"...), 0o600))
		logs = append(logs, c.createLog(fmt.Sprint("node-", id)))
	}
	c.beforeLaunch = func(id int, process *exec.Cmd) {
		process.Stdout, process.Stderr = logs[id], logs[id]
		process.SysProcAttr = &syscall.SysProcAttr{Credential: &syscall.Credential{Gid: groupOf(id)}}
	}
	c.start(0, 1, 2)
	return c
}

// groupOf is the group of a node's process, by which the firewall knows its packets.
func groupOf(id int) uint32 { return uint32(5000 + id) }

func (c *sickCluster) logDir(id int) string { return filepath.Join(c.dir, fmt.Sprint(id)) }

// mountDisk moves a formatted log directory to a file system of its own.
func (c *sickCluster) mountDisk(id int) {
	dir := c.logDir(id)
	image, formatted := dir+".img", dir+".formatted"
	c.must(os.Rename(dir, formatted))
	c.must(os.Mkdir(dir, 0o700))
	c.run("mkfs.ext4", "-q", "-m", "0", "-d", formatted, image, "2G")
	c.run("mount", "-o", "loop", image, dir)
	c.b.Cleanup(func() { c.must(syscall.Unmount(dir, syscall.MNT_DETACH)) })
	c.must(os.Remove(filepath.Join(dir, "lost+found")))
}

func (c *sickCluster) createLog(name string) *os.File {
	file, err := os.Create(filepath.Join(*sickLogs, name+".log"))
	c.must(err)
	c.b.Cleanup(func() { c.must(file.Close()) })
	return file
}

func (c *sickCluster) run(name string, args ...string) string {
	c.b.Helper()
	output, err := exec.Command(name, args...).CombinedOutput()
	if err != nil {
		c.b.Fatalf("%s: %v\n%s", name, err, output)
	}
	return string(output)
}

// awaitExit waits for a process that was sent a signal, and so may end with any status.
func (c *sickCluster) awaitExit(process *exec.Cmd) {
	var exit *exec.ExitError
	if err := process.Wait(); !errors.As(err, &exit) {
		c.must(err)
	}
}

func (c *sickCluster) assignRoles() {
	c.active = c.controller()
	c.sick, c.other = (c.active+1)%3, (c.active+2)%3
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

// sleepWithin sleeps, and reports whether ctx has outlasted that.
func sleepWithin(ctx context.Context, duration time.Duration) bool {
	select {
	case <-ctx.Done():
		return false
	case <-time.After(duration):
		return true
	}
}
