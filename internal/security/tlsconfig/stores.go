package tlsconfig

import (
	"cmp"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/keystore"
)

// A ConflictError reports, in Kafka's words, store settings that do not fit together.
type ConflictError string

func (e ConflictError) Error() string { return string(e) }

// A StoreError is a store that cannot be read.
type StoreError struct {
	Kind     string // keystore or truststore
	Location string // empty for PEM text in the settings
	Type     string
	Err      error
}

func (e *StoreError) Error() string {
	return fmt.Sprintf("cannot load the %s %s of type %s: %v", e.Kind, cmp.Or(e.Location, "text"), e.Type, e.Err)
}

func (e *StoreError) Unwrap() error { return e.Err }

// orJVMTruststore returns s, or if that names no truststore the one in KAFKA_OPTS, which Java then trusts instead of the system's.
func (s Settings) orJVMTruststore() Settings {
	system := auth.SystemProperties(auth.JVMOptions())
	store := system["javax.net.ssl.trustStore"]
	if store == "" || s["ssl.truststore.location"] != "" || s["ssl.truststore.certificates"] != "" {
		return s
	}
	return Settings{"ssl.truststore.location": store, "ssl.truststore.password": system["javax.net.ssl.trustStorePassword"]}
}

// truststore returns the trusted certificates, or nil for the system's.
func (s Settings) truststore() ([]*x509.Certificate, error) {
	location, text, typ := s["ssl.truststore.location"], s["ssl.truststore.certificates"], s.storeType("ssl.truststore.type")
	_, secret := s["ssl.truststore.password"]
	switch {
	case text != "" && typ != "PEM":
		return nil, ConflictError("SSL trust store certs can be specified only for PEM, but trust store type is " + typ + ".")
	case text != "" && location != "":
		return nil, ConflictError("Both SSL trust store location and separate trust certificates are specified.")
	case secret && typ == "PEM":
		return nil, ConflictError("SSL trust store password cannot be specified for PEM format.")
	case secret && location == "" && text == "":
		return nil, ConflictError("SSL trust store is not specified, but trust store password is specified.")
	case location == "" && text == "":
		return nil, nil
	}
	certs, err := func() ([]*x509.Certificate, error) {
		if text != "" {
			return keystore.PEMCertificates([]byte(text))
		}
		b, err := keystore.ReadFile(location)
		if err != nil {
			return nil, err
		}
		if typ == "PEM" {
			return keystore.PEMCertificates(b)
		}
		if keystore.IsJKS(b) {
			return keystore.JKSCertificates(b, s["ssl.truststore.password"])
		}
		return keystore.PKCS12Certificates(b, location, s["ssl.truststore.password"])
	}()
	if err != nil {
		return nil, &StoreError{"truststore", location, typ, err}
	}
	return certs, nil
}

// keystore returns the keys with their chains, or nil without a keystore.
func (s Settings) keystore() ([]tls.Certificate, error) {
	location, key, chain, typ := s["ssl.keystore.location"], s["ssl.keystore.key"], s["ssl.keystore.certificate.chain"], s.storeType("ssl.keystore.type")
	secret, hasSecret := s["ssl.keystore.password"]
	switch {
	case key != "" && typ != "PEM":
		return nil, ConflictError("SSL private key can be specified only for PEM, but key store type is " + typ + ".")
	case key != "" && location != "":
		return nil, ConflictError("Both SSL key store location and separate private key are specified.")
	case key != "" && chain == "":
		return nil, ConflictError("SSL private key is specified, but certificate chain is not specified.")
	case chain != "" && key == "":
		return nil, ConflictError("SSL certificate chain is specified, but private key is not specified")
	case hasSecret && typ == "PEM":
		return nil, ConflictError("SSL key store password cannot be specified with PEM format, only key password may be specified.")
	case location != "" && typ != "PEM" && !hasSecret:
		return nil, ConflictError("SSL key store is specified, but key store password is not specified.")
	case hasSecret && location == "":
		return nil, ConflictError("SSL key store is not specified, but key store password is specified.")
	case location == "" && key == "":
		return nil, nil
	}
	identities, err := func() ([]tls.Certificate, error) {
		if key != "" {
			return one(keystore.PEMIdentity([]byte(key), []byte(chain), s["ssl.key.password"]))
		}
		b, err := keystore.ReadFile(location)
		if err != nil {
			return nil, err
		}
		if typ == "PEM" {
			return one(keystore.PEMIdentity(b, b, s["ssl.key.password"]))
		}
		if keystore.IsJKS(b) {
			return keystore.JKSIdentities(b, secret, cmp.Or(s["ssl.key.password"], secret))
		}
		return one(keystore.PKCS12Identity(b, location, secret))
	}()
	if err != nil {
		return nil, &StoreError{"keystore", location, typ, err}
	}
	return identities, nil
}

func (s Settings) storeType(key string) string {
	if typ, ok := s[key]; ok {
		return strings.ToUpper(typ)
	}
	return "JKS"
}

func one(identity *tls.Certificate, err error) ([]tls.Certificate, error) {
	if err != nil {
		return nil, err
	}
	return []tls.Certificate{*identity}, nil
}
