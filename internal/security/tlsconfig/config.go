package tlsconfig

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/security/auth/namerules"
	"github.com/quire-log/quire/internal/security/keystore"
)

// Settings are ssl.* properties without a listener's prefix. A missing key has Kafka's default.
type Settings map[string]string

// A Config is loaded Settings. It is immutable.
type Config struct {
	base       *tls.Config
	trusted    []*x509.Certificate // nil: the system's
	roots      *x509.CertPool      // trusted, as verifyChain needs them
	verifyHost bool
	rules      namerules.SSL
	revocation *revocation // nil: none is checked
	// trustsNobody is the error of an empty truststore. It fails each verification, and not the start.
	trustsNobody error
}

// A ValueError is an unusable value of one setting.
type ValueError struct{ Key, Value, Reason string }

func (e *ValueError) Error() string {
	return fmt.Sprintf("Invalid value %s for configuration %s: %s", e.Value, e.Key, e.Reason)
}

// An UnsupportedError names an unknown protocol version or cipher suite, in Java's words.
type UnsupportedError string

func (e UnsupportedError) Error() string { return string(e) }

// Load reads the settings and their stores.
func Load(s Settings) (_ *Config, err error) {
	base := &tls.Config{SessionTicketsDisabled: true, DynamicRecordSizingDisabled: true} // keeps I3
	c := &Config{base: base}
	if err := s.setVersions(base); err != nil {
		return nil, err
	}
	if err := s.setCipherSuites(base); err != nil {
		return nil, err
	}
	const identification, mapping = "ssl.endpoint.identification.algorithm", "ssl.principal.mapping.rules"
	algorithm, set := s[identification]
	if algorithm != "" && !strings.EqualFold(algorithm, "https") {
		return nil, &ValueError{identification, algorithm, "String must be https or empty"}
	}
	c.verifyHost = !set || algorithm != ""
	if c.rules, err = namerules.ParseSSL(cmp.Or(s[mapping], "DEFAULT")); err != nil {
		return nil, &ValueError{mapping, s[mapping], err.Error()}
	}
	switch strings.ToLower(s["ssl.client.auth"]) {
	case "required":
		base.ClientAuth, base.VerifyPeerCertificate = tls.RequireAnyClientCert, c.verifyClient
	case "requested":
		base.ClientAuth, base.VerifyPeerCertificate = tls.RequestClientCert, c.verifyClient
	}
	c.trusted, err = s.orJVMTruststore().truststore()
	hasKey := s["ssl.keystore.location"] != "" || s["ssl.keystore.key"] != ""
	if errors.Is(err, keystore.ErrNoCertificate) && hasKey && base.ClientAuth == tls.NoClientCert { // a listener may never need it
		c.trusted, c.trustsNobody = []*x509.Certificate{}, err
	} else if err != nil {
		return nil, err
	}
	if c.trusted != nil {
		base.RootCAs = pool(c.trusted)
		base.ClientCAs = base.RootCAs
		c.roots = issuerPool(c.trusted)
	}
	if c.revocation, err = s.revocation(); err != nil {
		return nil, err
	}
	if base.Certificates, err = s.keystore(); err != nil {
		return nil, err
	}
	return c, nil
}

// Server returns the configuration of a listener. The caller must not change it.
func (c *Config) Server() *tls.Config { return c.base }

// RequiresCertificate reports whether a listener admits only clients with a trusted certificate.
func (c *Config) RequiresCertificate() bool { return c.base.ClientAuth == tls.RequireAnyClientCert }

// Client returns the configuration for a connection to a host, with or without a port.
func (c *Config) Client(host string) *tls.Config {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	own := c.base.Clone()
	// Go's own verification has neither a check of the chain alone nor Java's fallback to the common name. keeps I1
	own.ServerName, own.InsecureSkipVerify = host, true
	own.VerifyPeerCertificate = nil // it verifies clients
	own.GetClientCertificate = c.chooseCertificate
	own.VerifyConnection = func(s tls.ConnectionState) error {
		chains, err := c.verifyChain(s.PeerCertificates, x509.ExtKeyUsageServerAuth)
		if err = cmp.Or(err, c.revocation.check(chains)); err != nil || !c.verifyHost {
			return err
		}
		leaf := *s.PeerCertificates[0]
		if len(leaf.DNSNames) == 0 && leaf.Subject.CommonName != "" && c.trusted != nil {
			leaf.DNSNames = []string{leaf.Subject.CommonName}
		}
		return leaf.VerifyHostname(host)
	}
	return own
}

