package webconsole

import (
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

const (
	connectionsMax = 128
	requestsMax    = 16
)

// Options of a console.
type Options struct {
	NodeID       int32
	ClusterID    string
	API          *rest.API
	Passwords    *httpserver.Logins
	SingleSignOn *httpserver.SingleSignOn // nil without it
	// Listeners is called for each request, because brokers join and ssl.client.auth can change.
	Listeners func() []httpserver.Listener
	Exposure  httpserver.Exposure
	TLS       *tls.Config // nil: plain HTTP
	Hosts     []string    // allowed besides localhost and IP addresses
	Memory    *memory.Budget
	Log       *slog.Logger
}

// A handler serves the requests of a console.
type handler struct {
	options Options
	slots   *semaphore.Weighted
}

// Start serves the console on l until the server is closed.
func Start(l net.Listener, o Options) *httpserver.Server {
	s := &handler{options: o, slots: semaphore.NewWeighted(requestsMax)}
	if err := o.Exposure.Closed(o.Listeners()); err != nil {
		o.Log.Warn(err.Error())
	}
	return httpserver.Start(l, httpserver.Options{Handler: s, ConnectionsMax: connectionsMax, TLS: o.TLS, Log: o.Log})
}

func (s *handler) closed(listeners []httpserver.Listener) error {
	if err := s.options.Exposure.Closed(listeners); err != nil {
		return rest.Errorf(http.StatusForbidden, "%v", err)
	}
	return nil
}

// ServeHTTP serves one request.
func (s *handler) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	setSecurityHeaders(w.Header())
	err := s.checkHost(r)
	if err == nil && strings.HasPrefix(r.URL.Path, "/api/") {
		err = s.serveAPI(w, r)
	} else if err == nil {
		servePage(w, r)
	}
	if err != nil {
		status, body := rest.Encode(err)
		writeJSON(w, status, body)
	}
}
