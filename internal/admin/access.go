package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/netip"
	"os"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth"
)

// Access says who may use the HTTP listener. A caller is admitted by the first of these that the node has:
//
//	admin.users                             a user from that list may call every route
//	the listener's own ssl.client.auth      so may the owner of a certificate that it has required, but for /debug/ over the network
//	the Kafka listeners                     the caller needs their login if any needs one, and the ACLs of package routeacl
//
// Beside those, a user of admin.metrics.users may call /metrics.
type Access struct {
	users       *auth.Plain // of admin.users, or nil
	scrapers    *auth.Plain // of admin.metrics.users, or nil
	hosts       []string
	metrics     config.Value // admin.metrics.public
	lacksTLS    bool         // see config.Layers.AdminLacksTLS
	failedDelay time.Duration

	listeners  func() []httpserver.Listener
	logins     *httpserver.Logins
	authorizer *acl.Authorizer
	audit      *audit.Log
}

// ParseAccess reads the admin.* settings. Its errors never contain a password.
func ParseAccess(settings config.Layers) (Access, error) {
	a := Access{
		metrics: settings.Of("admin.metrics.public"), lacksTLS: settings.AdminLacksTLS(),
		failedDelay: settings.Of("connection.failed.authentication.delay.ms").Duration(time.Millisecond),
	}
	bound, _, _ := net.SplitHostPort(settings.Of("admin.listener").Text) // empty without a listener
	machine, _ := os.Hostname()                                          // without one, the other names remain
	a.hosts = append([]string{"localhost", "host.docker.internal", bound, machine}, settings.Of("admin.allowed.hosts").Items()...)
	var usersErr, scrapersErr error
	a.users, usersErr = parseUsers(settings, "admin.users")
	a.scrapers, scrapersErr = parseUsers(settings, "admin.metrics.users")
	return a, errors.Join(usersErr, scrapersErr)
}

// parseUsers returns nil if the setting is not given.
func parseUsers(settings config.Layers, key string) (*auth.Plain, error) {
	text, set := settings.Static[key]
	if !set {
		return nil, nil
	}
	users := map[string]string{}
	for i, pair := range strings.Split(text, ",") {
		name, password, _ := strings.Cut(strings.TrimSpace(pair), ":")
		if name == "" || password == "" {
			return nil, fmt.Errorf("%s: entry %d is not NAME:PASSWORD", key, i+1)
		}
		users[name] = password
	}
	return auth.NewPlain(users), nil
}

// Matching completes the settings with what the running node's Kafka listeners demand.
func (a Access) Matching(listeners func() []httpserver.Listener, authorizer *acl.Authorizer, log *audit.Log) Access {
	a.listeners, a.authorizer, a.audit, a.logins = listeners, authorizer, log, httpserver.NewLogins(config.AdminListener, log)
	return a
}

// kafkaLogins returns the listeners whose logins count. admin.users replaces them.
func (a *Access) kafkaLogins() []httpserver.Listener {
	if a.users != nil {
		return nil
	}
	return a.listeners()
}

// A refusal is the response to a caller that is not admitted.
type refusal struct {
	status int
	reason string
}

func unauthorized(reason string) *refusal { return &refusal{http.StatusUnauthorized, reason} }
func forbidden(reason string) *refusal    { return &refusal{http.StatusForbidden, reason} }

// guard wraps the HTTP listener's handler with the checks of the host name, TLS, the login and the ACLs.
// Requests that arrive on Kafka listeners do not pass through it. keeps I7
func (a *Access) guard(bound net.Addr, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*httpConn)
		r = r.Clone(r.Context())
		r.TLS, r.Body = c.state, http.NoBody // no route takes a body, and authorize would read it as a form
		session, refused := a.admit(bound, c, r)
		if refused == nil {
			next.ServeHTTP(w, r.WithContext(acl.NewContext(r.Context(), session)))
			return
		}
		if refused.status == http.StatusUnauthorized {
			w.Header().Set("WWW-Authenticate", `Basic realm="Quire", charset="UTF-8"`)
		}
		http.Error(w, refused.reason, refused.status)
	})
}

