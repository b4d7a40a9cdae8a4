package kubernetes

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/security/auth/namerules"
)

// keystoreFile joins tls.key and tls.crt, because a node reloads only a store that is one file.
const keystoreFile = runDir + "/node/keystore.pem"

// writeKeystore checks the TLS Secret, and returns the principal of its certificate.
func (p *pod) writeKeystore() (principal string, err error) {
	if !p.TLS {
		return "", nil
	}
	store, leaf, err := p.readCertificate()
	if err == nil {
		principal, err = namerules.DistinguishedName(leaf.RawSubject)
	}
	if err == nil && (principal == "" || strings.Contains(principal, ";")) {
		err = errors.New("the subject of tls.crt is the nodes' principal: give it a common name, without a semicolon")
	}
	if err != nil {
		return "", fmt.Errorf("the Secret of tls.secret: %w", err)
	}
	if old, err := os.ReadFile(p.path(keystoreFile)); err == nil && bytes.Equal(old, store) {
		return "User:" + principal, nil
	}
	return "User:" + principal, p.write(keystoreFile, store)
}

// renewKeystore is the liveness probe of a client that reads its keystore only once. It fails to have that client restarted.
func (p *pod) renewKeystore() error {
	before, err := os.ReadFile(p.path(keystoreFile))
	if err != nil {
		return err
	}
	if _, err := p.writeKeystore(); err != nil {
		p.log.Warn("keeping the old certificate", "cause", err)
	}
	after, err := os.ReadFile(p.path(keystoreFile))
	if err == nil && !bytes.Equal(before, after) {
		return errors.New("the certificate was renewed, so the container must restart to use it")
	}
	return err
}

func (p *pod) readCertificate() (store []byte, leaf *x509.Certificate, err error) {
	files := map[string][]byte{}
	for _, key := range []string{"tls.key", "tls.crt", "ca.crt"} {
		if files[key], err = textfile.Read(p.path(tlsDir, key)); err != nil {
			return nil, nil, fmt.Errorf("it needs the key %s: %w", key, err)
		}
	}
	pair, err := tls.X509KeyPair(files["tls.crt"], files["tls.key"])
	if err != nil {
		return nil, nil, fmt.Errorf("tls.crt and tls.key: %w", err)
	}
	o := x509.VerifyOptions{Roots: x509.NewCertPool(), Intermediates: x509.NewCertPool()}
	if !o.Roots.AppendCertsFromPEM(files["ca.crt"]) {
		return nil, nil, errors.New("ca.crt has no PEM certificate")
	}
	o.Intermediates.AppendCertsFromPEM(files["tls.crt"])
	for _, usage := range []x509.ExtKeyUsage{x509.ExtKeyUsageServerAuth, x509.ExtKeyUsageClientAuth} {
		o.KeyUsages = []x509.ExtKeyUsage{usage}
		if _, err := pair.Leaf.Verify(o); err != nil {
			return nil, nil, fmt.Errorf("tls.crt must be valid under ca.crt, for server and client authentication: %w", err)
		}
	}
	for _, m := range p.members() {
		if err := pair.Leaf.VerifyHostname(p.host(m)); err != nil {
			return nil, nil, fmt.Errorf("tls.crt needs the name *.%s.%s: %w", p.statefulSet(m), p.Domain, err)
		}
	}
	return slices.Concat(files["tls.key"], []byte("\n"), files["tls.crt"]), pair.Leaf, nil
}

// readUsers returns the passwords in the Secret of users, by name.
func (p *pod) readUsers(ctx context.Context) (map[string]string, error) {
	if !p.Users {
		return nil, nil
	}
	entries, err := os.ReadDir(p.path(usersDir))
	if err != nil {
		return nil, fmt.Errorf("the Secret of users.secret: %w", err)
	}
	users := map[string]string{}
	for _, e := range entries {
		if strings.HasPrefix(e.Name(), "..") { // the kubelet's own
			continue
		}
		raw, err := os.ReadFile(p.path(usersDir, e.Name()))
		if err == nil {
			users[e.Name()], err = command.ReadPassword(ctx, command.Env{Stdin: bytes.NewReader(raw)}, true)
		}
		if err != nil {
			return nil, fmt.Errorf("the Secret of users.secret, key %s: %w", e.Name(), err)
		}
	}
	if len(users) == 0 {
		return nil, errors.New("the Secret of users.secret is empty: it needs a key for each user, with the password as its value")
	}
	return users, nil
}
