package wire

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

func envelopeFrom(t testing.TB, from acl.Session) *kmsg.EnvelopeRequest {
	t.Helper()
	e, err := NewEnvelope(&kmsg.CreateTopicsRequest{Version: 7}, from)
	if err != nil {
		t.Fatal(err)
	}
	return e
}

func TestEnvelopeKeepsALongPrincipal(t *testing.T) {
	long := strings.Repeat("x", StringBytesMax+1)
	from := acl.Session{Principal: auth.Principal{Type: "User", Name: long, Groups: auth.Groups(long)}, Host: netip.IPv6Loopback()}
	if r, err := OpenEnvelope(envelopeFrom(t, from)); err != nil || r.Session() != from {
		t.Errorf("the principal is lost: %v", err)
	}
}

func FuzzOpenEnvelope(f *testing.F) {
	from := acl.Session{Principal: auth.Principal{Type: "User", Name: "a", TokenAuthenticated: true}, Host: netip.IPv6Loopback(), ClientID: "c"}
	e := envelopeFrom(f, from)
	if r, err := OpenEnvelope(e); err != nil || r.Session() != from {
		f.Fatalf("the session is lost: %+v, %v", r, err)
	}
	f.Add(e.RequestData, e.RequestPrincipal, e.ClientHostAddress)
	from.Principal.Groups = "ops"
	e = envelopeFrom(f, from)
	if r, err := OpenEnvelope(e); err != nil || r.Session() != from {
		f.Fatalf("the groups are lost: %+v, %v", r, err)
	}
	if (&kbin.Reader{Src: e.RequestPrincipal}).Int16() == principalVersion {
		f.Fatal("a controller that knows no groups would accept this principal")
	}
	f.Add(e.RequestData, e.RequestPrincipal, e.ClientHostAddress)
	f.Fuzz(func(t *testing.T, data, principal, host []byte) {
		r, err := OpenEnvelope(&kmsg.EnvelopeRequest{RequestData: data, RequestPrincipal: principal, ClientHostAddress: host})
		if err != nil {
			return
		}
		if again, err := OpenEnvelope(envelopeFrom(t, r.Session())); err != nil || again.Session() != r.Session() {
			t.Errorf("%+v does not survive forwarding: %v", r.Session(), err)
		}
	})
}
