package admin

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"golang.org/x/net/netutil"

	"github.com/quire-log/quire/internal/config"
)

// A Server serves the admin routes. It combines the results of its parts, which the package comment lists.
type Server struct {
	Observer *Observer
	Lag      *LagMeter

	node     Options
	peers    *peerSet
	checks   *selfCheck
	views    *viewer
	metrics  *metrics
	diskWait *DiskWait

	handler http.Handler
	http    *http.Server
	serving sync.WaitGroup
}

const (
	connectionsMax = 64
	// requestsMax limits the responses that are computed at once. Each may read from logs.
	requestsMax  = 4
	readTimeout  = 10 * time.Second
	writeTimeout = 30 * time.Second
)

// New returns a Server that does not listen yet.
func New(o Options) *Server {
	a := &Server{node: o}
	a.diskWait = a.NewDiskWait(diskPatience)
	a.Observer = newObserver(o)
	a.peers = &peerSet{id: o.ID, image: o.Image, brokers: o.Brokers}
	a.Lag = newLagMeter(o, a.peers, a.diskWait, a.Observer.readings)
	a.checks = newSelfCheck(o, a.Lag)
	a.views = newViewer(o, a.peers, a.checks)
	a.metrics = newMetrics(a)
	a.handler = a.routes()
	a.http = &http.Server{ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: 16 << 10}
	return a
}

// handlers returns the handlers of the admin routes that package routeacl lists. It leaves out the probes, which must not wait for a slot.
func (a *Server) handlers() map[string]http.HandlerFunc {
	metrics := promhttp.HandlerFor(a.metrics.registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	return map[string]http.HandlerFunc{
		"/metrics":               a.reserving(a.scrapeBytes, metrics.ServeHTTP),
		"/health":                a.showHealth,
		"/applications":          a.showApplications,
		"/clients":               a.reserving(a.clientBytes, a.showClients),
		"/cluster":               a.showCluster,
		"/cluster/load":          a.showLoad,
		"/cluster/flush":         a.showFlush,
		"/cluster/power-cut":     a.showPowerCut,
		"/controllers":           a.showControllers,
		"/debug/metrics":         a.onNamedNode(a.reserving(a.scrapeBytes, metrics.ServeHTTP)),
		"/debug/node":            a.onNamedNode(a.showNodeInfo),
		"/debug/pprof/goroutine": a.onNamedNode(showProfile("goroutine")),
		"/debug/pprof/heap":      a.onNamedNode(showProfile("heap")),
		"/debug/pprof/profile":   a.onNamedNode(showCPUProfile),
		"/elections":             a.showElections,
		"/losses":                a.showLosses,
		"/events":                a.showEvents,
		"/explain/acl":           a.explainACL,
		"/explain/compaction":    a.explain(compactionKeys, a.compactionReport),
		"/explain/config":        a.explainConfig,
		"/explain/leader":        a.showLeaders,
		"/explain/retention":     a.explain(retentionKeys, a.retentionReport),
		"/groups/events":         a.showGroupEvents,
		"/groups/lag":            a.reserving(a.peerLagBytes, a.showLags),
		"/groups/unread":         a.showUnread,
	}
}

func (a *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for path, handle := range a.handlers() {
		mux.Handle("GET "+path, handle)
	}
	root := http.NewServeMux()
	// Requests that wait for other brokers have their own slots. Otherwise they could block scrapes, and the requests of those brokers.
	local := limitConcurrency(requestsMax, a.node.Memory, a.node.Log, mux)
	cluster := limitConcurrency(requestsMax, a.node.Memory, a.node.Log, mux)
	root.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet && r.URL.RequestURI() == nodeReportTarget: // it waits for nothing, so it needs no slot
			a.showNodeReport(w)
		case r.URL.Path == "/metrics" || len(a.peers.of(r)) == 0:
			local.ServeHTTP(w, r)
		default:
			cluster.ServeHTTP(w, r)
		}
	})
	// Both local and cluster requests of other brokers wait for this route, so it has its own slots too.
	root.Handle("GET "+unreadPath, limitConcurrency(peersAtOnce, a.node.Memory, a.node.Log, mux))
	root.HandleFunc("GET /livez", func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintln(w, "ok") })
	root.HandleFunc("GET /readyz", func(w http.ResponseWriter, _ *http.Request) {
		if err := a.node.Ready(); err != nil {
			http.Error(w, err.Error(), http.StatusServiceUnavailable)
			return
		}
		fmt.Fprintln(w, "ok")
	})
	return root
}

// ServeHTTP serves one request.
func (a *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) { a.handler.ServeHTTP(w, r) }

// Start serves l in the background until Close.
func (a *Server) Start(l net.Listener) {
	a.http.Handler = a.node.Access.guard(l.Addr(), a.handler)
	a.http.ConnContext = func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) }
	l = newHTTPListener(netutil.LimitListener(l, connectionsMax), a.node.TLS[config.AdminListener], a.node.Access.kafkaLogins, a.node.Log)
	a.serving.Go(func() {
		if err := a.http.Serve(l); !errors.Is(err, http.ErrServerClosed) {
			a.node.Log.Error("the admin listener failed", "error", err)
		}
	})
}

// Close closes the listener and, after at most a second, all connections. a may be nil.
func (a *Server) Close() {
	if a == nil {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	if a.http.Shutdown(ctx) != nil {
		a.http.Close()
	}
	a.serving.Wait()
	a.checks.cache.Close()
}
