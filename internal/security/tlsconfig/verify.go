package tlsconfig

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"slices"
)

var (
	oidAlternativeNames = asn1.ObjectIdentifier{2, 5, 29, 17}
	oidNameConstraints  = asn1.ObjectIdentifier{2, 5, 29, 30}
)

// verifyClient replaces the verification of crypto/tls, which refuses clients that Java admits. Its price is that every refused
// client gets the alert bad_certificate. crypto/tls still demands a certificate where one is required, and the proof of its key.
func (c *Config) verifyClient(encoded [][]byte, _ [][]*x509.Certificate) error {
	if len(encoded) == 0 {
		return nil
	}
	chain := make([]*x509.Certificate, len(encoded))
	for i, der := range encoded {
		var err error
		if chain[i], err = x509.ParseCertificate(der); err != nil {
			return err
		}
	}
	chains, err := c.verifyChain(chain, x509.ExtKeyUsageClientAuth)
	if err != nil {
		return &tls.CertificateVerificationError{UnverifiedCertificates: chain, Err: err}
	}
	return c.revocation.check(chains)
}

// verifyChain returns the valid paths from a peer's certificate to the truststore. The system's authorities get Go's rules.
func (c *Config) verifyChain(chain []*x509.Certificate, usage x509.ExtKeyUsage) ([][]*x509.Certificate, error) {
	if c.trustsNobody != nil {
		return nil, c.trustsNobody
	}
	usages := []x509.ExtKeyUsage{usage}
	if c.trusted == nil {
		return chain[0].Verify(x509.VerifyOptions{Intermediates: pool(chain[1:]), KeyUsages: usages})
	}
	paths, err := asJavaReads(chain[0]).Verify(x509.VerifyOptions{Roots: c.roots, Intermediates: issuerPool(chain[1:]), KeyUsages: usages})
	var valid [][]*x509.Certificate
	for _, path := range paths {
		if err = checkNameConstraints(path); err == nil {
			valid = append(valid, path)
		}
	}
	if len(valid) == 0 {
		return nil, err
	}
	return valid, nil
}

// asJavaReads returns a copy that x509.Certificate.Verify judges as Java judges the original. The signed bytes stay as they are.
// A path of such copies must also pass checkNameConstraints.
func asJavaReads(original *x509.Certificate) *x509.Certificate {
	cert := *original
	isHandled := func(id asn1.ObjectIdentifier) bool {
		return id.Equal(oidAlternativeNames) || id.Equal(oidNameConstraints)
	}
	cert.UnhandledCriticalExtensions = slices.DeleteFunc(slices.Clone(cert.UnhandledCriticalExtensions), isHandled)
	cert.RawSubject, cert.RawIssuer = comparableName(cert.RawSubject), comparableName(cert.RawIssuer)
	return &cert
}

// chooseCertificate is the choice of crypto/tls, but compares the names of authorities as verifyChain does.
func (c *Config) chooseCertificate(request *tls.CertificateRequestInfo) (*tls.Certificate, error) {
	ofAnyAuthority := *request
	ofAnyAuthority.AcceptableCAs = nil
	acceptable := func(cert *x509.Certificate) bool {
		return len(request.AcceptableCAs) == 0 || slices.ContainsFunc(request.AcceptableCAs, func(name []byte) bool {
			return bytes.Equal(comparableName(name), comparableName(cert.RawIssuer))
		})
	}
	for _, identity := range c.base.Certificates {
		if ofAnyAuthority.SupportsCertificate(&identity) == nil && slices.ContainsFunc(chainOf(identity), acceptable) {
			return &identity, nil
		}
	}
	return &tls.Certificate{}, nil
}

// comparableName returns the canonical form of a name, by which Java finds an issuer. Go does so by its bytes.
func comparableName(der []byte) []byte {
	if canonical, err := canonicalName(der); err == nil {
		return []byte(canonical)
	}
	return der
}

func issuerPool(certs []*x509.Certificate) *x509.CertPool {
	issuers := x509.NewCertPool()
	for _, cert := range certs {
		issuer := asJavaReads(cert)
		issuer.ExtKeyUsage, issuer.UnknownExtKeyUsage = nil, nil // Java reads only the peer's own
		issuers.AddCert(issuer)
	}
	return issuers
}
