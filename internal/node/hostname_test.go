package node

import (
	"context"
	"slices"
	"strings"
	"testing"
)

// A hostsLine resolves one address and its names.
type hostsLine []string

func (h hostsLine) LookupHost(_ context.Context, host string) ([]string, error) {
	if slices.Contains(h, host) {
		return h[:1], nil
	}
	return nil, nil
}

func (h hostsLine) LookupAddr(context.Context, string) ([]string, error) { return h[1:], nil }

func TestCanonicalName(t *testing.T) {
	for line, want := range map[string]string{
		"10.0.0.1 pod.headless.test pod":      "pod.headless.test",
		"10.0.0.1 pod":                        "pod",
		"10.0.0.1 other.test":                 "pod",
		"127.0.0.1 localhost.localdomain pod": "pod",
	} {
		if got := canonicalName(t.Context(), hostsLine(strings.Fields(line)), "pod"); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}
