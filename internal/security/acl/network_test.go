package acl

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/quire-log/quire/internal/metadata"
)

// The outcomes are those of Kafka 4.4.0.
var networkCases = []struct{ host, problem, inside, outside string }{
	{"10.1.0.0/16", "", "10.1.0.0 10.1.255.255", "10.0.255.255 10.2.0.0 ::a01:1"},
	{"10.1.2.3/16", "", "10.1.9.9", "10.2.2.3"},
	{"010.001.0.0/08", "", "10.9.9.9", "8.1.0.0"},
	{"010.0.0.1", "", "10.0.0.1", "8.0.0.1"},
	{"10.0.0.1/32", "", "10.0.0.1", "10.0.0.2"},
	{"0.0.0.0/0", "", "127.0.0.1 255.255.255.255", "::1"},
	{"::/0", "", "::1 fe80::1%1", "127.0.0.1"},
	{"2001:DB8::/32", "", "2001:db8:ffff::1", "2001:db9::"},
	{"[2001:00db8::]/+032", "", "2001:db8::1", "2001:db9::"},
	{"fe80::%1/10", "", "fe80::1%2", "fec0::1"},
	{"0:0:0:0:0:0:0:1/128", "", "::1", "::2"},
	{"::ffff:10.0.0.0/104", "Could not parse [::ffff:10.0.0.0] - not an IPv6 address", "", "10.0.0.1"},
	{"10.0.0.0/33", "Value [33] not in range [0,32]", "", "10.0.0.0"},
	{"10.0.256.0/40", "Value [256] not in range [0,255]", "", "10.0.0.0"},
	{"10.0.0/8", "Could not parse [10.0.0/8]", "", "10.0.0.0"},
	{"10.0.0.0/", "Could not parse [10.0.0.0/]", "", "10.0.0.0"},
	{"10.0.0.0/8 ", "Could not parse [10.0.0.0/8 ]", "", "10.0.0.0"},
	{"10.0.0.0/255.0.0.0", "Could not parse [10.0.0.0/255.0.0.0]", "", "10.0.0.0"},
	{"*/0", "Could not parse [*/0]", "", "10.0.0.0"},
	{"::1/129", "Could not parse [::1/129] - prefix length must be between 0 and 128", "", "::1"},
	{"::1/x", "Could not parse [::1/x] - invalid prefix length", "", "::1"},
	{"1::2::3/64", "Could not parse [1::2::3]", "", "1::"},
}

func TestNetworks(t *testing.T) {
	for _, c := range networkCases {
		want := ""
		if c.problem != "" {
			want = "Invalid CIDR notation '" + c.host + "': " + c.problem
		}
		if got := HostProblem(c.host); got != want {
			t.Errorf("%s: %q, want %q", c.host, got, want)
		}
		rule := func(host string, permission int8) *metadata.ACL {
			return &metadata.ACL{ResourceName: "t", PatternType: literal, Principal: "User:a", Host: host, Operation: int8(Read), PermissionType: permission}
		}
		allowing, denying := sessionOver(t, Options{}, rule(c.host, allow)), sessionOver(t, Options{}, rule("*", allow), rule(c.host, deny))
		for inside, clients := range map[bool]string{true: c.inside, false: c.outside} {
			for client := range strings.FieldsSeq(clients) {
				allowing.Host, denying.Host = netip.MustParseAddr(client), netip.MustParseAddr(client)
				if allowing.Has(Read, Topic, "t") != inside || denying.Has(Read, Topic, "t") == inside {
					t.Errorf("%s in %s: want %t", client, c.host, inside)
				}
			}
		}
	}
}

// What the standard library takes for a network means the same here, unless it is an IPv4 network in IPv6 notation.
func FuzzNetwork(f *testing.F) {
	for _, c := range networkCases {
		f.Add(c.host)
	}
	f.Fuzz(func(t *testing.T, host string) {
		got, problem := addresses(host)
		if IsNetwork(host) && got.IsValid() != (problem == "") {
			t.Errorf("%q is %v, with the problem %q", host, got, problem)
		}
		if want, err := netip.ParsePrefix(host); err == nil && !want.Addr().Is4In6() && got != want {
			t.Errorf("%q is %v, want %v", host, got, want)
		}
	})
}
