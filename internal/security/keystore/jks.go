package keystore

import (
	"bytes"
	"crypto/sha1"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"unicode"

	jks "github.com/pavlo-v-chernykh/keystore-go/v4"
)

// IsJKS reports whether a store is in JKS. As in Java, the content decides between JKS and PKCS #12, not the configured type.
func IsJKS(b []byte) bool { return bytes.HasPrefix(b, []byte("\xfe\xed\xfe\xed")) }

var errJKSDigest = errors.New("the password is incorrect, or the store is damaged")

// jksPassword encodes a password for the library, which takes each byte for one character.
func jksPassword(password string) (b []byte, err error) {
	for _, r := range password {
		if r > unicode.MaxLatin1 {
			return nil, errors.New("a JKS password must be in Latin-1; convert the store with keytool -importkeystore -deststoretype PKCS12")
		}
		b = append(b, byte(r))
	}
	return b, nil
}

func loadJKS(b []byte, password string) (jks.KeyStore, error) {
	store := jks.New(jks.WithOrderedAliases(), jks.WithCaseExactAliases())
	secret, err := jksPassword(password)
	if err != nil {
		return store, err
	}
	switch err := store.Load(bytes.NewReader(b), secret); {
	case err == nil:
		return store, nil
	case err.Error() == "got invalid digest": // the library has no error value for it
		return store, errJKSDigest
	default:
		return store, fmt.Errorf("the JKS store is damaged: %w", err)
	}
}

// withoutPassword returns a well-formed store with the digest that the empty password gives. The library loads no entry unless
// the digest matches.
func withoutPassword(b []byte) []byte {
	r := bytes.NewReader(b)
	if jks.New().Load(r, nil) == nil {
		return b
	}
	entries := b[:len(b)-r.Len()-sha1.Size] // the digest is the last that was read, and other bytes may follow it
	const salt = "Mighty Aphrodite"         // of the format
	digest := sha1.Sum(append([]byte(salt), entries...))
	return slices.Concat(entries, digest[:])
}

// JKSCertificates returns the certificates of a truststore, including the certificate of each key.
// As in Java, the store's integrity is not checked without a password.
func JKSCertificates(b []byte, password string) (certs []*x509.Certificate, err error) {
	defer recoverAsError(&err)
	store, err := loadJKS(b, password)
	if err == errJKSDigest && password == "" {
		store, err = loadJKS(withoutPassword(b), "")
	}
	if err != nil {
		return nil, err
	}
	unusable := ErrNoCertificate
	for _, alias := range store.Aliases() {
		var der []byte
		if entry, err := store.GetTrustedCertificateEntry(alias); err == nil {
			der = entry.Certificate.Content
		} else if chain, err := store.GetPrivateKeyEntryCertificateChain(alias); err == nil && len(chain) > 0 {
			der = chain[0].Content
		}
		// Copies of Java's cacerts hold old roots that Go cannot parse. They are left untrusted.
		if cert, err := x509.ParseCertificate(der); err == nil {
			certs = append(certs, cert)
		} else {
			unusable = fmt.Errorf("alias %q: %w", alias, err)
		}
	}
	if len(certs) == 0 {
		return nil, unusable
	}
	return certs, nil
}

// JKSIdentities returns the keys of a keystore with their chains, in the order of their aliases.
func JKSIdentities(b []byte, password, keyPassword string) (all []tls.Certificate, err error) {
	defer recoverAsError(&err)
	store, err := loadJKS(b, password)
	if err != nil {
		return nil, err
	}
	for _, alias := range store.Aliases() {
		if store.IsPrivateKeyEntry(alias) {
			own, err := jksIdentity(store, alias, keyPassword)
			if err != nil {
				return nil, fmt.Errorf("alias %q: %w", alias, err)
			}
			all = append(all, *own)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("it holds no private key")
	}
	return all, nil
}

func jksIdentity(store jks.KeyStore, alias, password string) (*tls.Certificate, error) {
	secret, err := jksPassword(password)
	if err != nil {
		return nil, err
	}
	entry, err := store.GetPrivateKeyEntry(alias, secret)
	if err != nil {
		return nil, fmt.Errorf("cannot decrypt the key; check ssl.key.password: %w", err)
	}
	key, err := x509.ParsePKCS8PrivateKey(entry.PrivateKey)
	if err != nil {
		return nil, err
	}
	chain := make([]*x509.Certificate, len(entry.CertificateChain))
	for i, c := range entry.CertificateChain {
		if chain[i], err = x509.ParseCertificate(c.Content); err != nil {
			return nil, err
		}
	}
	if len(chain) == 0 {
		return nil, errors.New("the key has no certificate")
	}
	return identity(key, chain)
}
