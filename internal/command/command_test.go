package command

import (
	"strings"
	"testing"
)

func TestWriteTable(t *testing.T) {
	var out strings.Builder
	WriteTable(&out, []string{"NAME", "N"}, [][]string{{"größe", "1"}, {"\x1b[2J\n\xff", ""}})
	if want := "NAME           N\ngröße          1\n\\x1b[2J\\n\\xff\n"; out.String() != want {
		t.Errorf("got\n%s", out.String())
	}
}

func TestConfirm(t *testing.T) {
	var out strings.Builder
	env := Env{Stdin: strings.NewReader("y\nno\nYES\r\n\n"), Stderr: &out}
	err := Confirm(t.Context(), env, "Delete?", false)
	if err == nil || !strings.Contains(err.Error(), "--yes") || Confirm(t.Context(), env, "Delete?", true) != nil {
		t.Errorf("without a terminal: %v", err)
	}
	env.Terminal = true
	for i, want := range []bool{true, false, true, false, false} {
		if err := Confirm(t.Context(), env, "Delete?", false); (err == nil) != want {
			t.Errorf("answer %d: %v", i, err)
		}
	}
}

func TestDispatch(t *testing.T) {
	subs := []Command{{Name: "list", Summary: "list them", Run: func(_ Env, args []string) int { return 10 + len(args) }}}
	for _, c := range []struct {
		args, want string
		code       int
	}{
		{"list a b", "", 12}, {"help list", "", 11}, {"--help", "\n  list  list them\n", ExitOK},
		{"", "quire x: expected a command", ExitUsage}, {"lsit", "did you mean list?", ExitUsage}, {"--json list", "before the flags", ExitUsage},
	} {
		var out strings.Builder
		x := Command{Name: "x", Subcommands: subs}
		code := x.Execute(Env{Stdout: &out, Stderr: &out}, "quire", strings.Fields(c.args))
		if code != c.code || !strings.Contains(out.String(), c.want) {
			t.Errorf("%q: code %d\n%s", c.args, code, out.String())
		}
	}
}

func TestProgressLine(t *testing.T) {
	for room, want := range map[int]string{
		79: "[===============               ]  50% of 1.0 KiB  orders-0",
		38: "[=====     ]  50% of 1.0 KiB  orders-0",
		37: " 50% of 1.0 KiB  orders-0",
		10: " 50% of 1.",
	} {
		if got := progressLine(512, 1024, "orders-0", room); got != want {
			t.Errorf("in %d columns: %q, want %q", room, got, want)
		}
	}
	if got := progressLine(0, 0, "waiting", 79); got != "waiting" {
		t.Errorf("without a total: %q", got)
	}
}

func TestUsageErrorPointsToTheHelp(t *testing.T) {
	var out strings.Builder
	c := NewParser(Env{Stderr: &out}, "quire x", "Example:\n  quire x a\n\nUsage: quire x A\n       quire x --all\n\nDoes it.\n")
	c.Flags.String("from", "", "where")
	c.Parse([]string{"--from-beginning"})
	want := "quire x: unknown flag: --from-beginning; did you mean --from start?\nSee quire x --help.\n"
	if out.String() != want {
		t.Errorf("got\n%s", out.String())
	}
}
