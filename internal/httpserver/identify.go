package httpserver

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/auth/oauth"
)

// Identify returns the user that a request proves by its Authorization header, or else by its client certificate.
// It returns the zero value if the request has neither. keeps I4
func (l *Logins) Identify(r *http.Request, listeners []Listener) (auth.Principal, error) {
	if user, password, given := r.BasicAuth(); given {
		return auth.User(user), l.checkOnce(r, listeners, user, password)
	}
	if scheme, token, _ := strings.Cut(r.Header.Get("Authorization"), " "); strings.EqualFold(scheme, "Bearer") {
		return l.checkToken(r, listeners, strings.TrimSpace(token))
	}
	if r.TLS == nil || len(r.TLS.PeerCertificates) == 0 {
		return auth.Principal{}, nil
	}
	for _, kafka := range certificateListeners(listeners) {
		// A browser may send a certificate that is meant for something else. Its user can still sign in.
		if user, err := kafka.Clients.Authenticate(r.TLS.PeerCertificates); err == nil {
			return auth.User(user), nil
		}
	}
	return auth.Principal{}, nil
}

// Ways says how a client can identify itself, as the object of "send".
func Ways(listeners []Listener) string {
	var ways []string
	if TakesPasswords(listeners) {
		ways = append(ways, "a Kafka user and password by HTTP Basic authentication")
	}
	if len(tokenListeners(listeners)) > 0 {
		ways = append(ways, "an OAuth token in the header Authorization: Bearer")
	}
	if len(certificateListeners(listeners)) > 0 {
		ways = append(ways, "over HTTPS a client certificate that the Kafka listeners trust")
	}
	if hasSingleSignOn(listeners) {
		ways = append(ways, "the session cookie of single sign-on")
	}
	return strings.Join(ways, ", or ")
}

// AskingForCertificates returns a server's TLS config, changed so that it asks for a client certificate if a listener can identify its
// user by one. Identify verifies the certificate.
func AskingForCertificates(own *tls.Config, listeners []Listener) *tls.Config {
	if own.ClientAuth != tls.NoClientCert || len(certificateListeners(listeners)) == 0 {
		return own
	}
	asking := own.Clone()
	asking.ClientAuth, asking.ClientCAs = tls.RequestClientCert, x509.NewCertPool()
	for _, l := range certificateListeners(listeners) {
		for _, authority := range l.Clients.Trusted() { // clients choose their certificate by these names
			asking.ClientCAs.AddCert(authority)
		}
	}
	return asking
}

// forClients leaves out the inter-broker listener if another one needs a login. Clients may be unable to reach it, so what it
// accepts must not stand in for what they are asked. keeps I4
func forClients(all []Listener) []Listener {
	another := slices.ContainsFunc(all, func(l Listener) bool { return l.needsLogin() && !l.InterBroker })
	return slices.DeleteFunc(slices.Clone(all), func(l Listener) bool { return another && l.InterBroker })
}

// certificateListeners returns the listeners on which a certificate alone identifies a client.
func certificateListeners(all []Listener) []Listener {
	return slices.DeleteFunc(forClients(all), func(l Listener) bool { return l.Clients == nil || l.Login != nil })
}

func (l Listener) oauth() *oauth.Server {
	if l.Login == nil || l.Certificate || l.Foreign {
		return nil
	}
	for _, m := range l.Login.Mechanisms {
		if server, ok := m.(*oauth.Server); ok {
			return server
		}
	}
	return nil
}

// tokenListeners returns the listeners whose tokens count. Anybody can make an unsigned token, and a listener that takes those may be
// reachable only by other brokers. So it counts only if no listener demands more. keeps I4
func tokenListeners(all []Listener) []Listener {
	takesUnsigned := func(l Listener) bool { return l.oauth() != nil && !l.oauth().ChecksSignatures() }
	someDemandMore := slices.ContainsFunc(all, func(l Listener) bool { return l.needsLogin() && !takesUnsigned(l) })
	return slices.DeleteFunc(forClients(all), func(l Listener) bool { return l.oauth() == nil || (someDemandMore && takesUnsigned(l)) })
}

// checkToken runs a listener's own SASL exchange for each request, so that a token ends with its expiry or its key.
func (l *Logins) checkToken(r *http.Request, listeners []Listener, token string) (auth.Principal, error) {
	var user string
	var delay time.Duration
	told := errors.New("no Kafka listener takes signed OAuth tokens: send " + Ways(listeners))
	cause := told
	for _, kafka := range tokenListeners(listeners) {
		exchange := kafka.oauth().Begin()
		_, _, cause = exchange.Step([]byte("n,,\x01auth=Bearer " + token + "\x01\x01"))
		if cause == nil {
			return exchange.Result().Principal, nil
		}
		user, delay = exchange.Result().Claimed, max(delay, kafka.Login.FailedDelay)
		if failure, ok := errors.AsType[*auth.Failure](cause); ok {
			told = fmt.Errorf("the token is refused: %s", failure.Message)
		}
	}
	l.record(r, oauth.Name, user, cause)
	timing.Sleep(serverContext(r), delay)
	return auth.Principal{}, told
}
