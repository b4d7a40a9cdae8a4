package wire

import (
	"net/netip"
	"testing"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

func FuzzOpenEnvelope(f *testing.F) {
	from := acl.Session{Principal: auth.Principal{Type: "User", Name: "a", TokenAuthenticated: true}, Host: netip.IPv6Loopback(), ClientID: "c"}
	e := NewEnvelope(&kmsg.CreateTopicsRequest{Version: 7}, from)
	if r, err := OpenEnvelope(e); err != nil || r.Session() != from {
		f.Fatalf("the session is lost: %+v, %v", r, err)
	}
	f.Add(e.RequestData, e.RequestPrincipal, e.ClientHostAddress)
	from.Principal.Groups = "ops"
	e = NewEnvelope(&kmsg.CreateTopicsRequest{Version: 7}, from)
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
		if again, err := OpenEnvelope(NewEnvelope(&kmsg.CreateTopicsRequest{}, r.Session())); err != nil || again.Session() != r.Session() {
			t.Errorf("%+v does not survive forwarding: %v", r.Session(), err)
		}
	})
}
