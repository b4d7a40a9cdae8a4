package admin

import (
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
	"github.com/quire-log/quire/internal/security/auth"
)

// Access says who may use the HTTP listener.
type Access struct {
	// OnLogin, if not nil, is called for each failed login, and for the first successful login of a connection.
	OnLogin func(client netip.Addr, user string, err error)

	users         *auth.Plain // nil: no login
	hosts         []string
	metricsPublic bool
	failedDelay   time.Duration
}

// ParseAccess reads the admin.* settings. Its errors never contain a password.
func ParseAccess(settings config.Layers) (Access, error) {
	a := Access{
		metricsPublic: settings.Of("admin.metrics.public").Bool(),
		failedDelay:   settings.Of("connection.failed.authentication.delay.ms").Duration(time.Millisecond),
	}
	bound, _, _ := net.SplitHostPort(settings.Of("admin.listener").Text) // empty without a listener
	machine, _ := os.Hostname()                                          // without one, the other names remain
	a.hosts = append([]string{"localhost", "host.docker.internal", bound, machine}, settings.Of("admin.allowed.hosts").Items()...)
	text, set := settings.Static["admin.users"]
	if !set {
		return a, nil
	}
	users := map[string]string{}
	for i, pair := range strings.Split(text, ",") {
		name, password, _ := strings.Cut(strings.TrimSpace(pair), ":")
		if name == "" || password == "" {
			return a, fmt.Errorf("admin.users: entry %d is not NAME:PASSWORD", i+1)
		}
		users[name] = password
	}
	a.users = auth.NewPlain(users)
	return a, nil
}

// guard wraps the HTTP listener's handler with the checks of the host name, TLS and the login.
// Requests that arrive on Kafka listeners do not pass through it.
func (a *Access) guard(bound net.Addr, next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		c := r.Context().Value(connKey{}).(*httpConn)
		r.TLS = c.state
		path := r.URL.EscapedPath()
		isProbe := path == "/livez" || path == "/readyz"
		publicScrape := path == "/metrics" && a.metricsPublic
		plainOverLoopback := c.state == nil && isLoopback(c.LocalAddr())
		switch {
		case isProbe:
		case publicScrape && !isLoopback(bound): // a sidecar proxy connects over loopback, with any host name
		case plainOverLoopback && !a.knowsHost(r.Host):
			http.Error(w, "this host name is refused to prevent DNS rebinding: add it to admin.allowed.hosts", http.StatusForbidden)
			return
		case publicScrape:
		case c.config != nil && c.state == nil:
			http.Error(w, "this listener uses TLS: use an https URL, or --bootstrap-server in Quire's commands", http.StatusBadRequest)
			return
		case a.users == nil && !isLoopback(bound) && strings.HasPrefix(r.URL.Path, debugPrefix):
			http.Error(w, "this route is for administrators: set admin.users, or run quire doctor --bundle FILE", http.StatusForbidden)
			return
		case a.users != nil && !a.login(c, r):
			w.Header().Set("WWW-Authenticate", `Basic realm="Quire", charset="UTF-8"`)
			http.Error(w, "a user name and password from admin.users are required", http.StatusUnauthorized)
			return
		}
		next.ServeHTTP(w, r)
	})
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
	if a.OnLogin != nil && (err != nil || c.user != user) {
		client, _ := netip.ParseAddrPort(r.RemoteAddr) // invalid if the connection is not TCP
		a.OnLogin(client.Addr(), user, err)
	}
	if err != nil {
		time.Sleep(min(a.failedDelay, time.Second)) // even if the client hangs up, so that guessing uses up its connection slots
		return false
	}
	c.user = user
	return true
}
