package wire

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// principalVersion is the version of Kafka's DefaultPrincipalData.
const principalVersion = 0

// NewEnvelope wraps a client's request for forwarding.
func NewEnvelope(req kmsg.Request, from acl.Session) *kmsg.EnvelopeRequest {
	const lengthBytes = 4
	p := kbin.AppendCompactString(kbin.AppendInt16(nil, principalVersion), from.Principal.Type)
	p = kbin.AppendCompactString(p, from.Principal.Name)
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(from.ClientID)).AppendRequest(nil, req, 0)
	return &kmsg.EnvelopeRequest{
		RequestData:       frame[lengthBytes:],
		RequestPrincipal:  AppendNoTags(kbin.AppendBool(p, from.Principal.TokenAuthenticated), true),
		ClientHostAddress: cmp.Or(from.Host, netip.IPv4Unspecified()).AsSlice(),
	}
}

// OpenEnvelope returns the request inside an Envelope. It has the client's session and no connection.
func OpenEnvelope(e *kmsg.EnvelopeRequest) (*Request, *kerr.Error) {
	p := kbin.Reader{Src: e.RequestPrincipal}
	version := p.Int16()
	principal := auth.Principal{Type: p.CompactString(), Name: p.CompactString(), TokenAuthenticated: p.Bool()}
	if !p.Ok() || version != principalVersion {
		return nil, kerr.PrincipalDeserializationFailure
	}
	r := &Request{Received: time.Now()}
	host, ok := netip.AddrFromSlice(e.ClientHostAddress)
	if !ok || r.parseHeader(e.RequestData, func(key int16) (int16, bool) { return firstFlexible(key), true }) != nil {
		return nil, kerr.InvalidRequest
	}
	r.OnBehalfOf(principal, host.Unmap())
	return r, nil
}
