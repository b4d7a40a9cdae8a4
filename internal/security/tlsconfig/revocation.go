//lint:file-ignore SA1019 x509.ParseRevocationList refuses lists of version 1, which openssl ca writes and Java accepts.

package tlsconfig

import (
	"bytes"
	"cmp"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/asn1"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/keystore"
)

const (
	crlKey          = "ssl.crl.location"
	crlBytesMax     = 32 << 20
	crlURLsMax      = 64
	crlFetchTimeout = 5 * time.Second
	crlRefresh      = 30 * time.Second // Java's
	crlRetry        = time.Second
	crlClockSkew    = 15 * time.Minute // Java's
)

// A crl is a revocation list, indexed by serial number.
type crl struct {
	*pkix.CertificateList
	issuer  string
	revoked map[string]bool
	signers sync.Map // the public keys that have verified it
}

var deltaCRL = asn1.ObjectIdentifier{2, 5, 29, 27}

// parseCRLs reads one list in DER, or several in PEM.
func parseCRLs(b []byte) (all []*crl, _ error) {
	encoded := [][]byte{b}
	if text, err := textfile.ToUTF8(b); err == nil && bytes.Contains(text, []byte("-----BEGIN ")) {
		encoded = nil
		for block, rest := pem.Decode(text); block != nil; block, rest = pem.Decode(rest) {
			if block.Type == "X509 CRL" {
				encoded = append(encoded, block.Bytes)
			}
		}
		if n := bytes.Count(text, []byte("-----BEGIN X509 CRL")); n == 0 || n != len(encoded) {
			return nil, errors.New("it has no X509 CRL block, or a damaged one")
		}
	}
	for _, der := range encoded {
		list, err := x509.ParseDERCRL(der)
		if err != nil {
			return nil, fmt.Errorf("it is not a revocation list in PEM or DER: %w", err)
		}
		for _, e := range list.TBSCertList.Extensions {
			if e.Id.Equal(deltaCRL) {
				return nil, errors.New("it is a delta list, and Quire needs complete ones")
			}
		}
		var issuer pkix.Name
		issuer.FillFromRDNSequence(&list.TBSCertList.Issuer)
		c := &crl{CertificateList: list, issuer: issuer.String(), revoked: map[string]bool{}}
		for _, e := range list.TBSCertList.RevokedCertificates {
			c.revoked[e.SerialNumber.String()] = true
		}
		all = append(all, c)
	}
	return all, nil
}

func (c *crl) isFrom(issuer *x509.Certificate) bool {
	if c.issuer != issuer.Subject.String() {
		return false
	}
	key := string(issuer.RawSubjectPublicKeyInfo)
	if _, known := c.signers.Load(key); !known {
		if issuer.CheckCRLSignature(c.CertificateList) != nil {
			return false
		}
		c.signers.Store(key, true)
	}
	return true
}

// A revocation checks certificates against the lists of ssl.crl.location, and those that the certificates point to.
type revocation struct {
	file  []*crl
	fetch bool

	mu     sync.Mutex // guards the map
	points map[string]*distributionPoint
}

// revocation returns nil if no check is asked for.
func (s Settings) revocation() (*revocation, error) {
	system := auth.SystemProperties(auth.JVMOptions())
	enabled := func(name string) bool { return strings.EqualFold(system[name], "true") }
	asked := enabled("com.sun.net.ssl.checkRevocation")
	r := &revocation{fetch: asked && enabled("com.sun.security.enableCRLDP"), points: map[string]*distributionPoint{}}
	switch {
	case s[crlKey] != "":
		b, err := keystore.ReadFile(s[crlKey])
		if err == nil {
			r.file, err = parseCRLs(b)
		}
		if err != nil {
			return nil, fmt.Errorf("cannot load %s %s: %w", crlKey, s[crlKey], err)
		}
	case !asked:
		return nil, nil
	case !r.fetch:
		return nil, errors.New("the JVM options ask for a revocation check, and Quire has no OCSP: add -Dcom.sun.security.enableCRLDP=true, or set ssl.crl.location=FILE")
	}
	return r, nil
}

// check accepts a peer if one of its verified chains is known not to be revoked. r may be nil. keeps I5
func (r *revocation) check(chains [][]*x509.Certificate) (err error) {
	if r == nil {
		return nil
	}
	for _, chain := range chains {
		err = nil
		for i := len(chain) - 2; i >= 0 && err == nil; i-- { // from the root down, so that a revoked authority's URLs are not fetched
			err = r.checkCertificate(chain[i], chain[i+1])
		}
		if err == nil {
			break
		}
	}
	return err
}

func (r *revocation) checkCertificate(cert, issuer *x509.Certificate) error {
	lists, unknown := slices.Clone(r.file), fmt.Errorf("there is no list from %q", issuer.Subject)
	for _, url := range cert.CRLDistributionPoints {
		if r.fetch && (strings.HasPrefix(url, "http://") || strings.HasPrefix(url, "https://")) {
			fetched, err := r.point(url).get(url)
			if lists, unknown = append(lists, fetched...), cmp.Or(err, unknown); err == nil {
				break
			}
		}
	}
	current := false
	for _, list := range lists {
		switch {
		case !list.isFrom(issuer):
		case list.revoked[cert.SerialNumber.String()]:
			return fmt.Errorf("the certificate %q with serial number %X is revoked", cert.Subject, cert.SerialNumber)
		case list.TBSCertList.NextUpdate.IsZero() || time.Since(list.TBSCertList.NextUpdate) < crlClockSkew:
			current = true
		default:
			unknown = fmt.Errorf("the list from %q expired at %s", issuer.Subject, list.TBSCertList.NextUpdate.Format(time.RFC3339))
		}
	}
	if !current {
		return fmt.Errorf("the revocation status of %q is unknown: %w", cert.Subject, unknown)
	}
	return nil
}

func (r *revocation) point(url string) *distributionPoint {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.points[url] == nil {
		if len(r.points) == crlURLsMax {
			clear(r.points)
		}
		r.points[url] = new(distributionPoint)
	}
	return r.points[url]
}

// A distributionPoint keeps the last lists that a URL gave, also while it fails.
type distributionPoint struct {
	mu    sync.Mutex // held during a fetch, which concurrent handshakes share
	lists []*crl
	err   error
	due   time.Time
}

func (p *distributionPoint) get(url string) ([]*crl, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if time.Now().Before(p.due) {
		return p.lists, p.err
	}
	if lists, err := fetchCRLs(url); err != nil {
		p.err = fmt.Errorf("%s: %w", url, err)
	} else {
		p.lists, p.err = lists, nil
	}
	if p.due = time.Now().Add(crlRefresh); p.lists == nil {
		p.due = time.Now().Add(crlRetry)
	}
	return p.lists, p.err
}

func fetchCRLs(url string) ([]*crl, error) {
	client := http.Client{Timeout: crlFetchTimeout, Transport: &http.Transport{DisableKeepAlives: true, Proxy: auth.Proxy}}
	resp, err := client.Get(url)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(io.LimitReader(resp.Body, crlBytesMax+1))
	switch {
	case err != nil:
		return nil, err
	case resp.StatusCode != http.StatusOK:
		return nil, errors.New(resp.Status)
	case len(b) > crlBytesMax:
		return nil, fmt.Errorf("it exceeds %d bytes", crlBytesMax)
	}
	return parseCRLs(b)
}
