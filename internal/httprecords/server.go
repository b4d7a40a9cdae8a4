package httprecords

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"net/http"
	"sync"

	"golang.org/x/sync/semaphore"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/wire/calls"
)

const (
	connectionsMax = 2048
	// waitersMax bounds the streams and the requests that wait for records, so that they leave connections for the others.
	waitersMax = connectionsMax / 2
	// readsAtOnce bounds the pages that are being built. Each holds a decompressed batch.
	readsAtOnce = 8
)

// Options are the parts of a broker that the listener uses.
type Options struct {
	ClusterID string
	Image     *watch.Value[*metadata.Image]
	Kafka     calls.Kafka
	MinISR    func(img *metadata.Image, topic string) int
	// Schemas returns the registry that decodes records, or nil.
	Schemas func() *serde.Registry
	// Registry reaches the cluster's own registry under the ACLs of a session. It is nil if this broker has none.
	Registry func(acl.Session) http.RoundTripper

	// Listeners is called for each request, because brokers join and ssl.client.auth can change.
	Listeners  func() []httpserver.Listener
	Exposure   httpserver.Exposure
	TLS        *tls.Config // nil: plain HTTP
	Origins    []string    // of the web pages that may use the listener
	Hosts      []string    // allowed besides localhost and IP addresses, for reading without a login
	Authorizer *acl.Authorizer
	Audit      *audit.Log
	Memory     *memory.Budget
	Log        *slog.Logger
}

// A Server serves the listener.
type Server struct {
	*httpserver.Server
	o      Options
	logins *httpserver.Logins
	mux    *http.ServeMux

	running context.Context
	stop    context.CancelFunc
	working sync.WaitGroup // the lanes

	lanes    lanes
	encoders encoders
	ends     topicEnds
	waiters  *semaphore.Weighted
	reads    *semaphore.Weighted
}

// Start serves l until Close.
func Start(l net.Listener, o Options) *Server {
	if err := o.Exposure.Closed(o.Listeners()); err != nil {
		o.Log.Warn(err.Error())
	}
	s := &Server{
		o: o, logins: httpserver.NewLogins(config.HTTPListener, o.Audit), mux: http.NewServeMux(),
		waiters: semaphore.NewWeighted(waitersMax), reads: semaphore.NewWeighted(readsAtOnce),
	}
	s.running, s.stop = context.WithCancel(context.Background())
	for pattern, handle := range routes {
		s.mux.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
			c := &call{Server: s, w: w, r: r}
			if err := c.serve(pattern, handle); err != nil {
				c.fail(err)
			}
		})
	}
	s.mux.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		c := &call{Server: s, w: w, r: r}
		c.fail(failf(http.StatusNotFound, "there is no route %s %.200s: use POST or GET /topics/NAME", r.Method, r.URL.Path))
	})
	s.Server = httpserver.Start(l, httpserver.Options{Handler: s, ConnectionsMax: connectionsMax, TLS: o.TLS, Log: o.Log})
	return s
}

// Close ends the requests, and waits for them.
func (s *Server) Close() {
	s.stop()
	s.Server.Close()
	s.working.Wait()
}

// routes has a handler for each route that package routeacl lists.
var routes = map[string]func(*call) error{
	"POST /topics/{topic}":                               postToTopic,
	"GET /topics/{topic}":                                read,
	"POST /topics/{topic}/partitions/{partition}":        produceV2,
	"POST /v3/clusters/{cluster}/topics/{topic}/records": produceV3,
	"GET /v3/clusters":                                   listClusters,
}

// ServeHTTP serves one request.
func (s *Server) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Cache-Control", "no-store")
	c := &call{Server: s, w: w, r: r}
	if err := s.admitOrigin(w.Header(), r); err != nil {
		c.fail(err)
	} else if r.Method == http.MethodOptions {
		answerPreflight(w, r)
	} else {
		s.mux.ServeHTTP(w, r)
	}
}

// A call is one request.
type call struct {
	*Server
	w       http.ResponseWriter
	r       *http.Request
	session acl.Session
	topic   *metadata.Topic // nil if the route names none
}

// serve checks all that it can before the body is read. keeps I4
func (c *call) serve(route string, handle func(*call) error) error {
	if err := c.authorize(route); err != nil {
		return err
	}
	if name := c.r.PathValue("topic"); name != "" {
		if c.topic = c.findTopic(name); c.topic == nil {
			return noTopic(name)
		}
	}
	return handle(c)
}

// findTopic gives a topic that was just created at another broker the time to reach this one.
func (c *call) findTopic(name string) *metadata.Topic {
	if t := c.o.Image.Load().Topic(name); t != nil {
		return t
	}
	ctx, cancel := context.WithTimeout(c.r.Context(), newTopicWait)
	defer cancel()
	img, err := c.o.Image.Await(ctx, func(img *metadata.Image) bool { return img.Topic(name) != nil })
	if err != nil {
		return nil
	}
	return img.Topic(name)
}

// authorize finds the caller, and checks the route's permission. A stream calls it again, since a login or a right can end.
func (c *call) authorize(route string) error {
	c.session = acl.Session{
		Authorizer: c.o.Authorizer, Principal: auth.Anonymous, Host: httpserver.RemoteAddress(c.r), ClientID: private.HTTPClientID,
	}
	listeners := c.o.Listeners()
	if err := c.o.Exposure.Closed(listeners); err != nil {
		return failf(http.StatusForbidden, "%v", err)
	}
	if httpserver.NeedsLogin(listeners) {
		user, err := c.logins.Identify(c.r, listeners)
		if err != nil {
			return failf(http.StatusUnauthorized, "%v", err)
		} else if user.Name == "" {
			return failf(http.StatusUnauthorized, "send %s", httpserver.Ways(listeners))
		}
		c.session.Principal = user
	} else if err := c.checkHost(); err != nil {
		return err
	}
	if !c.session.Ready() {
		return failf(http.StatusServiceUnavailable, "the ACLs are not loaded yet")
	}
	subject := routeacl.Subject{Topic: c.r.PathValue("topic")}
	if denial := routeacl.Needs(routeacl.HTTPRecords, route).Check(c.session, subject); denial != nil {
		return failf(http.StatusForbidden, "%v", denial)
	}
	return nil
}
