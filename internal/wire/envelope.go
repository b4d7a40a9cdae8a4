package wire

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/twmb/franz-go/pkg/kbin"
	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
)

// principalVersion is the version of Kafka's DefaultPrincipalData.
const principalVersion = 0

// NewEnvelope wraps a client's request for forwarding.
func NewEnvelope(req kmsg.Request, from acl.Session) *kmsg.EnvelopeRequest {
	const lengthBytes = 4
	frame := kmsg.NewRequestFormatter(kmsg.FormatterClientID(from.ClientID)).AppendRequest(nil, req, 0)
	return &kmsg.EnvelopeRequest{
		RequestData:       frame[lengthBytes:],
		RequestPrincipal:  encodePrincipal(from.Principal),
		ClientHostAddress: cmp.Or(from.Host, netip.IPv4Unspecified()).AsSlice(),
	}
}

// encodePrincipal writes Kafka's format, unless the principal has groups.
func encodePrincipal(p auth.Principal) []byte {
	version := int16(principalVersion)
	if p.Groups != "" {
		version = private.GroupsPrincipalVersion
	}
	b := kbin.AppendCompactString(kbin.AppendInt16(nil, version), p.Type)
	b = kbin.AppendCompactString(b, p.Name)
	b = kbin.AppendBool(b, p.TokenAuthenticated)
	if p.Groups != "" {
		b = kbin.AppendCompactString(b, string(p.Groups))
	}
	return AppendNoTags(b, true)
}

// OpenEnvelope returns the request inside an Envelope. It has the client's session and no connection.
func OpenEnvelope(e *kmsg.EnvelopeRequest) (*Request, *kerr.Error) {
	p := kbin.Reader{Src: e.RequestPrincipal}
	version := p.Int16()
	principal := auth.Principal{Type: p.CompactString(), Name: p.CompactString(), TokenAuthenticated: p.Bool()}
	hasGroups := version == private.GroupsPrincipalVersion
	if hasGroups {
		principal.Groups = auth.Groups(p.CompactString())
	}
	if !p.Ok() || (version != principalVersion && !hasGroups) {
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
