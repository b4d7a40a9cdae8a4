package serve

import (
	"fmt"
	"io/fs"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cli/serverconfig"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/config/container"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/node"
)

func TestContainerNamesTheFix(t *testing.T) {
	const volume = "/var/lib/kafka/data"
	for _, q := range []struct {
		stored, variables string // stored is the cluster id of node 1 in the volume
		code              int
		want, not         string
	}{
		{"a", "", 0, "set KAFKA_LOG_DIRS=" + volume, "quire:"},
		{"a", "CLUSTER_ID=a KAFKA_LOG_DIRS=VOLUME/", 0, "", "set KAFKA_LOG_DIRS"},
		{"", "", 0, "", "set KAFKA_LOG_DIRS"},
		{`"a"`, "CLUSTER_ID=a KAFKA_LOG_DIRS=VOLUME", 1, `includes the quotes. Set CLUSTER_ID='"a"'`, `CLUSTER_ID="a"`},
		{`'a'`, "CLUSTER_ID=a KAFKA_LOG_DIRS=VOLUME", 1, `includes the quotes. Set CLUSTER_ID="'a'"`, `CLUSTER_ID='a'`},
		{"a", "CLUSTER_ID=a KAFKA_LOG_DIRS=VOLUME KAFKA_NODE_ID=2", 1, "Set KAFKA_NODE_ID=1 ", "CLUSTER_ID"},
		{"", `KAFKA_LOG4J_ROOT_LOGLEVEL="DEBUG"`, 0, "is ignored: use TRACE, DEBUG", "level=DEBUG"},
		{"", "KAFKA_NUM_PARTITION=3", 0, "did you mean KAFKA_NUM_PARTITIONS?", "num.partition"},
		{"", "KAFKA_LISTENERS= KAFKA_ADVERTISED_LISTENERS=HOST://localhost:1", 1, "add HOST:PLAINTEXT to KAFKA_LISTENER_SECURITY_PROTOCOL_MAP", "KAFKA_LISTENERS"},
		{"", "KAFKA_LISTENERS= KAFKA_ADVERTISED_LISTENERS=localhost:1", 1, "KAFKA_ADVERTISED_LISTENERS: Unable to parse", "KAFKA_LISTENERS"},
	} {
		root := t.TempDir()
		if q.stored != "" {
			if err := node.Format(vfs.OS(), root+volume, q.stored, 1); err != nil {
				t.Fatal(err)
			}
		}
		code, log := runUntilReady(root, append([]string{"KAFKA_LOG_DIRS=" + filepath.Join(root, "other")},
			strings.Fields(strings.ReplaceAll(q.variables, "VOLUME", root+volume))...))
		if code != q.code || !strings.Contains(log, q.want) || strings.Contains(log, q.not) {
			t.Errorf("%s: exit code %d, want %d, %q and no %q in\n%s", q.variables, code, q.code, q.want, q.not, log)
		}
	}
}

func launchWith(t *testing.T, variables ...string) launch {
	c, err := container.Load(t.TempDir(), variables)
	if err != nil {
		t.Fatal(err)
	}
	return launch{container: c, report: serverconfig.Report{Resolved: c.Effective()}}
}

func TestContainerExplainsAFailedStart(t *testing.T) {
	failed := func(name string, err error) error {
		return fmt.Errorf("starting: %w", &fs.PathError{Op: "open", Path: name, Err: err})
	}
	for _, q := range []struct {
		variable  string
		err       error
		want, not string
	}{
		{`KAFKA_LOG_DIRS="/a"`, failed(`"/a"`, fs.ErrPermission), "Remove the quotes from KAFKA_LOG_DIRS", "chown"},
		{`KAFKA_METADATA_LOG_DIR='/a'`, failed(`'/a'`, syscall.EROFS), "Remove the quotes from KAFKA_METADATA_LOG_DIR", "Mount"},
		{"KAFKA_LOG_DIRS=/a", failed("/a/.lock", fs.ErrPermission), "chown", "quotes"},
		{"KAFKA_LOG_DIRS=/a/b", failed("/a", syscall.EROFS), "Mount a writable volume at /a/b", "chown"},
		{"KAFKA_LOG_DIRS=/a", failed("/etc/a/key.pem", fs.ErrPermission), "key.pem", "chown"},
		{"KAFKA_CONSOLE_LISTENER=:8085", httpserver.Exposure{Prefix: "console"}.Check(nil),
			"set KAFKA_CONSOLE_ALLOW_INSECURE=true", "console.allow"},
		{"KAFKA_SCHEMA_REGISTRY_LISTENER=:8081", &node.ListenerError{Key: "schema.registry.listener", Err: syscall.EADDRINUSE},
			"change KAFKA_SCHEMA_REGISTRY_LISTENER", "--override"},
	} {
		l := launchWith(t, q.variable)
		if got := l.failure(q.err); !strings.Contains(got, q.want) || strings.Contains(got, q.not) {
			t.Errorf("%s: want %q and no %q in\n%s", q.variable, q.want, q.not, got)
		}
	}
}

func TestContainerSaysHowToPublishTheConsole(t *testing.T) {
	for variable, want := range map[string]bool{"KAFKA_NODE_ID=1": true, "KAFKA_CONSOLE_LISTENER=:8085": false, "KAFKA_CONSOLE_LISTENER=": false} {
		var out strings.Builder
		launchWith(t, variable).containerReady(&out, "127.0.0.1:9644", 1)
		if strings.Contains(out.String(), "KAFKA_CONSOLE_LISTENER=:8085") != want {
			t.Errorf("%s: %s", variable, &out)
		}
	}
}

func TestNodeThatRanAloneNeedsAnEmptyVolume(t *testing.T) {
	for voters, want := range map[string]bool{"1@a:1": false, "1@a:1,2@b:1,3@c:1": true} {
		got := launchWith(t, "KAFKA_CONTROLLER_QUORUM_VOTERS="+voters).failure(&node.OtherClusterError{Stored: "old", Configured: "new"})
		if strings.Contains(got, "keep CLUSTER_ID, and give it an empty volume") != want || !strings.Contains(got, "CLUSTER_ID=old") {
			t.Errorf("%s: %s", voters, got)
		}
	}
}

func TestContainerServesTheSchemaRegistry(t *testing.T) {
	root := t.TempDir()
	variables := []string{"KAFKA_LOG_DIRS=" + filepath.Join(root, "data"), "KAFKA_SCHEMA_REGISTRY_LISTENER=127.0.0.1:0"}
	code, log := runUntilReady(root, variables)
	if code != 0 || !strings.Contains(log, "serving the schema registry") {
		t.Errorf("exit code %d:\n%s", code, log)
	}
}

func TestEveryHTTPListenerHasAnotherAddress(t *testing.T) {
	for _, key := range config.HTTPListeners {
		if otherAddresses[key] == "" {
			t.Errorf("no address is suggested for %s", key)
		}
	}
}
