package command

import (
	"strings"
	"testing"

	"github.com/spf13/cobra"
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

// executeOnTree runs a command line on a small tree. list exits with 10 plus the number of its arguments.
func executeOnTree(line string) (code int, printed string) {
	list := &cobra.Command{Use: "list", Short: "list them"}
	list.RunE = func(_ *cobra.Command, args []string) error { return Exit(10 + len(args)) }
	list.Flags().String("from", "", "where")
	root := &cobra.Command{Use: "quire"}
	root.AddCommand(Group(&cobra.Command{Use: "x"}, map[string]string{"ls": "quire y"}, list))
	var out strings.Builder
	code = Execute(root, Env{Stdout: &out, Stderr: &out}, strings.Fields(line))
	return code, out.String()
}

func TestGroup(t *testing.T) {
	for _, c := range []struct {
		line, want string
		code       int
	}{
		{"x list a b", "", 12},
		{"help x list", "--from string", ExitOK},
		{"x --help", "  list them\n", ExitOK},
		{"x", "quire x: expected a command", ExitUsage},
		{"x lsit --from a", "did you mean list?", ExitUsage},
		{"x ls", "did you mean quire y?", ExitUsage},
		{"x --json list", "before the flags", ExitUsage},
		{"x --from a list", "before the flags", ExitUsage},
	} {
		if code, printed := executeOnTree(c.line); code != c.code || !strings.Contains(printed, c.want) {
			t.Errorf("%q: code %d\n%s", c.line, code, printed)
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
	want := "quire x list: unknown flag: --from-beginning; did you mean --from start?\nSee quire x list --help.\n"
	if _, printed := executeOnTree("x list --from-beginning"); printed != want {
		t.Errorf("got\n%s", printed)
	}
}
