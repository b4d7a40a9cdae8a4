package wireoracle

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/quire-log/quire/internal/testing/must"
)

const (
	clusterID = "d2lyZS1vcmFjbGUtdGVzdA"
	release   = "4.4"
	startMax  = 5 * time.Minute
)

// Both nodes of a cluster are brokers. The first is also the controller.
var brokers = []int32{1, 2}

func rackOf(broker int32) string { return fmt.Sprint("rack-", broker) }

// A cluster is the processes of Kafka or of Quire.
type cluster struct {
	name      string
	addresses map[int32]string
	files     []string   // the properties of each node
	exits     chan error // of its processes
}

func newCluster(t *testing.T, name string) *cluster {
	c := &cluster{name: name, addresses: map[int32]string{}, exits: make(chan error, len(brokers))}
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
	c.run(t, "java", append(args, c.files...)...)
	return c
}

func startQuire(t *testing.T, binary string) *cluster {
	c := newCluster(t, "Quire")
	for _, file := range c.files {
		format := exec.Command(binary, "kafka-storage", "format", "--cluster-id", clusterID, "--release-version", release, "--config", file)
		if out, err := format.CombinedOutput(); err != nil {
			t.Fatalf("formatting: %v\n%s", err, out)
		}
		c.run(t, binary, "kafka-server-start", file)
	}
	return c
}

// run starts a process that ends with the test. A failed test shows the end of its output.
func (c *cluster) run(t *testing.T, program string, args ...string) {
	const shownBytes = 2000
	output := must.Get(os.Create(filepath.Join(t.TempDir(), "output")))
	cmd := exec.CommandContext(t.Context(), program, args...)
	cmd.Stdout, cmd.Stderr = output, output
	must.Get(cmd.StdinPipe()) // Wait closes it
	must.Succeed(t, cmd.Start())
	ended := make(chan struct{})
	go func() {
		c.exits <- cmd.Wait()
		close(ended)
	}()
	t.Cleanup(func() {
		<-ended
		must.Succeed(t, output.Close())
		t.Logf("a process of %s took %v of CPU time", c.name, cmd.ProcessState.UserTime()+cmd.ProcessState.SystemTime())
		if t.Failed() {
			text := must.Get(os.ReadFile(output.Name()))
			t.Logf("its output ended with:\n%s", text[max(0, len(text)-shownBytes):])
		}
	})
}

// awaitListeners returns when both brokers accept connections.
func (c *cluster) awaitListeners() error {
	timeout := time.After(startMax)
	for id := 0; id < len(brokers); {
		conn, err := net.Dial("tcp", c.addresses[brokers[id]])
		if err == nil {
			if err := conn.Close(); err != nil {
				return err
			}
			id++
			continue
		}
		select {
		case exit := <-c.exits:
			return errors.Join(fmt.Errorf("%s has exited", c.name), exit)
		case <-timeout:
			return fmt.Errorf("%s has not started: %w", c.name, err)
		case <-time.After(100 * time.Millisecond):
		}
	}
	return nil
}
