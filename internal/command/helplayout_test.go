package command

import (
	"strings"
	"testing"
)

func TestHelpRow(t *testing.T) {
	indent := strings.Repeat(" ", HelpColumn)
	full := strings.Repeat("x", HelpWidth-HelpColumn-2) + " y"
	long := strings.Repeat("t", HelpColumn-1)
	for _, c := range []struct{ title, text, want string }{
		{"--a", "", "--a\n"},
		{"--a", full + " z", "--a" + indent[3:] + full + "\n" + indent + "z\n"},
		{"--a", "one\n\ntwo", "--a" + indent[3:] + "one\n\n" + indent + "two\n"},
		{long, long + long, long + "\n" + indent + long + long + "\n"},
	} {
		if got := HelpRow(c.title, c.text); got != c.want {
			t.Errorf("HelpRow(%q, %q)\n got %q\nwant %q", c.title, c.text, got, c.want)
		}
	}
}
