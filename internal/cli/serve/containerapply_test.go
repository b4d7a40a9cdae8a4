package serve

import (
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/internal/testing/must"
)

// A watcher is the output of a container. It calls found for each write that has one of the texts.
type watcher struct {
	clitest.LockedBuffer
	texts []string
	found func()
}

func (w *watcher) Write(p []byte) (int, error) {
	if slices.ContainsFunc(w.texts, func(text string) bool { return strings.Contains(string(p), text) }) {
		w.found()
	}
	return w.LockedBuffer.Write(p)
}

// runWithFile returns the container's output, followed by the reason why its health check would wait.
func runWithFile(t *testing.T, root, text string, out *watcher, signals chan os.Signal, variables ...string) (code int, output string) {
	file := filepath.Join(root, "kafka.yaml")
	must.Succeed(t, os.MkdirAll(filepath.Dir(root+pendingFile), 0o755), os.WriteFile(file, []byte(text), 0o600))
	variables = append([]string{
		"QUIRE_APPLY=" + file, "KAFKA_LOG_DIRS=" + root + "/data", "KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0",
		"KAFKA_ADMIN_LISTENER=", "KAFKA_CONSOLE_LISTENER=",
	}, variables...)
	env := command.Env{Stdout: out, Stderr: out, Interrupted: func() <-chan os.Signal { return signals }}
	code = runContainer(env, root, variables, "", false)
	if _, err := os.Stat(root + pendingFile); err == nil {
		return code, fmt.Sprint(out.String(), "unhealthy: ", containerHealth(root, nil))
	}
	return code, out.String()
}

func TestContainerAppliesFiles(t *testing.T) {
	const file = `
topics: {a: {partitions: 2, replicas: 3, retention: 30d}}
schemas: {a-value: {text: '"int"', type: avro}}
users: {shop: {password: {env: SHOP_PASSWORD}, writes: a}}`
	const one = "QUIRE_APPLY_MAX_REPLICAS=1"
	root := t.TempDir()
	for _, step := range []struct {
		file, password, variable string
		code                     int
		healthy                  bool
		want                     string
	}{
		{"topics:\n  a: {partitons: 2}", "", one, 1, false, "kafka.yaml:2: "},
		{file, "", "QUIRE_APPLY_MAX_REPLICAS=one", 1, false, "expected a number of brokers"},
		{file, "hunter2", "", 0, false, "set QUIRE_APPLY_MAX_REPLICAS"},
		{file, "", one, 0, false, "SHOP_PASSWORD has no password"},
		{file, "hunter2", one, 0, true, "3 to create"},
		{file, "hunter2", one, 0, true, "0 to create, 0 to change"},
		{file, "hunter3", one, 0, true, "0 to create, 1 to change"},
		{"topics:\n  a: {partitons: 2}", "", one, 0, false, "kafka.yaml:2: "},
		{"topics: {a: {retention: 1d}, b: {}}", "", one, 0, false, "would delete records"},
		{"topics: {a: {absent: true}}", "", one, 0, false, "would delete records"},
		{file, "", one, 0, false, "SHOP_PASSWORD is empty"},
		{file, "hunter3", one, 0, true, "0 to create, 0 to change"},
	} {
		t.Setenv("SHOP_PASSWORD", step.password)
		signals := make(chan os.Signal, 1)
		terminate := sync.OnceFunc(func() { signals <- syscall.SIGTERM })
		out := &watcher{texts: []string{"Kafka Server started", "are not applied"}, found: terminate}
		code, log := runWithFile(t, root, step.file, out, signals, step.variable, "KAFKA_SCHEMA_REGISTRY_LISTENER=127.0.0.1:0",
			"KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer", "KAFKA_SUPER_USERS=User:CN=ops,O=x")
		isHealthy := !strings.Contains(log, "unhealthy: ")
		if code != step.code || isHealthy != step.healthy || !strings.Contains(log, step.want) || strings.Contains(log, "hunter") {
			t.Fatalf("%+v: exit code %d\n%s", step, code, log)
		}
	}
	if got := must.Get(fs.Glob(os.DirFS(root+"/data"), "?-*")); !slices.Equal(got, []string{"a-0", "a-1"}) {
		t.Errorf("partitions: %v", got)
	}
}

func TestSeveralContainersApplyTheSameFile(t *testing.T) {
	const file = `
cluster: {min.insync.replicas: 2}
topics: {a: {partitions: 3, replicas: 3}}
schemas: {a-value: {text: '"int"', type: avro}}
users: {shop: {writes: a}}`
	controllers := []string{must.ReservePort(t), must.ReservePort(t), must.ReservePort(t)}
	voters := fmt.Sprintf("KAFKA_CONTROLLER_QUORUM_VOTERS=0@%s,1@%s,2@%s", controllers[0], controllers[1], controllers[2])
	var running sync.WaitGroup
	defer running.Wait()
	ready := make(chan bool, 2*len(controllers))
	for id, controller := range controllers {
		root, signals := t.TempDir(), make(chan os.Signal, 1)
		out := &watcher{texts: []string{"Kafka Server started"}, found: func() { ready <- true }}
		defer func() { signals <- syscall.SIGTERM }()
		running.Go(func() {
			code, log := runWithFile(t, root, file, out, signals, voters, fmt.Sprint("KAFKA_NODE_ID=", id),
				"KAFKA_PROCESS_ROLES=broker,controller", "KAFKA_CONTROLLER_LISTENER_NAMES=CONTROLLER",
				"KAFKA_LISTENERS=PLAINTEXT://127.0.0.1:0,CONTROLLER://"+controller, "KAFKA_SCHEMA_REGISTRY_LISTENER=127.0.0.1:0",
				"KAFKA_CONTROLLED_SHUTDOWN_ENABLE=false", "KAFKA_SUPER_USERS=User:ANONYMOUS",
				"KAFKA_AUTHORIZER_CLASS_NAME=org.apache.kafka.metadata.authorizer.StandardAuthorizer")
			partitions, err := fs.Glob(os.DirFS(root+"/data"), "a-*")
			if ready <- true; code != 0 || strings.Contains(log, "unhealthy: ") || err != nil || len(partitions) != 3 {
				t.Errorf("node %d: exit code %d, partitions %v (%v)\n%s", id, code, partitions, err, log)
			}
		})
	}
	for range controllers {
		<-ready
	}
}
