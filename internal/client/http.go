package client

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// explainAnswerMax bounds what is read of an answer.
const explainAnswerMax = 64 << 20

// GetAdminHTTP gets a route from an admin listener, with the properties ssl.* and the login of setAdminLogin.
func (c Properties) GetAdminHTTP(ctx context.Context, base, path string, query url.Values) ([]byte, int, error) {
	if !strings.Contains(base, "://") {
		base = "http://" + base
	}
	c, err := c.Resolved()
	if err != nil {
		return nil, 0, err
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, strings.TrimSuffix(base, "/")+path+"?"+query.Encode(), nil)
	if err != nil {
		return nil, 0, errors.New("--admin-url is not a valid URL") // which may hold a password
	}
	config, err := tlsconfig.Load(tlsconfig.Settings(c))
	if err != nil {
		return nil, 0, err
	}
	if err := c.setAdminLogin(req); err != nil {
		return nil, 0, err
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: config.Client(req.URL.Hostname())}
	resp, err := (&http.Client{Transport: transport, Timeout: adminQueryTimeout}).Do(req)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot query the node; give its admin.listener as --admin-url, or a broker as --bootstrap-server: %w", err)
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, explainAnswerMax))
	if resp.StatusCode == http.StatusUnauthorized {
		return nil, 0, fmt.Errorf("the admin listener refused the login (%.300q): "+
			"set admin.username and admin.password in the file of --command-config, or use --bootstrap-server", bytes.TrimSpace(body))
	}
	return body, resp.StatusCode, err
}

// setAdminLogin adds admin.username and admin.password to a request, or else the user and password of sasl.jaas.config.
// Nobody has meant the latter for HTTP, so they do not cross the network unencrypted.
func (c Properties) setAdminLogin(req *http.Request) error {
	encrypts, logsIn, err := c.securityProtocol()
	isEncrypted := req.URL.Scheme == "https"
	switch {
	case err != nil:
		return err
	case c.Has("admin.username") && encrypts && !isEncrypted:
		return errors.New("the client properties ask for TLS, so admin.password is sent only to an https --admin-url")
	case c.Has("admin.username"):
		req.SetBasicAuth(c["admin.username"], c["admin.password"])
	case logsIn && c.Has("sasl.jaas.config") && (isEncrypted || IsLoopbackAddress(req.URL.Host)):
		login, err := auth.ParseJAAS(c["sasl.jaas.config"])
		if err != nil {
			return err
		}
		if user, given := login.Options["username"]; given {
			req.SetBasicAuth(user, login.Options["password"])
		}
	}
	return nil
}

// IdentifiesClient reports whether a connection with these properties logs in, by SASL or with a certificate.
func (c Properties) IdentifiesClient() bool {
	encrypts, logsIn, err := c.securityProtocol()
	return err == nil && (logsIn || (encrypts && (c.Has("ssl.keystore.location") || c.Has("ssl.keystore.key"))))
}