// admit returns the session under whose ACLs a request is served. No ACLs apply to the zero session.
func (a *Access) admit(bound net.Addr, c *httpConn, r *http.Request) (unlimited acl.Session, _ *refusal) {
	path := r.URL.EscapedPath()
	if path == "/livez" || path == "/readyz" {
		return unlimited, nil
	}
	listeners := a.kafkaLogins()
	needsCertificate := c.config != nil && c.config.Config().RequiresCertificate()
	needsLogin := a.users != nil || needsCertificate || httpserver.NeedsLogin(listeners)
	guardsNothing := !needsLogin && a.authorizer == nil
	publicScrape := path == "/metrics" && (a.metrics.Bool() || (guardsNothing && a.metrics.Source == config.Default))
	plainOverLoopback := c.state == nil && isLoopback(c.LocalAddr())
	switch {
	case publicScrape && !isLoopback(bound): // a sidecar proxy connects over loopback, with any host name
		return unlimited, nil
	case plainOverLoopback && !a.knowsHost(r.Host):
		return unlimited, forbidden("this host name is refused to prevent DNS rebinding: add it to admin.allowed.hosts")
	case publicScrape:
		return unlimited, nil
	case c.config != nil && c.state == nil:
		const reason = "this listener uses TLS: use an https URL, or --bootstrap-server in Quire's commands"
		return unlimited, &refusal{http.StatusBadRequest, reason}
	case path == "/metrics" && a.isScraper(r):
		return unlimited, nil
	case a.users != nil && !a.login(c, r):
		return unlimited, unauthorized("a user name and password from admin.users are required")
	case a.users != nil:
		return unlimited, nil
	case (needsCertificate || !needsLogin) && !isLoopback(bound) && strings.HasPrefix(r.URL.Path, debugPrefix):
		return unlimited, forbidden("this route is for administrators: set admin.users, or run quire doctor --bundle FILE")
	case needsCertificate:
		return unlimited, nil
	}
	return a.admitAsKafkaClient(r, listeners)
}

// admitAsKafkaClient gives a caller what it would get from the same route on a Kafka listener.
func (a *Access) admitAsKafkaClient(r *http.Request, listeners []httpserver.Listener) (acl.Session, *refusal) {
	session := acl.Session{Authorizer: a.authorizer, Principal: auth.Anonymous, Host: httpserver.RemoteAddress(r)}
	if httpserver.NeedsLogin(listeners) {
		var refused *refusal
		if session.Principal, refused = a.identify(r, listeners); refused != nil {
			return session, refused
		}
	}
	if denial := authorize(session, r); denial != nil {
		return session, forbidden(denial.String())
	}
	return session, nil
}

func (a *Access) identify(r *http.Request, listeners []httpserver.Listener) (auth.Principal, *refusal) {
	ways := httpserver.Ways(listeners)
	switch {
	case ways == "":
		return auth.Principal{}, unauthorized("this node cannot check the logins of the Kafka listeners: set admin.users")
	case a.lacksTLS:
		return auth.Principal{}, forbidden("a login is required, and this listener lacks the TLS of the Kafka listeners: " +
			"set admin.ssl.enable=true, or admin.ssl.enable=false behind a TLS proxy")
	}
	// A client that hangs up must not end the delay after a wrong password.
	user, err := a.logins.Identify(r.WithContext(context.WithoutCancel(r.Context())), listeners)
	switch {
	case err != nil:
		return user, unauthorized(err.Error())
	case user.Name == "":
		return user, unauthorized("a login is required: send " + ways + "; or set admin.users")
	}
	return user, nil
}

func isLoopback(a net.Addr) bool {
	tcp, ok := a.(*net.TCPAddr)
	return ok && tcp.IP.IsLoopback()
}

// knowsHost reports whether a Host header names this node, so that it cannot come from a foreign web page by DNS rebinding.
func (a *Access) knowsHost(host string) bool {
	if name, _, err := net.SplitHostPort(host); err == nil {
		host = name
	}
	host = strings.TrimSuffix(host, ".")
	if _, err := netip.ParseAddr(strings.Trim(host, "[]")); err == nil || host == "" || strings.HasSuffix(host, ".localhost") {
		return true
	}
	return slices.ContainsFunc(a.hosts, func(known string) bool { return strings.EqualFold(known, host) })
}

// isScraper leaves a wrong password to the other logins, which audit and delay it.
func (a *Access) isScraper(r *http.Request) bool {
	user, password, given := r.BasicAuth()
	return given && a.scrapers != nil && a.scrapers.Verify(user, password)
}

// login checks the Basic credentials of a request, and delays the response if they are wrong.
func (a *Access) login(c *httpConn, r *http.Request) bool {
	user, password, given := r.BasicAuth()
	if !given { // a browser always asks without credentials first
		return false
	}
	var err error
	if !a.users.Verify(user, password) {
		err = errors.New("wrong user or password")
	}
	if err != nil || c.user != user { // a connection's further successes are not audited
		a.audit.Login(audit.Attempt{Listener: config.AdminListener, Host: httpserver.RemoteAddress(r), Mechanism: "Basic", User: user}, err)
	}
	if err != nil {
		time.Sleep(min(a.failedDelay, time.Second)) // even if the client hangs up, so that guessing uses up its connection slots
		return false
	}
	c.user = user
	return true
}
