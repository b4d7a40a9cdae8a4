package erase

import (
	"strings"
	"testing"
)

func TestFilesOfKeys(t *testing.T) {
	for _, c := range []struct{ format, file, want string }{
		{"text", "a\nb\n", "a b"},
		{"text", "\xef\xbb\xbfa\r\n\r\nb\r\na", "a b"},
		{"text", "\xff\xfea\x00\r\x00\n\x00b\x00", "a b"},
		{"text", "a\rb\r", "a b"},
		{"text", "\ufeffa\r\n\ufeffb\r\n", "line 2 has a byte order mark"},
		{"text", "\ufeffa\ufeffb\r\n", "line 1 has a byte order mark"},
		{"text", `{"id":1,"x":2}`, `{"id":1,"x":2}`},
		{"text", "key;name\n1;x\n", `has columns that ";" separates`},
		{"text", "key\n\"1\"\n\"2\"\n", "in quotes"},
		{"text", "a\nb \n", "line 2 begins or ends with white space"},
		{"text", "caf\xe9\n", "not UTF-8"},
		{"text", "\n\n", "no key"},
		{"hex", "61 \n6220\n", "a b "},
		{"hex", "key\n61\n", "line 1 is not in hex"},
		{"base64", "YQ==\n", "a"},
	} {
		l, got := keyList{format: c.format, seen: map[string]bool{}}, ""
		if err := l.addLines([]byte(c.file)); err != nil || l.shape != "" {
			if got = l.shape; err != nil {
				got = err.Error()
			}
			if !strings.Contains(got, c.want) {
				t.Errorf("%q: %s, want %s", c.file, got, c.want)
			}
			continue
		}
		for _, k := range l.keys {
			got += " " + string(k.bytes)
		}
		if got[1:] != c.want {
			t.Errorf("%q has the keys %q, want %q", c.file, got[1:], c.want)
		}
	}
}
