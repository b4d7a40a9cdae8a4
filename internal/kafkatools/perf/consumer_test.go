package perf

import (
	"strings"
	"testing"
)

// The tools' own options are the properties' values, but for their defaults.
func TestSocketBufferOptions(t *testing.T) {
	perf := func(args ...string) string {
		t.Helper()
		set, err := consumerPerfParser().Parse(append(args, "--bootstrap-server", "b:1", "--topic", "t"))
		if err != nil {
			t.Fatal(err)
		}
		props, err := consumerPerfProps(set)
		if err != nil {
			t.Fatal(err)
		}
		return props["receive.buffer.bytes"]
	}
	for args, want := range map[string]string{"": "", "--socket-buffer-size 20000": "20000", "--command-property receive.buffer.bytes=30000": "30000"} {
		if got := perf(strings.Fields(args)...); got != want {
			t.Errorf("%s: %q, want %q", args, got, want)
		}
	}
}
