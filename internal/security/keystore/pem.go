package keystore

import (
	"bytes"
	"crypto"
	"crypto/ecdsa"
	"crypto/ed25519"
	"crypto/rsa"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// storeMax bounds the bytes of a store.
const storeMax = 16 << 20

// ReadFile reads a keystore or truststore file of bounded size.
func ReadFile(path string) ([]byte, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, storeMax+1))
	if err == nil && len(b) > storeMax {
		err = fmt.Errorf("the store is larger than %d bytes", storeMax)
	}
	return b, err
}

// pemBlock finds what pem.Decode finds, and also what stands in one line of a properties file, with blanks for the line breaks.
// The second group are headers.
var pemBlock = lazy.Regexp(`-----BEGIN ([A-Z0-9 ]+)-----((?:\s*[^\r\n:]*:[^\r\n]*[\r\n]+)*)([A-Za-z0-9+/=\s]+)-----END ([A-Z0-9 ]+)-----`)

// pemBlocks calls each for the blocks in b whose label ends in suffix.
func pemBlocks(b []byte, suffix string, each func(label string, der []byte) error) error {
	b, err := textfile.ToUTF8(b)
	if err != nil {
		return err
	}
	for _, m := range pemBlock().FindAllSubmatch(b, -1) {
		label := string(m[1])
		if !strings.HasSuffix(label, suffix) || label != string(m[4]) {
			continue
		}
		der, err := base64.StdEncoding.DecodeString(string(bytes.Join(bytes.Fields(m[3]), nil)))
		if err == nil && bytes.Contains(m[2], []byte("ENCRYPTED")) {
			err = errOldEncryption
		}
		if err != nil {
			return fmt.Errorf("%s: %w", label, err)
		}
		if err := each(label, der); err != nil {
			return fmt.Errorf("%s: %w", label, err)
		}
	}
	return nil
}

// PEMCertificates parses every certificate in PEM text.
func PEMCertificates(b []byte) (certs []*x509.Certificate, err error) {
	err = pemBlocks(b, "CERTIFICATE", func(_ string, der []byte) error {
		cert, err := x509.ParseCertificate(der)
		certs = append(certs, cert)
		return err
	})
	if err == nil && len(certs) == 0 {
		err = PEMError("At least one certificate expected, but none found")
	}
	return certs, err
}

// PEMIdentity reads a private key, which password decrypts if it is encrypted, and the certificates that go with it, its own first.
func PEMIdentity(key, chain []byte, password string) (*tls.Certificate, error) {
	private, err := PEMKey(key, password)
	if err != nil {
		return nil, err
	}
	certs, err := PEMCertificates(chain)
	if err != nil {
		return nil, err
	}
	return identity(private, certs)
}

// PEMKey reads the one private key in PEM text.
func PEMKey(key []byte, password string) (any, error) {
	var keys []any
	err := pemBlocks(key, "PRIVATE KEY", func(label string, der []byte) error {
		k, err := privateKey(label, der, password)
		keys = append(keys, k)
		return err
	})
	switch {
	case err != nil:
		return nil, err
	case len(keys) == 0:
		return nil, PEMError("Private key not provided")
	case len(keys) > 1:
		return nil, PEMError(fmt.Sprintf("Expected one private key, but found %d entries in PEM file", len(keys)))
	}
	return keys[0], nil
}

// identity puts a key and its certificates together, if they belong together.
func identity(key any, certs []*x509.Certificate) (*tls.Certificate, error) {
	var public crypto.PublicKey
	switch k := key.(type) {
	case *rsa.PrivateKey:
		public = k.Public()
	case *ecdsa.PrivateKey:
		public = k.Public()
	case ed25519.PrivateKey:
		public = k.Public()
	default:
		return nil, fmt.Errorf("a private key of type %T cannot be used", key)
	}
	of, ok := certs[0].PublicKey.(interface{ Equal(crypto.PublicKey) bool })
	if !ok || !of.Equal(public) {
		return nil, errors.New("the private key does not match the first certificate")
	}
	cert := &tls.Certificate{PrivateKey: key, Leaf: certs[0]}
	for _, c := range certs {
		cert.Certificate = append(cert.Certificate, c.Raw)
	}
	return cert, nil
}

// A PEMError reports, in Kafka's words, PEM text with the wrong number of keys or certificates.
type PEMError string

func (e PEMError) Error() string { return string(e) }
