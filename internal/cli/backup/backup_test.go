package backup

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	_ "github.com/quire-log/quire/internal/testing/guardtest" // watches the nodes of quiretest
	"github.com/quire-log/quire/quiretest"
)

// start starts a node with the topic t. run runs a command line, in which URL is the store in dir.
func start(t *testing.T) (dir string, run func(line string, wantCode int, want string)) {
	t.Setenv("QUIRE_PROFILE_DIR", t.TempDir())
	t.Setenv("QUIRE_BOOTSTRAP_SERVER", quiretest.StartCluster(t, 1, quiretest.WithTopic("t", 2)).Addr(1))
	dir = t.TempDir()
	return dir, func(line string, wantCode int, want string) {
		t.Helper()
		var out strings.Builder
		code := runBackup(command.Env{Stdin: strings.NewReader(""), Stdout: &out, Stderr: &out},
			strings.Fields(strings.ReplaceAll(line, "URL", "file://"+dir)))
		if code != wantCode || !strings.Contains(out.String(), want) {
			t.Fatalf("%s: code %d and\n%s\nwant %d and %q", line, code, &out, wantCode, want)
		}
	}
}

func TestCommands(t *testing.T) {
	dir, run := start(t)
	for line, want := range map[string]string{
		"create":                                    "expected the URL",
		"create /tmp":                               "for this directory, write file:///tmp",
		"create URL --topic=":                       "--topic is empty",
		"create URL --throttle 0":                   "above 0",
		"restore URL --topic=":                      "--topic is empty",
		"restore URL --backup=":                     "--backup is empty",
		"restore URL --topic t=":                    "OLD=NEW",
		"restore URL --topic t=a,t=b":               "each topic once",
		"restore URL --until yesterday":             "--until",
		"restore URL --keep-expired --drop-expired": "only one of",
		"restore URL --config retention.ms":         "KEY=VALUE",
		"restore URL --replication-factor 0":        "from 1",
		"prune URL":                                 "expected --keep-last or --keep-within",
		"prune URL --keep-last 0":                   "at least 1",
		"prune URL --keep-last 1 --keep-within x":   "--keep-within",
	} {
		run(line, command.ExitUsage, want)
	}
	run("list URL", 0, "no backups")
	run("list URL/typo", 1, "does not exist")
	run("verify URL", 1, "no finished backup")
	run("create URL", 0, "is good: 1 topic")
	run("create URL --topic t", 0, "Commits were paused")
	run("list URL --json", 0, `"state": "good"`)
	run("restore URL --yes", 1, "never overwrites")
	run("restore URL --topic x", 1, `has no topic "x"`)
	run("restore URL --topic t=u", 1, "--yes")
	run("restore URL --topic t=u --dry-run", 0, "create")
	run("restore URL --topic t=u --keep-closed --yes", 0, "stay closed")
	run("restore URL --topic t=u --yes", 0, "continue")
	run("prune URL --keep-last 1", 1, "--yes")
	run("prune URL --keep-last 1 --dry-run", 0, "Would remove 1 backup")
	run("prune URL --keep-last 1 --yes", 0, "Removed 1 backup")
	run("verify URL", 0, "is intact")
	run("verify URL --against-cluster", 0, "are not compared: u.")
	run("verify URL --bootstrap-server localhost:1", command.ExitUsage, "needs --against-cluster")
	run("restore URL --topic t=v --dry-run", 0, "for Kafka Streams, its state.dir")
	manifests, err := filepath.Glob(dir + "/backups/*/manifest")
	if err != nil || len(manifests) != 1 {
		t.Fatal(manifests, err)
	}
	run("list URL --backup "+filepath.Base(filepath.Dir(manifests[0])), 0, "PARTITIONS")
	if err := os.Truncate(manifests[0], 20); err != nil {
		t.Fatal(err)
	}
	run("verify URL", 1, "is corrupt")
	run("list URL", 0, "damaged")
}

func runBackup(env command.Env, args []string) int {
	return clitest.Func(Command)(env, args)
}
