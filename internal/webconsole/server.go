package webconsole

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/url"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"
	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/webconsole/rest"
)

const (
	connectionsMax = 128
	requestsMax    = 16
	// headerBytesMax has room for a search cursor over 10,000 partitions.
	headerBytesMax = 256 << 10
	readTimeout    = 15 * time.Second
	writeTimeout   = time.Minute
)

// Options of a Server.
type Options struct {
	NodeID int32
	API    *rest.API
	// Listeners is called for each request, because brokers join and ssl.client.auth can change.
	Listeners func() []Listener
	Exposure  Exposure
	TLS       *tls.Config // nil: plain HTTP
	Hosts     []string    // allowed besides localhost and IP addresses
	Audit     *audit.Log
	Log       *slog.Logger
}

// A Server is a running console.
type Server struct {
	options    Options
	host, port string // that it is bound to
	cookie     string // its name has the port, because the ports of a host share their cookies
	sessions   sessions
	slots      *semaphore.Weighted
	http       *http.Server

	running     context.Context
	stop        context.CancelFunc
	accepting   sync.WaitGroup
	connections sync.WaitGroup
}

// Start serves l until Close.
func Start(l net.Listener, o Options) *Server {
	host, port, _ := net.SplitHostPort(l.Addr().String()) // a TCP address
	l = netutil.LimitListener(l, connectionsMax)
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	s := &Server{options: o, host: host, port: port, cookie: "quire-session-" + port, slots: semaphore.NewWeighted(requestsMax)}
	s.running, s.stop = context.WithCancel(context.Background())
	s.http = &http.Server{
		Handler: s, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: headerBytesMax, ConnState: s.count,
		BaseContext: func(net.Listener) context.Context { return s.running }, ErrorLog: slog.NewLogLogger(o.Log.Handler(), slog.LevelWarn),
	}
	if err := s.closed(o.Listeners()); err != nil {
		o.Log.Warn(err.Error())
	}
	s.accepting.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Log.Error("the console's listener failed", "error", err)
		}
	})
	return s
}

func (s *Server) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		s.connections.Add(1)
	case http.StateClosed:
		s.connections.Done()
	}
}

// URL is where this machine reaches the console. It is empty if s is nil.
func (s *Server) URL() string {
	if s == nil {
		return ""
	}
	return s.URLOn("localhost")
}

// URLOn returns the URL with the name of this machine, if the console is bound to all its addresses.
func (s *Server) URLOn(machine string) string {
	u := url.URL{Scheme: "http", Host: net.JoinHostPort(s.host, s.port)}
	if net.ParseIP(s.host).IsUnspecified() {
		u.Host = net.JoinHostPort(machine, s.port)
	}
	if s.options.TLS != nil {
		u.Scheme = "https"
	}
	return u.String()
}

// Close cancels the requests and waits for them. s may be nil.
func (s *Server) Close() {
	if s == nil {
		return
	}
	if err := s.http.Close(); err != nil {
		s.options.Log.Warn("failed to close the console's listener", "error", err)
	}
	s.stop()
	s.accepting.Wait()
	s.connections.Wait()
}

func (s *Server) closed(listeners []Listener) error {
	if err := cmp.Or(whyClosed(listeners), s.options.Exposure.Check(listeners)); err != nil {
		return rest.Errorf(http.StatusForbidden, "the console is closed: %v", err)
	}
	return nil
}

// ServeHTTP serves one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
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
