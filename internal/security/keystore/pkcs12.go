package keystore

import (
	"bytes"
	"crypto"
	"crypto/tls"
	"crypto/x509"
	"encoding/asn1"
	"errors"
	"fmt"

	"software.sslmate.com/src/go-pkcs12"
)

// checkPKCS12 names the formats that are mistaken for PKCS #12.
func checkPKCS12(b []byte, path, key string) error {
	switch {
	case bytes.HasPrefix(b, []byte("\xce\xce\xce\xce")):
		return fmt.Errorf("this is a JCEKS store; Quire reads PEM, PKCS #12 and JKS. Convert it: keytool -importkeystore -srckeystore %s -destkeystore %s.p12 -deststoretype PKCS12", path, path)
	case len(b) == 0:
		return errors.New("the file is empty")
	case bytes.Contains(b, []byte("-----BEGIN ")):
		return fmt.Errorf("the file is PEM: set %s=PEM", key)
	}
	return nil
}

// hasMAC reports whether a store is sealed with a password. A malformed one counts as sealed.
func hasMAC(b []byte) bool {
	var parts []asn1.RawValue // the version, the content and the MAC
	_, err := asn1.Unmarshal(b, &parts)
	return err != nil || len(parts) != 2
}

// ErrNoCertificate is the error of a truststore that Java reads as empty.
var ErrNoCertificate = errors.New("it holds no certificate")

// PKCS12Certificates returns the certificates of a truststore in PKCS #12.
func PKCS12Certificates(b []byte, path, password string) (certs []*x509.Certificate, err error) {
	if err := checkPKCS12(b, path, "ssl.truststore.type"); err != nil {
		return nil, err
	}
	defer recoverAsError(&err)
	if certs, err = pkcs12.DecodeTrustStore(b, password); err != nil && !hasMAC(b) {
		password = "" // Java opens such a store with any password
		certs, err = pkcs12.DecodeTrustStore(b, password)
	}
	if err != nil && !errors.Is(err, pkcs12.ErrIncorrectPassword) {
		// One file often serves as keystore and truststore.
		if _, first, others, err := pkcs12.DecodeChain(b, password); err == nil {
			return trustedOf(first, others), nil
		}
		// A store with certificates that no tool of Java's marked as trusted, is none for the package.
		err = fmt.Errorf("%w that is marked as trusted (%w): keytool -importcert makes a truststore of a certificate, "+
			"or use its PEM with ssl.truststore.type=PEM", ErrNoCertificate, err)
	}
	if err == nil && len(certs) == 0 {
		err = ErrNoCertificate
	}
	return certs, err
}

// PKCS12Identity returns the key of a keystore in PKCS #12, with its chain. Other certificates may be in it in any order: whom to trust often is.
func PKCS12Identity(b []byte, path, password string) (cert *tls.Certificate, err error) {
	if err := checkPKCS12(b, path, "ssl.keystore.type"); err != nil {
		return nil, err
	}
	defer recoverAsError(&err)
	private, first, others, err := pkcs12.DecodeChain(b, password)
	if err != nil && !hasMAC(b) {
		private, first, others, err = pkcs12.DecodeChain(b, "")
	}
	if err != nil {
		return nil, err
	}
	return identity(private, chainOf(private, append([]*x509.Certificate{first}, others...)))
}

// chainOf returns the certificate of a key and after each that of who signed it, as far as they are among certs. Without one of the key it
// returns certs.
func chainOf(private any, certs []*x509.Certificate) []*x509.Certificate {
	signer, ok := private.(crypto.Signer)
	if !ok {
		return certs
	}
	var chain []*x509.Certificate
	for i, cert := range certs {
		if of, ok := cert.PublicKey.(interface{ Equal(crypto.PublicKey) bool }); ok && of.Equal(signer.Public()) {
			chain = append(chain, cert)
			certs = append(certs[:i:i], certs[i+1:]...)
			break
		}
	}
	if chain == nil {
		return certs
	}
	for {
		last := chain[len(chain)-1]
		if bytes.Equal(last.RawIssuer, last.RawSubject) {
			return chain
		}
		i := 0
		for ; i < len(certs); i++ {
			if bytes.Equal(certs[i].RawSubject, last.RawIssuer) && last.CheckSignatureFrom(certs[i]) == nil {
				break
			}
		}
		if i == len(certs) {
			return chain
		}
		chain = append(chain, certs[i])
		certs = append(certs[:i:i], certs[i+1:]...)
	}
}

// trustedOf picks what Java trusts in a store with a key: the key's certificate and imported ones, but not the rest of the
// key's chain. keytool writes the chain first, and repeats an authority that was also imported.
func trustedOf(own *x509.Certificate, others []*x509.Certificate) []*x509.Certificate {
	for last := own; len(others) > 0 && !bytes.Equal(last.RawIssuer, last.RawSubject) && bytes.Equal(last.RawIssuer, others[0].RawSubject); {
		last, others = others[0], others[1:]
	}
	return append(others, own)
}
