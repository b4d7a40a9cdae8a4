package groups

import (
	"bytes"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/testing/clitest"
)

func TestGroupWatch(t *testing.T) {
	admin := clitest.FakeAdminHTTP(t, map[string]string{
		"/groups/lag?":                 `{"complete":true,"partitions":[]}`,
		"/groups/events?":              `[{"group":"done"}]`,
		"/groups/lag?group=done":       `{"complete":true,"partitions":[]}`,
		"/groups/events?group=done":    `[{"group":"done"}]`,
		"/groups/lag?group=gone":       `{"complete":true,"partitions":[]}`,
		"/groups/lag?group=billing":    `{"complete":true,"partitions":[{"group":"billing","topic":"t","partition":1,"committed":2,"lastStableOffset":5,"records":3,"exact":true,"seconds":1.5}]}`,
		"/groups/lag?group=far":        `{"complete":false,"partitions":[],"missing":["asking broker 2: EOF"]}`,
		"/groups/events?group=far":     `[{"kind":"unreachable","cause":"asking broker 2: EOF"}]`,
		"/groups/events?group=gone":    `[]`,
		"/groups/events?group=billing": `[{"time":"2026-01-31T12:00:00Z","group":"billing","kind":"empty","generation":2}]`,
	})
	const of = `: no such group "gone"; did you mean done?`
	for _, c := range []struct {
		declare    func(command.Env) *cobra.Command
		args, want string
		code       int
	}{
		{groupLag, "billing", "billing  t      1          2          0          5            3    1.5s", command.ExitOK},
		{groupLag, "--group billing", "billing  t      1          2          0          5            3    1.5s", command.ExitOK},
		{groupLag, "far", "quire group lag: the response is incomplete: asking broker 2: EOF", command.ExitFailure},
		{groupEvents, "far", "quire group events: the response is incomplete: asking broker 2: EOF", command.ExitFailure},
		{groupLag, "gone", "quire group lag" + of, command.ExitFailure},
		{groupLag, "done", "no data for group done yet", command.ExitOK},
		{groupLag, "", "no data for any group yet", command.ExitOK},
		{groupLag, "--group billing gone", "quire group lag: expected at most one group", command.ExitUsage},
		{groupEvents, "--group billing", "2026-01-31T12:00:00.000Z  billing  empty  generation 2", command.ExitOK},
		{groupEvents, "gone", "quire group events" + of, command.ExitFailure},
		{groupEvents, "--gruop gone", "quire group events: unknown flag: --gruop; did you mean --group?", command.ExitUsage},
	} {
		var out bytes.Buffer
		run := clitest.Func(c.declare, "group")
		code := run(command.Env{Stdout: &out, Stderr: &out}, append(strings.Fields(c.args), "--admin-url", admin))
		if code != c.code || !strings.Contains("\n"+out.String(), "\n"+c.want+"\n") {
			t.Errorf("%s: code %d, printed\n%s", c.args, code, out.String())
		}
	}
}
