package cli_test

import (
	"io"
	"strings"
	"sync"
	"testing"

	"github.com/quire-log/quire/internal/cli"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
	"github.com/quire-log/quire/quiretest"
)

// A slowAnswer lets something happen before the user answers.
type slowAnswer struct {
	meanwhile func()
	io.Reader
}

func (a slowAnswer) Read(p []byte) (int, error) {
	a.meanwhile()
	return a.Reader.Read(p)
}

// agreesLater runs a command for a person who agrees only after other commands have run.
func (u user) agreesLater(line string, code int, want string, meanwhile ...string) {
	u.Helper()
	answer := slowAnswer{sync.OnceFunc(func() {
		for _, other := range meanwhile {
			u.run(other, 0, "")
		}
	}), strings.NewReader("y\n")}
	var out strings.Builder
	env := command.Env{Stdin: answer, Stdout: &out, Stderr: &out, Terminal: true}
	if got := cli.Run(env, strings.Fields(line+" "+u.flags)); got != code || !strings.Contains(out.String(), want) {
		u.Errorf("%s: code %d, want %d and %q in:\n%s", line, got, code, want, &out)
	}
}

func TestAnAnswerAppliesNoStaleValues(t *testing.T) {
	u, _ := newUser(t, quiretest.WithTopic("t", 2))
	for _, partition := range []string{"0", "1"} {
		u.pipe(strings.Repeat("v\n", 9), "produce t -p "+partition, 0, "")
	}
	const reset, move = "group reset --group g --topic t", "group reset --yes --group g --topic t"
	u.run(move+" --to-offset 2", 0, "")
	u.agreesLater(reset+" --shift-by 1", 0, "t-0 stays at offset 7, because the group has passed 3", move+":0 --to-offset 7")
	u.agreesLater(reset+" --to-current", 0, "Done: 0 partitions moved", move+":0 --to-offset 8")
	u.run("group describe g", 0, "t 0 8 9 1\nt 1 3 9 6")
	u.agreesLater(reset+":1 --shift-by 1", 1, "and skip 4.\nContinue with this plan?", move+" --to-earliest")

	u.agreesLater("group delete g", 1, "add up to 2", move+" --to-offset 1")
	u.agreesLater("topic add-partitions t --total 6", 1, "About 50% of the keys", "topic add-partitions t --total 3 --yes")
	u.agreesLater("topic config t cleanup.policy=compact", 0, "compact", "topic trim t --before 1 -p 0 --yes")
	const write = "kafka-producer-perf-test --topic t --num-records 20 --record-size 1 --throughput -1"
	recreate := []string{"topic delete t --yes", "topic create t", write}
	u.agreesLater("erase --topic t --key k", 1, "deleted and created again", recreate...)
	u.agreesLater("topic trim t --before 5", 1, "deleted and created again", recreate...)
	u.agreesLater("topic trim t --before end", 0, "Deleted up to 20 records", write)
	u.agreesLater("topic delete t", 1, "twice as high", write)
	u.agreesLater("topic delete t", 1, "deleted and created again", "topic delete t --yes", "topic create t")
	u.run("schema register s "+clitest.File(t, "1.avsc", `"int"`), 0, "")
	u.agreesLater("schema delete s", 1, "This deletes 2 versions of s", "schema register s "+clitest.File(t, "2.avsc", `"long"`))
}
