package tlsconfig

import (
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"golang.org/x/text/unicode/norm"

	"github.com/quire-log/quire/internal/base/lazy"
)

// The tags of a GeneralName (RFC 5280, 4.2.1.6).
const (
	tagEmail     = 1
	tagDNS       = 2
	tagDirectory = 4
	tagURI       = 6
	tagIP        = 7
)

type subtree struct{ Base asn1.RawValue }

type nameConstraints struct {
	Permitted []subtree `asn1:"optional,tag:0"`
	Excluded  []subtree `asn1:"optional,tag:1"`
}

// checkNameConstraints applies the name constraints that crypto/x509 does not know. path begins with the peer.
func checkNameConstraints(path []*x509.Certificate) error {
	for i, authority := range path {
		e := extension(authority, oidNameConstraints)
		if e.Value == nil || (!e.Critical && i == len(path)-1) { // Java ignores those of a trusted certificate
			continue
		}
		var constraints nameConstraints
		if _, err := asn1.Unmarshal(e.Value, &constraints); err != nil {
			return fmt.Errorf("the name constraints of %q: %w", authority.Subject, err)
		}
		for _, cert := range path[:i] {
			if err := constraints.check(cert.Raw); err != nil {
				return fmt.Errorf("the name constraints of %q refuse %q: %w", authority.Subject, cert.Subject, err)
			}
		}
		if 0 < i && i < len(path)-1 && !permitsCommonName(authority, path[0]) {
			return fmt.Errorf("the name constraints of %q refuse the common name of %q", authority.Subject, path[0].Subject)
		}
	}
	return nil
}

var hostName = lazy.Regexp(`^[a-z0-9][a-z0-9-]*(\.[a-z0-9][a-z0-9-]*)*$`)

// permitsCommonName checks the common name of a certificate without host names as its host name, as Java does.
func permitsCommonName(authority, cert *x509.Certificate) bool {
	host := strings.ToLower(cert.Subject.CommonName)
	if len(cert.DNSNames) > 0 || !hostName().MatchString(host) || net.ParseIP(host) != nil {
		return true
	}
	within := func(domain string) bool {
		return domain == "" || strings.HasSuffix("."+host, "."+strings.ToLower(strings.TrimPrefix(domain, ".")))
	}
	permitted := len(authority.PermittedDNSDomains) == 0 || slices.ContainsFunc(authority.PermittedDNSDomains, within)
	return permitted && !slices.ContainsFunc(authority.ExcludedDNSDomains, within)
}

// extension returns the zero value if the certificate lacks the extension.
func extension(cert *x509.Certificate, id asn1.ObjectIdentifier) pkix.Extension {
	for _, e := range cert.Extensions {
		if e.Id.Equal(id) {
			return e
		}
	}
	return pkix.Extension{}
}

// check takes an encoded certificate, because asJavaReads has replaced the subject of the parsed one.
func (c nameConstraints) check(der []byte) error {
	cert, err := x509.ParseCertificate(der)
	if err != nil {
		return err
	}
	var names []asn1.RawValue
	if e := extension(cert, oidAlternativeNames); e.Value != nil {
		if _, err := asn1.Unmarshal(e.Value, &names); err != nil {
			return err
		}
	}
	if len(cert.Subject.Names) > 0 {
		names = append(names, asn1.RawValue{Tag: tagDirectory, Bytes: cert.RawSubject})
	}
	for _, name := range names {
		if slices.Contains([]int{tagEmail, tagDNS, tagURI, tagIP}, name.Tag) {
			continue // crypto/x509 has checked it
		}
		restricted := slices.ContainsFunc(c.Permitted, func(s subtree) bool { return s.Base.Tag == name.Tag })
		permitted, permittedErr := isWithin(name, c.Permitted)
		excluded, excludedErr := isWithin(name, c.Excluded)
		if err := cmp.Or(permittedErr, excludedErr); err != nil {
			return err
		}
		if excluded || (restricted && !permitted) {
			return errors.New("its subject or an alternative name is not permitted")
		}
	}
	return nil
}

func isWithin(name asn1.RawValue, subtrees []subtree) (bool, error) {
	for _, s := range subtrees {
		if s.Base.Tag != name.Tag {
			continue
		}
		if name.Tag != tagDirectory {
			return false, fmt.Errorf("an alternative name of type %d cannot be checked", name.Tag)
		}
		base, baseErr := canonicalName(s.Base.Bytes)
		own, ownErr := canonicalName(name.Bytes)
		if err := cmp.Or(baseErr, ownErr); err != nil {
			return false, err
		}
		if strings.HasPrefix(own, base) {
			return true, nil
		}
	}
	return false, nil
}

// canonicalName returns a line for each part of a distinguished name, without its string types, case and extra spaces.
func canonicalName(der []byte) (string, error) {
	var parts pkix.RDNSequence
	if _, err := asn1.Unmarshal(der, &parts); err != nil {
		return "", err
	}
	var lines strings.Builder
	for _, part := range parts {
		var attributes []string
		for _, a := range part {
			text, ok := a.Value.(string)
			if !ok {
				return "", fmt.Errorf("the attribute %s of a name is not text", a.Type)
			}
			attributes = append(attributes, fmt.Sprintf("%s=%q", a.Type, strings.Fields(strings.ToLower(norm.NFKD.String(text)))))
		}
		slices.Sort(attributes)
		fmt.Fprintln(&lines, attributes)
	}
	return lines.String(), nil
}
