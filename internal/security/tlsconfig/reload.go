package tlsconfig

import (
	"crypto/sha256"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/security/keystore"
)

// A Reloader holds the current Config of a listener.
type Reloader struct {
	// IsNode reports whether a user has the permissions of a node. Set it before the first check if nodes log in by these certificates.
	IsNode func(user string) bool

	peers   bool
	current atomic.Pointer[Config]
	refusal atomic.Pointer[error] // the outcome of the last reload

	mu      sync.Mutex        // serializes reloads, and guards the fields below
	loaded  [sha256.Size]byte // the fingerprint of current
	refused [sha256.Size]byte // that of the last failure
}

// NewReloader loads the settings. peers means that nodes connect to each other with them.
func NewReloader(s Settings, peers bool) (*Reloader, error) {
	r := &Reloader{peers: peers, loaded: s.fingerprint()}
	c, err := Load(s)
	if err != nil {
		return nil, err
	}
	r.current.Store(c)
	return r, nil
}

// Config is for the next connection.
func (r *Reloader) Config() *Config { return r.current.Load() }

// Refusal returns why the settings and files are not the ones in use, or nil if they are.
func (r *Reloader) Refusal() error {
	if err := r.refusal.Load(); err != nil {
		return *err
	}
	return nil
}

// fingerprint covers the settings and the content of their files. Modification times would miss a swapped symbolic link.
func (s Settings) fingerprint() [sha256.Size]byte {
	h := sha256.New()
	fmt.Fprintf(h, "%q", s)
	for _, file := range []string{s["ssl.keystore.location"], s.orJVMTruststore()["ssl.truststore.location"], s[crlKey]} {
		if file != "" {
			b, err := keystore.ReadFile(file)
			fmt.Fprintln(h, sha256.Sum256(b), err)
		}
	}
	return [sha256.Size]byte(h.Sum(nil))
}

// Reload loads the settings if they or their files have changed. If checked is set, they must also pass Check.
// A failure is retried by each call, since a certificate may become valid, but it is returned only once. keeps I2
func (r *Reloader) Reload(settings func() Settings, checked bool) (changed bool, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	s := settings()
	sum := s.fingerprint()
	if sum == r.loaded {
		clear(r.refused[:])
		r.refusal.Store(nil)
		return false, nil
	}
	next, err := Load(s)
	if err == nil && checked {
		err = r.checkSuccessor(next, s)
	}
	r.refusal.Store(new(err))
	switch {
	case err == nil:
		r.loaded = sum
		r.current.Store(next)
		return true, nil
	case sum == r.refused:
		return false, nil
	}
	r.refused = sum
	return false, err
}

// Check returns why the settings cannot replace the current ones on a running node.
func (r *Reloader) Check(s Settings) error {
	next, err := Load(s)
	if err != nil {
		return err
	}
	return r.checkSuccessor(next, s)
}

func (r *Reloader) checkSuccessor(next *Config, s Settings) error {
	old := r.Config()
	if len(old.base.Certificates) == 0 {
		return nil
	}
	if len(next.base.Certificates) == 0 {
		return errors.New("the keystore of a listener cannot be removed")
	}
	was, is := old.base.Certificates[0].Leaf, next.base.Certificates[0].Leaf
	if !is.Equal(was) {
		if err := CheckValidity(is); err != nil {
			return err
		}
	}
	if !strings.EqualFold(was.Subject.String(), is.Subject.String()) && !strings.EqualFold(s["ssl.allow.dn.changes"], "true") {
		return fmt.Errorf("the keystore's DistinguishedName does not match: existing %q, new %q; see ssl.allow.dn.changes", was.Subject, is.Subject)
	}
	for _, name := range alternativeNames(was) {
		if !slices.Contains(alternativeNames(is), name) && !strings.EqualFold(s["ssl.allow.san.changes"], "true") {
			return fmt.Errorf("the keystore's SubjectAltNames do not match: the new certificate lacks %q; see ssl.allow.san.changes", name)
		}
	}
	if r.peers && old.trustsItself() == nil {
		if err := next.trustsItself(); err != nil {
			return fmt.Errorf("nodes with this truststore would refuse this keystore: %w", err)
		}
	}
	if r.IsNode != nil && r.checkUser(old) == nil {
		return r.checkUser(next)
	}
	return nil
}

// checkUser fails if other nodes would deny the requests of a node that logs in with c.
func (r *Reloader) checkUser(c *Config) error {
	if c.base.ClientAuth == tls.NoClientCert {
		return nil
	}
	user, err := c.User(c.base.Certificates[0].Leaf)
	if err == nil && !r.IsNode(user) {
		return fmt.Errorf("the new certificate makes this node User:%s, which lacks ClusterAction: "+
			"add that user to super.users on every node, and restart them with their old certificates first", user)
	}
	return err
}

func (c *Config) trustsItself() error {
	chain := chainOf(c.base.Certificates[0])
	if _, err := c.verifyChain(chain, x509.ExtKeyUsageServerAuth); err != nil || c.base.ClientAuth == tls.NoClientCert {
		return err
	}
	_, err := c.verifyChain(chain, x509.ExtKeyUsageClientAuth)
	return err
}

// CheckValidity refuses a certificate that has expired or is not valid yet.
func CheckValidity(cert *x509.Certificate) error {
	switch now := time.Now(); {
	case now.After(cert.NotAfter):
		return fmt.Errorf("the certificate %q expired at %s", cert.Subject, cert.NotAfter.Format(time.RFC3339))
	case now.Before(cert.NotBefore):
		return fmt.Errorf("the certificate %q is not valid before %s", cert.Subject, cert.NotBefore.Format(time.RFC3339))
	}
	return nil
}

func alternativeNames(cert *x509.Certificate) []string {
	names := slices.Concat(cert.DNSNames, cert.EmailAddresses)
	for _, ip := range cert.IPAddresses {
		names = append(names, ip.String())
	}
	for _, uri := range cert.URIs {
		names = append(names, uri.String())
	}
	return names
}
