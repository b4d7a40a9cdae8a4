package backup

import (
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/must"
)

func TestMistakes(t *testing.T) {
	dir, run := start(t)
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(os.Getenv("QUIRE_BOOTSTRAP_SERVER"))))
	defer cl.Close()
	admin, ctx := kadm.NewClient(cl), t.Context()
	must.Get(admin.CreateTopic(ctx, 1, 1, nil, "gone"))
	must.Get(cl.ProduceSync(ctx, &kgo.Record{Topic: "t", Value: make([]byte, 1000)}).First())
	must.Succeed(t, admin.CommitAllOffsets(ctx, "g", kadm.Offsets{"t": {0: {Topic: "t", LeaderEpoch: -1}}}))
	files := func(pattern string) []string { return must.Get(filepath.Glob(dir + pattern)) }

	run("create URL", 0, "2 topics")
	first := filepath.Base(files("/backups/*")[0])
	run("create URL --topic t", 1, "also has gone")
	must.Get(admin.DeleteTopic(ctx, "gone"))
	run("create URL --topic t", 0, "1 topic")
	run("restore URL --topic gone", 1, "add --backup "+first)
	run("prune URL --keep-last 1 --dry-run", 0, "No good backup that is kept has these topics: gone.")
	run("restore URL --topic t=u --dry-run", 0, "count towards their lag: g.")
	run("restore URL --topic t=u --dry-run --until 2001-01-01", 0, "leaves no record in u")
	run("restore URL --topic t=u --dry-run --until 9999-01-01", 0, "before --until")

	for _, line := range []string{"create --full", "restore --topic t=u --yes"} {
		signals := make(chan os.Signal, 1)
		signals <- syscall.SIGINT
		var out strings.Builder
		env := command.Env{Stdout: &out, Stderr: &out, Interrupted: func() <-chan os.Signal { return signals }}
		code := runBackup(env, append(strings.Fields(line), "--throttle", "1", "file://"+dir))
		if code != 130 || !strings.Contains(out.String(), "Interrupted. ") {
			t.Fatalf("%s: code %d and\n%s", line, code, &out)
		}
	}

	pack := files("/data/" + first + "/*")[0]
	content := must.Get(os.ReadFile(pack))
	content[len(content)-1]++
	must.Succeed(t, os.WriteFile(pack, content, 0o600))
	run("restore URL --topic t=v --yes", 1, "The backup is damaged") // the interrupted restore's request to create u may be under way
	must.Succeed(t, os.Truncate(files("/backups/*/manifest")[1], 20))
	run("verify URL", 1, "add --backup "+first)
	run("restore URL", 1, "add --backup "+first)
}

func TestLostTopics(t *testing.T) {
	_, run := start(t)
	cl := must.Get(kgo.NewClient(kgo.SeedBrokers(os.Getenv("QUIRE_BOOTSTRAP_SERVER"))))
	defer cl.Close()
	must.Get(cl.ProduceSync(t.Context(), &kgo.Record{Topic: "t"}).First())
	run("create URL", 0, "is good")
	run("verify URL --against-cluster", 0, "equals the cluster")
	must.Get(kadm.NewClient(cl).DeleteTopic(t.Context(), "t"))
	run("verify URL --against-cluster", 1, "nothing was compared")
	run("create URL", 0, "are gone or began again (t)")
	run("list URL --json", 0, `"loss"`)
	run("restore URL --yes", 1, "To restore that data, add --backup")
	run("prune URL --keep-last 1 --yes", 0, "Removed 0 backups")
	run("create URL --accept-loss", 0, "is good")
	run("prune URL --keep-last 1 --yes", 0, "Removed 2 backups")
}
