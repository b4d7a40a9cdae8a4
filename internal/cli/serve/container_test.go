package serve

import (
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/inprocess"
	"github.com/quire-log/quire/internal/testing/must"
)

// stopWhenReady is a standard output that answers the line that Testcontainers waits for with SIGTERM.
type stopWhenReady chan os.Signal

func (s stopWhenReady) Write(p []byte) (int, error) {
	if strings.Contains(string(p), "Transitioning from RECOVERY to RUNNING") {
		s <- syscall.SIGTERM
	}
	return len(p), nil
}

func runUntilReady(root string, variables []string) (code int, log string) {
	var stderr clitest.LockedBuffer
	signals := make(stopWhenReady, 1)
	code = runContainer(command.Env{Stdout: signals, Stderr: &stderr, Interrupted: func() <-chan os.Signal { return signals }}, root,
		append([]string{"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0", "KAFKA_ADMIN_LISTENER=", "KAFKA_CONSOLE_LISTENER="}, variables...), "", false)
	return code, stderr.String()
}

func TestContainerRun(t *testing.T) {
	root := t.TempDir()
	for _, step := range []struct {
		variables string
		code      int
		want      string
	}{
		{"KAFKA_NUM_PARTITIONS=x", 1, "KAFKA_NUM_PARTITIONS: Invalid value"},
		{"KAFKA_PROCESS_ROLES=broker,controller KAFKA_CONTROLLER_QUORUM_VOTER=1@localhost:1", 1, "needs KAFKA_CONTROLLER_QUORUM_VOTERS"},
		{"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0,CONTROLLER://127.0.0.1:0 KAFKA_CONTROLLER_QUORUM_BOOTSTRAP_SERVERS=" +
			must.ReservePort(t) +
			" KAFKA_INITIAL_BROKER_REGISTRATION_TIMEOUT_MS=50", 1, "could not join a cluster"},
		{"KAFKA_CREATE_TOPICS=a:1:2", 1, "cannot have 2 replicas"},
		{"KAFKA_CFG_ZOOKEEPER_CONNECT=zookeeper KAFKA_SKIP_KRAFT_STORAGE_INIT=true", 1, "is not formatted"},
		{"KAFKA_ZOOKEEPER_CONNECT=zookeeper KAFKA_BROKER_ID=2", 1, "quire container convert FILE"},
		{"KAFKA_MIN_INSYNC_REPLICA=2", 1, "write it as min.insync.replicas"},
		{"CLUSTER_ID=first", 0, "cluster=first"},
		{"CLUSTER_ID=first KAFKA_MIN_INSYNC_REPLICA=2", 0, "did you mean KAFKA_MIN_INSYNC_REPLICAS?"},
		{"CLUSTER_ID=second", 1, "Set CLUSTER_ID=first"},
		{"CLUSTER_ID=first KAFKA_PROCESS_ROLES=broker,controller KAFKA_LOG4J_ROOT_LOGLEVEL=error KAFKA_NODEID=1", 0, "did you mean KAFKA_NODE_ID?"},
	} {
		code, log := runUntilReady(root, append(strings.Fields(step.variables), "KAFKA_LOG_DIRS="+root))
		if code != step.code || !strings.Contains(log, step.want) || strings.Contains(step.variables, "LOGLEVEL") && strings.Contains(log, "level=INFO") {
			t.Errorf("%s: exit code %d, want %d and %q in\n%s", step.variables, code, step.code, step.want, log)
		}
	}
}

func storedClusterID(t *testing.T, dir string) string {
	t.Helper()
	meta, formatted, err := logdir.Formatted(vfs.OS(), dir)
	if err != nil || !formatted {
		t.Fatalf("%s is not formatted: %v", dir, err)
	}
	return meta.ClusterID
}

func TestASingleContainerDrawsItsClusterIDOnce(t *testing.T) {
	start := func(root string, variables ...string) string {
		if code, log := runUntilReady(root, append(variables, "KAFKA_LOG_DIRS="+root)); code != 0 {
			t.Fatalf("exit code %d\n%s", code, log)
		}
		return storedClusterID(t, root)
	}
	production, staging, old := t.TempDir(), t.TempDir(), t.TempDir()
	id := start(production)
	if other := start(staging); other == id {
		t.Errorf("two containers have the id %s", id)
	}
	if again := start(production); again != id {
		t.Errorf("a restart changed the id from %s to %s", id, again)
	}
	const ofApache = "5L6g3nShT-eMCtK--X86sw"
	start(old, "CLUSTER_ID="+ofApache)
	if kept := start(old); kept != ofApache {
		t.Errorf("an existing volume got the id %s", kept)
	}
}

