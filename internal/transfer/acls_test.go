package transfer

import (
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/client"
)

// readers parses rules such as "+User:ann -Group:guests +User:bob@host".
func readers(text string) Readers {
	var rules []client.ACL
	for word := range strings.FieldsSeq(text) {
		entry := anybody
		if word[0] == '-' {
			entry.Permission = kmsg.ACLPermissionTypeDeny
		}
		principal, host, hasHost := strings.Cut(word[1:], "@")
		if entry.Principal = principal; hasHost {
			entry.Host = host
		}
		rules = append(rules, client.ACL{ACLPattern: client.ACLPattern{Type: kmsg.ACLResourceTypeTopic, Name: "t"}, ACLEntry: entry})
	}
	return ReadersOf(rules, "t")
}

func TestReadersBeyondThoseOfAnOriginal(t *testing.T) {
	for _, c := range []struct{ original, copied, want string }{
		{"+User:ann", "+User:ann", ""},
		{"+User:*", "+User:ann", ""},
		{"+User:*", "", ""},
		{"+User:ann", "", "User:*"},
		{"", "+User:ann", "User:ann"},
		{"+User:ann", "+User:ann +User:bob", "User:bob"},
		{"+User:ann", "+User:ann +User:bob -User:bob", ""},
		{"+User:ann@a", "+User:ann", "User:ann"},
		{"+User:* -User:eve", "+User:*", "User:eve"},
		{"+User:* -User:eve", "+User:* -User:eve@a", "User:eve"},
		{"+User:* -User:eve", "+User:* -User:eve", ""},
		{"+User:* -User:eve", "+User:ann", ""},
		{"+User:* -Group:guests", "+User:ann", "Group:guests"},
	} {
		if got := readers(c.copied).Beyond(readers(c.original)); got != c.want {
			t.Errorf("%+v: got %q", c, got)
		}
	}
}
