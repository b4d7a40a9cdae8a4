package admin

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus/promhttp"
	"github.com/twmb/franz-go/pkg/kmsg"
	"golang.org/x/net/netutil"

	"github.com/quire-log/quire/internal/admin/findings"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/tiered"
)

// Options are the parts of a node that the routes show.
type Options struct {
	ID    int32
	Image func() *metadata.Image
	// Config returns the node's settings under an image.
	Config        func(*metadata.Image) config.Layers
	Logs          Logs
	Replicas      Replicas
	Groups        Groups
	Brokers       coordinator.Brokers // nil: no other broker can be reached
	ShareProgress func(ctx context.Context, only string, limit int) []coordinator.ShareProgress
	ShareStats    func() sharefetch.Stats
	DeadLetters   func() []deadletter.Stats
	Tiered        *tiered.Manager // nil if tiered storage is off
	StorageEvents *storage.EventRing
	GroupEvents   *GroupEvents
	Connections   func() int
	Authorizer    *acl.Authorizer
	Quotas        *quota.Manager
	Quorum        *quorum.Quorum
	Controller    kmsg.Requestor
	Elections     func(context.Context, logelection.Query) (*logelection.Response, error)
	History       *history.History
	Scrub         func() scrub.Stats
	Strays        func() ([]stray.Directory, error)
	Load          func() *balancer.Load
	Balancer      func(*metadata.Image) balancer.Settings
	MinISR        func(img *metadata.Image, topic string) int
	TLS           map[string]*tlsconfig.Reloader // by listener name
	Access        Access
	// Controllers sends a request to any one controller.
	Controllers func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error)
	IsBroker    bool
	// Durable reports whether this node fsyncs a topic's records before it acknowledges them.
	Durable func(img *metadata.Image, topic string) bool
	// UnreportedLosses returns the losses of records that this node has found, and the controller does not have yet.
	UnreportedLosses func() []metadata.Loss
	// Ready returns why the node cannot serve clients, or nil.
	Ready func() error
	Log   *slog.Logger
}

// Logs reports on the log directories.
type Logs interface {
	PreviousBrokerEpoch() int64
	Dirs() []logdir.DirInfo
	DiskStates() []logdir.DiskState
	MetadataDiskState() logdir.DiskState
	DataSpeed() vfs.Speed
	MetadataSpeed() vfs.Speed
	OfflineCauses() []error
	JournalStats() map[string]journal.Stats
	Logs() []*storage.Log
	FastestTopics(n int) []logdir.TopicGrowth
	CleanerStatuses() []cleaner.Status
	ExplainRetention(storage.TopicPartition, func(*storage.Log) *inspect.Tiers) *inspect.RetentionReport
	ExplainCompaction(storage.TopicPartition) (*cleaner.Report, error)
}

// Replicas finds the partitions of this broker.
type Replicas interface {
	Partition(topic string, partition int32) *replica.Partition
	Partitions() []*replica.Partition
}

// Groups reports on the groups that this broker coordinates.
type Groups interface {
	CommittedOffsets(only string, limit int) (all []kmsg.OffsetFetchResponseGroup, complete bool)
	IsAssigned(name string, c group.Client, topic string, partition int32) bool
}

// A Server collects a node's metrics and serves the HTTP routes.
type Server struct {
	node     Options
	metrics  *metrics
	traffic  topicTraffic
	handler  http.Handler
	http     *http.Server
	serving  sync.WaitGroup
	findings findings.Cache
	diskWait *DiskWait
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
	a.traffic.image = o.Image
	a.metrics = newMetrics(a)
	a.handler = a.routes()
	a.http = &http.Server{ReadTimeout: readTimeout, WriteTimeout: writeTimeout, MaxHeaderBytes: 16 << 10}
	return a
}

// handlers are those of the admin routes of package route, but for the probes, which must not wait for a slot.
func (a *Server) handlers() map[string]http.HandlerFunc {
	metrics := promhttp.HandlerFor(a.metrics.registry, promhttp.HandlerOpts{ErrorHandling: promhttp.ContinueOnError})
	return map[string]http.HandlerFunc{
		"/metrics":            metrics.ServeHTTP,
		"/health":             a.showHealth,
		"/cluster":            a.showCluster,
		"/cluster/load":       a.showLoad,
		"/cluster/flush":      a.showFlush,
		"/cluster/power-cut":  a.showPowerCut,
		"/controllers":        a.showControllers,
		"/elections":          a.showElections,
		"/losses":             a.showLosses,
		"/events":             a.showEvents,
		"/explain/acl":        a.explainACL,
		"/explain/compaction": a.explain(compactionKeys, a.compactionReport),
		"/explain/config":     a.explainConfig,
		"/explain/leader":     a.showLeaders,
		"/explain/retention":  a.explain(retentionKeys, a.retentionReport),
		"/groups/events":      a.showGroupEvents,
		"/groups/lag":         a.showLags,
		"/groups/unread":      a.showUnread,
	}
}

func (a *Server) routes() http.Handler {
	mux := http.NewServeMux()
	for path, handle := range a.handlers() {
		mux.Handle("GET "+path, handle)
	}
	root := http.NewServeMux()
	// Requests that wait for other brokers must not use up the slots for those brokers' own requests, or for scrapes.
	local, cluster := atMost(requestsMax, mux), atMost(requestsMax, mux)
	root.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		switch {
		case r.Method == http.MethodGet && r.URL.RequestURI() == nodeReportTarget: // it waits for nothing, so it needs no slot
			a.showNodeReport(w)
		case r.URL.Path == "/metrics" || len(a.peers(r)) == 0:
			local.ServeHTTP(w, r)
		default:
			cluster.ServeHTTP(w, r)
		}
	})
	root.Handle("GET "+unreadPath, atMost(peersAtOnce, mux)) // the requests of both kinds wait for it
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
	l = newHTTPListener(netutil.LimitListener(l, connectionsMax), a.node.TLS[config.AdminListener], a.node.Log)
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
	a.findings.Close()
}
