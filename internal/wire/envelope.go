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
func NewEnvelope(req kmsg.Request, from acl.Session) (*kmsg.EnvelopeRequest, error) {
	const lengthBytes = 4
	frame, err := AppendRequest(nil, kmsg.NewRequestFormatter(kmsg.FormatterClientID(from.ClientID)), req, 0)
	if err != nil {
		return nil, err
	}
	return &kmsg.EnvelopeRequest{
		RequestData:       frame[lengthBytes:],
		RequestPrincipal:  encodePrincipal(from.Principal),
		ClientHostAddress: cmp.Or(from.Host, netip.IPv4Unspecified()).AsSlice(),
	}, nil
}

// encodePrincipal writes Kafka's format, unless the principal has groups.
// A name or the groups can exceed the limit of a string, so it writes them as bytes, which have the same encoding.
func encodePrincipal(p auth.Principal) []byte {
	version := int16(principalVersion)
	if p.Groups != "" {
		version = private.GroupsPrincipalVersion
	}
	b := kbin.AppendCompactBytes(kbin.AppendInt16(nil, version), []byte(p.Type))
	b = kbin.AppendCompactBytes(b, []byte(p.Name))
	b = kbin.AppendBool(b, p.TokenAuthenticated)
	if p.Groups != "" {
		b = kbin.AppendCompactBytes(b, []byte(p.Groups))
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