func TestABrokerWithoutAClusterIDTakesThatOfItsController(t *testing.T) {
	controller, first := must.ReservePort(t), t.TempDir()
	n, err := inprocess.Node(t, io.Discard, map[string]string{
		"node.id": "1", "log.dirs": first, "controller.quorum.voters": "1@" + controller,
		"listeners": "PLAINTEXT://127.0.0.1:0,CONTROLLER://" + controller,
	})
	must.Succeed(t, err)
	defer func() { must.Succeed(t, n.Close(t.Context())) }()
	// The second container replaces the first, and has lost its files.
	for range 2 {
		root := t.TempDir()
		code, log := runUntilReady(root, []string{
			"KAFKA_PROCESS_ROLES=broker", "KAFKA_NODE_ID=2", "KAFKA_CONTROLLER_QUORUM_VOTERS=1@" + controller, "KAFKA_LOG_DIRS=" + root,
		})
		if code != 0 || storedClusterID(t, root) != storedClusterID(t, first) {
			t.Fatalf("exit code %d\n%s", code, log)
		}
	}
}

func TestContainerCreatesTopics(t *testing.T) {
	root := t.TempDir()
	must.Succeed(t, os.MkdirAll(filepath.Dir(root+pendingFile), 0o755))
	// The second start finds a, and the third cannot create c.
	for _, topics := range []string{"a:2", "a:5,b", "c:1:2"} {
		code, log := runUntilReady(root, []string{"KAFKA_CREATE_TOPICS=" + topics, "KAFKA_LOG_DIRS=" + root + "/data"})
		health := fmt.Sprint(containerHealth(root, nil))
		if code != 0 || strings.Contains(health, "INVALID_REPLICATION_FACTOR") != (topics == "c:1:2") {
			t.Fatalf("%s: exit code %d, health %s\n%s", topics, code, health, log)
		}
	}
	if got, _ := fs.Glob(os.DirFS(root+"/data"), "?-*"); !slices.Equal(got, []string{"a-0", "a-1", "b-0"}) {
		t.Errorf("partitions: %v", got)
	}
}

func TestChangedSCRAMPasswordIsReported(t *testing.T) {
	root := t.TempDir()
	for _, passwords := range []string{"same,first", "same,hunter2", "same,first"} {
		code, log := runUntilReady(root, []string{"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0,SASL_PLAINTEXT://127.0.0.1:0", "KAFKA_LOG_DIRS=" + root + "/data",
			"KAFKA_SASL_ENABLED_MECHANISMS=SCRAM-SHA-256,SCRAM-SHA-512", "KAFKA_CLIENT_USERS=a,b", "KAFKA_CLIENT_PASSWORDS=" + passwords})
		want := strings.Count(passwords, "hunter2")
		if code != 0 || strings.Count(log, "quire user password") != want || strings.Count(log, " user=b") != want || strings.Contains(log, "hunter2") {
			t.Errorf("%s: exit code %d\n%s", passwords, code, log)
		}
	}
}

func TestContainerGreetsWithAdvertisedAddresses(t *testing.T) {
	for advertised, want := range map[string]string{
		"":                    "localhost:29092;",
		"INTERNAL://:29092":   "localhost:29092;",
		"INTERNAL://kafka1:0": "localhost:29092;",
		"INTERNAL://kafka1:29092,CONTROLLER://kafka1:9093":   "kafka1:29092;",
		"INTERNAL://kafka1:29092,EXTERNAL://127.0.0.1:19091": "kafka1:29092 (INTERNAL) or 127.0.0.1:19091 (EXTERNAL);",
	} {
		l := launchWith(t, "KAFKA_ADVERTISED_LISTENERS="+advertised, "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER", "KAFKA_LISTENERS=INTERNAL://:29092",
			"KAFKA_LISTENER_SECURITY_PROTOCOL_MAP=INTERNAL:PLAINTEXT,EXTERNAL:PLAINTEXT,CONTROLLER:PLAINTEXT")
		if got := l.greeting("localhost:29092"); !strings.Contains(got, "connect at "+want) {
			t.Errorf("%s: %s", advertised, got)
		}
	}
}

func TestContainerHealth(t *testing.T) {
	for _, status := range []int{http.StatusOK, http.StatusServiceUnavailable} {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "the reason", status) }))
		defer server.Close()
		address := strings.TrimPrefix(server.URL, "http://127.0.0.1")
		err := containerHealth(t.TempDir(), []string{"KAFKA_ADMIN_LISTENER=" + address})
		if (err == nil) != (status == http.StatusOK) || err != nil && !strings.Contains(err.Error(), "the reason") {
			t.Errorf("status %d: %v", status, err)
		}
		for listener, open := range map[string]bool{address: true, ":0": false} {
			if err := containerHealth(t.TempDir(), []string{"KAFKA_ADMIN_LISTENER=", "KAFKA_LISTENERS=PLAINTEXT://" + listener}); (err == nil) != open {
				t.Errorf("listener %s: %v", listener, err)
			}
		}
	}
}
