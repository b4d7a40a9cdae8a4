package jopt

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/quire-log/quire/internal/kafkatools/javacompat"
)

func TestTable(t *testing.T) {
	p := &Parser{Options: []Option{
		{Name: "wait", Arg: OptionalArg, Type: "Long", ArgName: "ms", Default: "5", Help: "How long."},
		{Name: "topic", Arg: RequiredArg, Required: true, Help: "Which one."},
	}}
	const want = `Option (* = required)         Description
---------------------         -----------
* --topic <String>            Which one.
--wait [Long: ms]             How long. (default: 5)
`
	if diff := cmp.Diff(want, p.table()); diff != "" {
		t.Errorf("(-want +got):\n%s", diff)
	}
}

func TestJoptParse(t *testing.T) {
	parser := New(
		Option{Name: "topic", Arg: RequiredArg},
		Option{Name: "partitions", Arg: RequiredArg, Type: "Integer"},
		Option{Name: "list"},
		Option{Name: "a"},
		Option{Name: "b", Arg: RequiredArg},
		Option{Name: "codec", Arg: OptionalArg},
		Option{Name: "level", Arg: OptionalArg, Type: "Integer"},
	)
	for _, c := range []struct {
		args string
		want map[string][]string
		err  string
	}{
		{"--topic x --list", map[string][]string{"topic": {"x"}, "list": {}}, ""},
		{"-topic x -list", map[string][]string{"topic": {"x"}, "list": {}}, ""},
		{"--topic=a=b", map[string][]string{"topic": {"a=b"}}, ""},
		{"--topic=", map[string][]string{"topic": {""}}, ""},
		{"--topic --list", map[string][]string{"topic": {"--list"}}, ""},
		{"--list=ignored words - more", map[string][]string{"list": {}}, ""},
		{"--topic x -- --list", map[string][]string{"topic": {"x"}}, ""},
		{"-ab value", map[string][]string{"a": {}, "b": {"value"}}, ""},
		{"-abvalue", map[string][]string{"a": {}, "b": {"value"}}, ""},
		{"--codec --list", map[string][]string{"codec": {}, "list": {}}, ""},
		{"--codec gzip", map[string][]string{"codec": {"gzip"}}, ""},
		{"--codec", map[string][]string{"codec": {}}, ""},
		{"--level high", map[string][]string{"level": {}}, ""},
		{"--topic x --topic y", map[string][]string{"topic": {"x", "y"}}, ""},
		{"--top x", nil, "top is not a recognized option"},
		{"--frob=1", nil, "frob is not a recognized option"},
		{"-frob", nil, "f is not a recognized option"},
		{"-ax", nil, "x is not a recognized option"},
		{"--topic", nil, "Option topic requires an argument"},
	} {
		set, err := parser.Parse(strings.Fields(c.args))
		switch {
		case c.err != "" && (err == nil || err.Error() != c.err):
			t.Errorf("%q: error %v, want %q", c.args, err, c.err)
		case c.err == "" && err != nil:
			t.Errorf("%q: %v", c.args, err)
		case c.err == "":
			if diff := cmp.Diff(c.want, set.values); diff != "" {
				t.Errorf("%q (-want +got):\n%s", c.args, diff)
			}
		}
	}
}

func TestJoptValues(t *testing.T) {
	parser := New(Option{Name: "topic", Arg: RequiredArg}, Option{Name: "n", Arg: RequiredArg, Type: "Integer", Default: "7"}, Option{Name: "must", Required: true})
	if _, err := parser.Parse([]string{"--n", "1"}); err == nil || err.Error() != "Missing required option(s) [must]" {
		t.Errorf("a missing option: %v", err)
	}
	if _, err := parser.Parse([]string{"--help"}); err != nil {
		t.Errorf("help needs %v", err)
	}
	set, err := parser.Parse([]string{"--must", "--topic", "x", "--topic", "y", "--n", "3000000000"})
	if err != nil {
		t.Fatal(err)
	}
	if _, _, err := set.Text("topic"); err == nil || javacompat.AsException(err).Error() != "joptsimple.MultipleArgumentsForOptionException: Found multiple arguments for option topic, but you asked for only one" {
		t.Errorf("a value given twice: %v", err)
	}
	if _, _, err := set.Number("n"); err == nil || err.Error() != "Cannot parse argument '3000000000' of option n" {
		t.Errorf("a number too large: %v", err)
	}
	set, _ = parser.Parse([]string{"--must"})
	if n, ok, err := set.Number("n"); n != 7 || !ok || err != nil {
		t.Errorf("default = %d, %t, %v", n, ok, err)
	}
}
