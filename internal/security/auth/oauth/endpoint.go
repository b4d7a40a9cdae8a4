package oauth

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/fileurl"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/tlsconfig"
)

const (
	httpTimeout  = 10 * time.Second
	responseMax  = 1 << 20
	redirectsMax = 5
)

// An endpoint is an http, https or file URL of the identity provider.
type endpoint struct {
	url    *url.URL
	client *http.Client
}

// endpoint reads a URL setting. As in Kafka, ssl.* options in the JAAS configuration apply to it, or else the JVM's truststore.
func (s *settings) endpoint(key string) *endpoint {
	u, err := url.Parse(s.get(key))
	if err != nil || u.Scheme != "file" && (u.Scheme != "http" && u.Scheme != "https" || u.Host == "") {
		s.fail("%s must be an http, https or file URL", key)
		return &endpoint{url: &url.URL{}}
	}
	connect, read := s.duration("sasl.login.connect.timeout.ms", 0, time.Millisecond), s.duration("sasl.login.read.timeout.ms", 0, time.Millisecond)
	transport := &http.Transport{
		Proxy: auth.Proxy, DisableKeepAlives: true, TLSHandshakeTimeout: httpTimeout, MaxResponseHeaderBytes: responseMax,
	}
	transport.DialContext, transport.ResponseHeaderTimeout = (&net.Dialer{Timeout: connect}).DialContext, read
	client := &http.Client{Transport: transport, Timeout: max(httpTimeout, connect+read), CheckRedirect: checkRedirect}
	if u.Scheme == "https" {
		if config, err := tlsconfig.Load(s.jaas); err != nil {
			s.fail("TLS settings of %s: %w", key, err)
		} else {
			client.Transport = tlsTransport{transport, config}
		}
	}
	return &endpoint{u, client}
}

// checkRedirect lets only a request for public documents go to another server. Those for a token and for UserInfo hold credentials.
func checkRedirect(next *http.Request, via []*http.Request) error {
	first := via[0]
	hasCredentials := first.Method != http.MethodGet || first.Header.Get("Authorization") != ""
	leaksCredentials := hasCredentials && next.URL.Host != first.URL.Host
	if next.URL.Scheme != first.URL.Scheme || leaksCredentials || len(via) > redirectsMax {
		return errors.New("redirected to another protocol or server, or too often: configure the final URL")
	}
	return nil
}

// A tlsTransport verifies each server by the host of its own request, which a redirect can change.
type tlsTransport struct {
	base   *http.Transport // keeps no connections
	config *tlsconfig.Config
}

func (t tlsTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	transport := t.base.Clone()
	transport.TLSClientConfig = t.config.Client(req.URL.Hostname())
	return transport.RoundTrip(req)
}

func withPrefix(options map[string]string, prefix string) map[string]string {
	found := map[string]string{}
	for key, value := range options {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			found[name] = value
		}
	}
	return found
}

func (e *endpoint) isFile() bool { return e.url.Scheme == "file" }

func (e *endpoint) get(ctx context.Context) ([]byte, error) {
	if e.isFile() {
		return textfile.Read(fileurl.Name(cmp.Or(e.url.Path, e.url.Opaque)))
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, e.url.String(), nil)
	if err != nil {
		return nil, err
	}
	return e.do(req)
}

func (e *endpoint) do(req *http.Request) ([]byte, error) {
	req.Header.Set("Accept", "application/json")
	resp, err := e.client.Do(req)
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(io.LimitReader(resp.Body, responseMax+1))
	switch {
	case err != nil:
		return nil, fmt.Errorf("reading from %s: %w", e.url.Redacted(), err)
	case len(body) > responseMax:
		return nil, fmt.Errorf("the response of %s is larger than %d bytes", e.url.Redacted(), responseMax)
	case resp.StatusCode/100 != 2:
		var refusal struct{ Error string } // only the code: a description may quote the request. keeps I4
		if json.Unmarshal(body, &refusal) != nil || refusal.Error == "" {
			refusal.Error = http.StatusText(resp.StatusCode)
		}
		return nil, &statusError{e.url.Redacted(), resp.StatusCode, refusal.Error}
	}
	return body, nil
}

// A statusError is a response that is not a success.
type statusError struct {
	url    string
	status int
	code   string
}

func (e *statusError) Error() string {
	return fmt.Sprintf("%s answered %d %.64q", e.url, e.status, e.code)
}
