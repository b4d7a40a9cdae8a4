package serde

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/url"
	"strings"

	"github.com/twmb/franz-go/pkg/sr"
	"golang.org/x/time/rate"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/serde/schema"
)

// The keys of a Registry's settings. They follow a prefix such as "schema.registry.", as do Kafka's ssl.* settings for the registry.
const (
	URLKey      = "url"
	UserInfoKey = "basic.auth.user.info"
	TokenKey    = "bearer.auth.token"
)

// NewRegistry returns a Registry for the settings that begin with prefix, or nil if they have no URL.
// It does not connect yet. The caller must close the Registry.
func NewRegistry(prefix string, all map[string]string) (*Registry, error) {
	settings := tlsconfig.Settings{}
	for key, value := range all {
		if name, ok := strings.CutPrefix(key, prefix); ok {
			settings[name] = strings.TrimSpace(value)
		}
	}
	addresses, err := config.RegistryURLs(settings[URLKey])
	if err != nil {
		return nil, fmt.Errorf("%s%s: %w; a login goes into %[1]s%[4]s", prefix, URLKey, err, UserInfoKey)
	}
	if len(addresses) == 0 {
		return nil, nil
	}
	secure, err := tlsconfig.Load(settings)
	if err != nil {
		return nil, fmt.Errorf("%sssl.*: %w", prefix, err)
	}
	transport := &http.Transport{
		MaxConnsPerHost: 8,
		IdleConnTimeout: loadTimeout,
		DialTLSContext: func(ctx context.Context, network, address string) (net.Conn, error) {
			return (&tls.Dialer{Config: secure.Client(address)}).DialContext(ctx, network, address)
		},
	}
	httpClient := &http.Client{
		Transport:     boundedTransport{transport},
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse }, // keeps I3
	}
	if len(addresses) > 1 { // the client tries the next address only after a failure, so one address must not use up loadTimeout
		httpClient.Timeout = loadTimeout / 5
	}
	options := []sr.ClientOpt{sr.URLs(addresses...), sr.UserAgent("quire"), sr.BearerToken(settings[TokenKey]), sr.HTTPClient(httpClient)}
	if info := settings[UserInfoKey]; info != "" {
		user, password, ok := strings.Cut(info, ":")
		if !ok {
			return nil, fmt.Errorf("%s%s: expected USER:PASSWORD", prefix, UserInfoKey)
		}
		options = append(options, sr.BasicAuth(user, password))
	}
	return newRegistry(transport, options...)
}

// NewBuiltInRegistry returns a Registry for the cluster's own registry, which transport reaches without a URL or a login.
// The caller must close the Registry.
func NewBuiltInRegistry(transport http.RoundTripper) *Registry {
	r, err := newRegistry(nil, sr.URLs("http://built-in"), sr.HTTPClient(&http.Client{Transport: boundedTransport{transport}}))
	if err != nil {
		return &Registry{unusable: err}
	}
	return r
}

func newRegistry(transport *http.Transport, options ...sr.ClientOpt) (_ *Registry, err error) {
	const failuresPerSecond, failuresAtOnce = 20, 200
	r := &Registry{transport: transport, entries: map[schemaRef]*cacheEntry{}}
	r.failures = rate.NewLimiter(failuresPerSecond, failuresAtOnce)
	if r.client, err = sr.NewClient(options...); err != nil {
		return nil, err
	}
	r.ctx, r.cancel = context.WithCancel(context.Background())
	return r, nil
}

// IsBuiltIn reports whether r is a client of the cluster's own registry.
func (r *Registry) IsBuiltIn() bool { return r.usable() == nil && r.transport == nil }

// Client returns the client of the registry's API. It fails for the nil Registry, and for one whose settings cannot be used.
func (r *Registry) Client() (*sr.Client, error) {
	if err := r.usable(); err != nil {
		return nil, err
	}
	return r.client, nil
}

// subjectListBytesMax has room for a million subjects.
const subjectListBytesMax = 64 << 20

// A boundedTransport limits the size of response bodies.
type boundedTransport struct{ http.RoundTripper }

func (t boundedTransport) RoundTrip(req *http.Request) (*http.Response, error) {
	resp, err := t.RoundTripper.RoundTrip(req)
	if err != nil {
		return nil, err
	}
	limit := int64(2*schema.TextBytesMax + 1<<20) // JSON escaping can double the size of a schema
	if strings.HasSuffix(req.URL.EscapedPath(), "/subjects") {
		limit = subjectListBytesMax
	}
	resp.Body = http.MaxBytesReader(nil, resp.Body, limit)
	return resp, nil
}

// The error codes whose messages name the cause: a missing ACL, and a fault of the registry's topic.
const (
	codeForbidden        = 40301
	codeStoreUnavailable = 50301
)

// registryError turns an error of the registry client into a message for users. what names the request's object, such as "schema 7".
func registryError(err error, what string) error {
	refusal, refused := errors.AsType[*sr.ResponseError](err)
	failure, failed := errors.AsType[*url.Error](err)
	switch {
	case err == nil:
		return nil
	case refused && refusal.StatusCode == http.StatusNotFound:
		return fmt.Errorf("%w %s", errMissing, what)
	case refused && refusal.ErrorCode == codeForbidden:
		return fmt.Errorf("%w to give %s: %w", errRefused, what, refusal)
	case refused && refusal.ErrorCode == codeStoreUnavailable:
		return fmt.Errorf("%w: %s", errUnavailable, refusal.Message)
	case refused && (refusal.StatusCode == http.StatusUnauthorized || refusal.StatusCode == http.StatusForbidden):
		return fmt.Errorf("%w to give %s (HTTP status %d): check its login in the settings", errRefused, what, refusal.StatusCode)
	case refused && refusal.StatusCode < http.StatusInternalServerError:
		return fmt.Errorf("the schema registry answers for %s with HTTP status %d: check its URL", what, refusal.StatusCode)
	case refused:
		return fmt.Errorf("%w: HTTP status %d", errUnavailable, refusal.StatusCode)
	case errors.Is(err, context.DeadlineExceeded):
		return fmt.Errorf("%w in time", errUnavailable)
	case failed:
		return fmt.Errorf("%w: %v", errUnavailable, failure.Err)
	case errors.As(err, new(*http.MaxBytesError)):
		return fmt.Errorf("%s has more than %d MiB", what, schema.TextBytesMax>>20)
	}
	return fmt.Errorf("the response for %s is not that of a schema registry: check its URL", what)
}
