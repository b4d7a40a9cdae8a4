package wireoracle

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/rig"
)

const (
	clusterID = "d2lyZS1vcmFjbGUtdGVzdA"
	release   = "4.4"
)

// Both nodes of a cluster are brokers. The first is also the controller.
var brokers = []int32{1, 2}

func rackOf(broker int32) string { return fmt.Sprint("rack-", broker) }

// A cluster is the processes of Kafka or of Quire.
type cluster struct {
	name      string
	addresses map[int32]string
	files     []string       // the properties of each node
	processes []*rig.Process // of each node
}

func newCluster(t *testing.T, name string) *cluster {
	c := &cluster{name: name, addresses: map[int32]string{}}
	controller := must.ReservePort(t)
	for _, id := range brokers {
		c.addresses[id] = must.ReservePort(t)
		roles, listeners := "broker", "PLAINTEXT://"+c.addresses[id]
		if id == 1 {
			roles, listeners = "broker,controller", listeners+",CONTROLLER://"+controller
		}
		dir := t.TempDir()
		text := must.Get(os.ReadFile("testdata/common.properties"))
		text = fmt.Appendf(text, "node.id=%d\nprocess.roles=%s\nbroker.rack=%s\n", id, roles, rackOf(id))
		text = fmt.Appendf(text, "listeners=%s\ncontroller.quorum.voters=1@%s\nlog.dirs=%s/data\n", listeners, controller, dir)
		file := filepath.Join(dir, "server.properties")
		must.Succeed(t, os.WriteFile(file, text, 0o600))
		c.files = append(c.files, file)
	}
	return c
}

// startKafka runs both nodes in one JVM.
func startKafka(t *testing.T, libs string) *cluster {
	c := newCluster(t, "Kafka")
	args := []string{
		"-Xmx768M", "-Xmn96M", "-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-Dorg.slf4j.simpleLogger.defaultLogLevel=error",
		"-Dorg.slf4j.simpleLogger.log.kafka.server.ReplicaManager=off", // it logs each refused batch
		"-cp", libs + "/*", "testdata/Nodes.java", clusterID, release,
	}
	jvm := c.run(t, "java", append(args, c.files...)...)
	c.processes = []*rig.Process{jvm, jvm}
	return c
}

func startQuire(t *testing.T, binary string) *cluster {
	c := newCluster(t, "Quire")
	for _, file := range c.files {
		rig.Run(t, binary, "kafka-storage", "format", "--cluster-id", clusterID, "--release-version", release, "--config", file)
		c.processes = append(c.processes, c.run(t, binary, "kafka-server-start", file))
	}
	return c
}

// run starts a process that ends with the test. A failed test shows the end of its output.
func (c *cluster) run(t *testing.T, program string, args ...string) *rig.Process {
	const shownBytes = 2000
	output := must.Get(os.Create(filepath.Join(t.TempDir(), "output")))
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = output, output
	must.Get(cmd.StdinPipe()) // Wait closes it
	process := rig.Launch(t, cmd)
	t.Cleanup(func() {
		process.Kill()
		must.Succeed(t, output.Close())
		t.Logf("a process of %s took %v of CPU time", c.name, process.CPUTime())
		if t.Failed() {
			text := must.Get(os.ReadFile(output.Name()))
			t.Logf("its output ended with:\n%s", text[max(0, len(text)-shownBytes):])
		}
	})
	return process
}

// awaitListeners returns when both brokers accept connections.
func (c *cluster) awaitListeners() {
	for i, id := range brokers {
		c.processes[i].AwaitListener(c.addresses[id])
	}
}
