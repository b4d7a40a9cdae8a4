package httpserver

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/netutil"
)

const (
	// headerBytes is shared by the connections of a server. The few of the console have room for a search cursor over 10,000 partitions.
	headerBytes  = 32 << 20
	readTimeout  = 15 * time.Second
	writeTimeout = time.Minute
)

// Options of a Server.
type Options struct {
	Handler        http.Handler
	ConnectionsMax int
	TLS            *tls.Config // nil: plain HTTP
	Log            *slog.Logger
}

// A Server serves one listener.
type Server struct {
	options    Options
	host, port string // that it is bound to
	http       *http.Server

	stop        context.CancelFunc
	accepting   sync.WaitGroup
	connections sync.WaitGroup
}

// stoppedKey is the key under which a request's context has the context of its server.
type stoppedKey struct{}

// Start serves l until Close.
func Start(l net.Listener, o Options) *Server {
	host, port, _ := net.SplitHostPort(l.Addr().String()) // a TCP address
	l = netutil.LimitListener(l, o.ConnectionsMax)        // keeps I2
	if o.TLS != nil {
		l = tls.NewListener(l, o.TLS)
	}
	running, stop := context.WithCancel(context.Background())
	s := &Server{options: o, host: host, port: port, stop: stop}
	s.http = &http.Server{
		Handler: o.Handler, ReadTimeout: readTimeout, WriteTimeout: writeTimeout, ConnState: s.count,
		MaxHeaderBytes: headerBytes / o.ConnectionsMax,
		BaseContext:    func(net.Listener) context.Context { return context.WithValue(running, stoppedKey{}, running) },
		ErrorLog:       slog.NewLogLogger(o.Log.Handler(), slog.LevelWarn),
	}
	s.accepting.Go(func() {
		if err := s.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			o.Log.Error("an HTTP listener failed", "address", l.Addr().String(), "error", err)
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

// URL is where this machine reaches the server. It is empty if s is nil.
func (s *Server) URL() string {
	if s == nil {
		return ""
	}
	return s.URLOn("localhost")
}

// URLOn returns the URL with the name of this machine, if the server is bound to all its addresses.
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
		s.options.Log.Warn("failed to close an HTTP listener", "url", s.URL(), "error", err)
	}
	s.stop()
	s.accepting.Wait()
	s.connections.Wait()
}

// serverContext returns a context that ends with the server of a request, and not when its client goes away.
func serverContext(r *http.Request) context.Context {
	if running, ok := r.Context().Value(stoppedKey{}).(context.Context); ok {
		return running
	}
	return r.Context()
}

// RemoteAddress is the host that ACLs see. Forwarding headers are not trusted.
func RemoteAddress(r *http.Request) netip.Addr {
	a, _ := netip.ParseAddrPort(r.RemoteAddr) // always valid over TCP
	return a.Addr().Unmap()
}

// IsKnownHost reports whether a request names an IP address, localhost or one of some hosts. Any other name may be one that a web page
// has pointed at this server.
func IsKnownHost(r *http.Request, hosts []string) bool {
	host := strings.TrimSuffix((&url.URL{Host: r.Host}).Hostname(), ".")
	known := func(name string) bool { return name != "" && strings.EqualFold(name, host) }
	_, err := netip.ParseAddr(host)
	return err == nil || known("localhost") || slices.ContainsFunc(hosts, known)
}