// Trusted returns the certificates of the truststore. The caller must not change them.
func (c *Config) Trusted() []*x509.Certificate { return c.trusted }

// Authenticate verifies the chain of a client that has proven its key to another listener, and returns its user name.
func (c *Config) Authenticate(chain []*x509.Certificate) (string, error) {
	chains, err := c.verifyChain(chain, x509.ExtKeyUsageClientAuth)
	if err = cmp.Or(err, c.revocation.check(chains)); err != nil {
		return "", err
	}
	return c.User(chain[0])
}

// User maps a client's certificate to a user name by ssl.principal.mapping.rules.
func (c *Config) User(cert *x509.Certificate) (string, error) {
	name, err := namerules.DistinguishedName(cert.RawSubject)
	if err != nil {
		return "", err
	}
	return c.rules.Apply(name)
}

// FirstToExpire returns that certificate of each store, or nil for a store that is not configured.
func (c *Config) FirstToExpire() (keystore, truststore *x509.Certificate) {
	first := func(certs []*x509.Certificate) *x509.Certificate {
		if len(certs) == 0 {
			return nil
		}
		return slices.MinFunc(certs, func(a, b *x509.Certificate) int { return a.NotAfter.Compare(b.NotAfter) })
	}
	var own []*x509.Certificate
	for _, identity := range c.base.Certificates {
		own = append(own, chainOf(identity)...)
	}
	return first(own), first(c.trusted)
}

func chainOf(identity tls.Certificate) []*x509.Certificate {
	chain, _ := x509.ParseCertificates(slices.Concat(identity.Certificate...)) // the keystore has parsed them before
	return chain
}

func pool(certs []*x509.Certificate) *x509.CertPool {
	p := x509.NewCertPool()
	for _, cert := range certs {
		p.AddCert(cert)
	}
	return p
}

func (s Settings) list(key string) []string {
	return strings.Fields(strings.ReplaceAll(s[key], ",", " "))
}

func (s Settings) setVersions(c *tls.Config) error {
	const key = "ssl.enabled.protocols"
	var versions []uint16
	if len(s.list(key)) == 0 {
		versions = []uint16{tls.VersionTLS12, tls.VersionTLS13}
	}
	for _, name := range s.list(key) {
		switch name {
		case "TLSv1.3":
			versions = append(versions, tls.VersionTLS13)
		case "TLSv1.2":
			versions = append(versions, tls.VersionTLS12)
		case "TLSv1.1", "TLSv1", "SSLv3", "SSLv2Hello": // Java knows these, and disables them too
		default:
			return UnsupportedError("Unsupported protocol: " + name)
		}
	}
	if len(versions) == 0 {
		return &ValueError{key, s[key], "Quire supports TLSv1.2 and TLSv1.3"}
	}
	c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions)
	return nil
}

// setCipherSuites skips the suites that only Java has, and disables a version for which no suite is listed.
// Go offers no choice among the suites of TLS 1.3, so a listener can only refuse a client that offers no listed one.
func (s Settings) setCipherSuites(c *tls.Config) error {
	names := s.list("ssl.cipher.suites")
	if len(names) == 0 {
		return nil
	}
	var versions []uint16
	for _, suite := range append(tls.CipherSuites(), tls.InsecureCipherSuites()...) {
		version := slices.Max(suite.SupportedVersions)
		broken := strings.Contains(suite.Name, "_RC4_") || strings.Contains(suite.Name, "_3DES_")
		if slices.Contains(names, suite.Name) && !broken && c.MinVersion <= version && version <= c.MaxVersion {
			c.CipherSuites, versions = append(c.CipherSuites, suite.ID), append(versions, version)
		}
	}
	if len(versions) == 0 {
		return UnsupportedError("Unsupported CipherSuite: " + strings.Join(names, ", "))
	}
	if c.MinVersion, c.MaxVersion = slices.Min(versions), slices.Max(versions); c.MaxVersion == tls.VersionTLS13 {
		c.GetConfigForClient = func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
			if !slices.ContainsFunc(hello.CipherSuites, func(id uint16) bool { return slices.Contains(c.CipherSuites, id) }) {
				return nil, errors.New("the client offers none of ssl.cipher.suites")
			}
			return nil, nil
		}
	}
	return nil
}
