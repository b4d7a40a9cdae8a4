package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"

	"github.com/quire-log/quire/internal/security/tlsconfig"
)

// explainAnswerMax bounds what is read of an answer.
const explainAnswerMax = 64 << 20

// GetAdminHTTP gets a route from an admin listener, with the properties ssl.*, admin.username and admin.password.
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
	if c.Has("admin.username") {
		if encrypts, _, _ := c.securityProtocol(); encrypts && req.URL.Scheme != "https" {
			return nil, 0, errors.New("the client properties ask for TLS, so admin.password is sent only to an https --admin-url")
		}
		req.SetBasicAuth(c["admin.username"], c["admin.password"])
	}
	transport := &http.Transport{Proxy: http.ProxyFromEnvironment, DisableKeepAlives: true, TLSClientConfig: config.Client(req.URL.Hostname())}
	resp, err := (&http.Client{Transport: transport, Timeout: adminQueryTimeout}).Do(req)
	if err != nil {
		return nil, 0, fmt.Errorf("cannot query the node; give its admin.listener as --admin-url, or a broker as --bootstrap-server: %w", err)
	}
	defer resp.Body.Close()
	if resp.StatusCode == http.StatusUnauthorized {
		return nil, 0, errors.New("the admin listener refused the login: set admin.username and admin.password in the file of --command-config")
	}
	body, err := io.ReadAll(io.LimitReader(resp.Body, explainAnswerMax))
	return body, resp.StatusCode, err
}
