package rest

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"log/slog"
	"net/http"
	"net/netip"
	"net/url"
	"strings"
	"sync"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/admin/health"
	"github.com/quire-log/quire/internal/base/lock"
	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/httpserver"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/auth"
	"github.com/quire-log/quire/internal/security/routeacl"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/calls"
)

// Prefix starts the path of every route.
const Prefix = "/api/v1"

// requestTimeout bounds one request, including the brokers that it asks.
const requestTimeout = 25 * time.Second

// detachedTimeout bounds the rest of a change of several steps, and so how long it can delay the node's stop.
const detachedTimeout = 10 * time.Second

// A Caller is who a request acts as.
type Caller struct {
	User    string      // empty without a login
	Groups  auth.Groups `json:",omitempty"`
	Address netip.Addr
}

func (c Caller) principal() auth.Principal {
	return auth.Principal{Type: auth.UserType, Name: cmp.Or(c.User, auth.Anonymous.Name), Groups: c.Groups}
}

// A Node holds the parts of a node that the routes use.
type Node struct {
	ID           int32
	ClusterID    string
	IsBroker     bool
	Image        func() *metadata.Image
	Config       func(*metadata.Image) config.Layers
	Server       func() *wire.Server
	Authorizer   *acl.Authorizer
	Listeners    func() []httpserver.Listener // whose logins the console demands
	Passwords    *httpserver.Logins
	SingleSignOn *httpserver.SingleSignOn // nil without it
	Kafka        calls.Kafka
	Admin        *admin.Server
	Memory       *memory.Budget
	Log          *slog.Logger
	Logs         *logdir.Manager
	Replicas     admin.Replicas
	Brokers      coordinator.Brokers
	ConsoleURL   func() string          // returns "" without a console
	Schemas      func() *serde.Registry // returns nil without one
	// BuiltInRegistry reaches the cluster's own schema registry under the ACLs of a session.
	BuiltInRegistry func(acl.Session) http.RoundTripper
	// RemoteLookups runs lookups by time side by side, within remote.log.reader.threads and the memory for their batches.
	RemoteLookups func(lookups []func(), batchBytesMax int32)
	// LogConfig returns the settings that a topic's logs would have with these overrides.
	LogConfig func(img *metadata.Image, topic string, overrides map[string]string) storage.Config
}

// A Request is an authenticated request of a route.
type Request struct {
	Caller Caller
	Method string
	URL    string // path and query
	Body   []byte
	// Relayed means that another node chose this broker, so the request is not relayed again.
	Relayed bool
	// Local asks for this broker's share of a list.
	Local bool
}

// An API serves the routes.
type API struct {
	node Node
	mux  func() *http.ServeMux
	// previewing has one slot, because a cleaner preview builds an offset map.
	previewing chan struct{}
	diskWait   *admin.DiskWait
	history    trafficHistory
	lags       lagHistory
}

// New returns an API. It builds nothing until the first request.
func New(n Node) *API {
	return &API{node: n, mux: sync.OnceValue(newMux), previewing: make(chan struct{}, 1), diskWait: n.Admin.NewDiskWait(diskPatience)}
}

// An endpoint binds a route of package routeacl, which has its permission, to the broker that serves it and to its handler.
type endpoint struct {
	method, path string
	owner        func(*call) (broker int32, err error)
	handle       func(*call) (any, error)
}

// name is that of the route's permission. A plan has the one of its change.
func (e *endpoint) name() string { return e.method + " " + strings.TrimPrefix(e.path, planPrefix) }

func endpoints() []endpoint {
	const topic, partition, group = "/topics/{topic}", "/topics/{topic}/partitions/{partition}", "/groups/{group}"
	return []endpoint{
		{"GET", "/cluster", anyBroker, describeCluster},
		{"GET", "/health", anyBroker, describeHealth},
		{"GET", "/findings", anyBroker, listFindings},
		{"GET", "/events", anyBroker, listEvents},
		{"GET", "/timeline", anyBroker, showTimeline},
		{"GET", "/permissions", anyBroker, listPermissions},
		{"GET", "/applications", anyBroker, listTroubles},
		{"GET", group + "/troubles", anyBroker, listTroubles},
		{"GET", "/clients", anyBroker, listClients},
		{"GET", "/brokers/{broker}/configs", namedBroker, describeBrokerConfigs},
		{"GET", "/operations", anyBroker, listOperations},
		{"GET", "/operations/{kind}", anyBroker, planOperation},
		{"POST", "/operations/{kind}", anyBroker, startOperation},
		{"DELETE", "/operations/{kind}", anyBroker, cancelOperation},
		{"GET", "/users", anyBroker, listUsers},
		{"POST", "/users", anyBroker, setPassword},
		{"PATCH", "/users", anyBroker, setPassword},
		{"DELETE", "/users", anyBroker, deleteUser},
		{"GET", "/acls", anyBroker, listACLs},
		{"POST", "/acls", anyBroker, addACLs},
		{"DELETE", "/acls", anyBroker, deleteACL},
		{"GET", "/acls/decision", anyBroker, explainACL},
		{"GET", "/quotas", anyBroker, listQuotas},
		{"PATCH", "/quotas", anyBroker, alterQuotas},
		{"POST", "/quotas/preview", anyBroker, previewQuotas},
		{"GET", "/topics", anyBroker, listTopics},
		{"POST", "/topics", anyBroker, createTopic},
		{"GET", topic, anyBroker, describeTopic},
		{"DELETE", topic, anyBroker, deleteTopic},
		{"GET", topic + "/configs", anyBroker, describeConfigs},
		{"PATCH", topic + "/configs", anyBroker, alterConfigs},
		{"POST", topic + "/configs/preview", anyBroker, withoutShares(previewConfigs)},
		{"POST", topic + "/delete-records", anyBroker, deleteRecords},
		{"GET", topic + "/erasures", anyBroker, erasureRoute(listErasures)},
		{"POST", topic + "/erasures", anyBroker, erasureRoute(storeErasure)},
		{"POST", topic + "/erasures/count", anyBroker, erasureRoute(countKey)},
		{"POST", topic + "/erasures/forms", anyBroker, findKeyForms},
		{"POST", topic + "/erasures/report", anyBroker, erasureRoute(reportErasures)},
		{"GET", topic + "/elections", anyBroker, listElections},
		{"POST", topic + "/partitions", anyBroker, addPartitions},
		{"GET", topic + "/offsets", anyBroker, listOffsets},
		{"GET", topic + "/groups", anyBroker, listCommits},
		{"GET", topic + "/records", anyBroker, searchRecords},
		{"POST", topic + "/partitioner", anyBroker, withoutShares(placeKey)},
		{"POST", topic + "/encode", anyBroker, encodeRecord},
		{"GET", topic + "/subjects", anyBroker, listSubjects},
		{"GET", topic + "/own-subjects", anyBroker, listOwnSubjects},
		{"GET", topic + "/template", anyBroker, showTemplate},
		{"GET", partition, leader, fromDisk(describePartition)},
		{"POST", partition + "/records", leader, produce},
		{"GET", partition + "/records/{offset}", leader, readRecord},
		{"GET", partition + "/records/{offset}/schema", leader, describeSchema},
		{"GET", partition + "/find", leader, traceLookup},
		{"GET", partition + "/retention", leader, fromDisk(explainRetention)},
		{"GET", partition + "/cleaner", leader, fromDisk(explainCleaner)},
		{"POST", partition + "/cleaner", leader, runCleaner},
		{"GET", partition + "/cleaner/preview", leader, previewCleaner},
		{"GET", "/groups", anyBroker, listGroups},
		{"GET", "/group-summaries", anyBroker, summarizeGroups},
		{"GET", group, groupCoordinator, fromDisk(describeGroup)},
		{"DELETE", group, groupCoordinator, deleteGroup},
		{"GET", group + "/configs", anyBroker, describeGroupConfigs},
		{"PUT", group + "/backoff", anyBroker, setBackoff},
		{"GET", group + "/dead-letters", anyBroker, countDeadLetters},
		{"GET", group + "/events", groupCoordinator, listGroupEvents},
		{"GET", group + "/reset", groupCoordinator, previewReset},
		{"PUT", group + "/offsets", groupCoordinator, setOffsets},
		{"GET", group + "/redrive", anyBroker, withoutShares(planRedrive)},
		{"POST", group + "/redrive", anyBroker, withoutShares(runRedrive)},
		{"GET", "/subjects", anyBroker, searchSubjects},
		{"GET", "/subject", anyBroker, describeSubject},
		{"GET", "/subject/diff", anyBroker, compareVersions},
		{"POST", "/subject", anyBroker, registerSchema},
		{"POST", "/subject/check", anyBroker, checkSchema},
		{"DELETE", "/subject", anyBroker, deleteSchemas},
		{"PUT", "/subject/compatibility", anyBroker, setCompatibility},
	}
}

// A match takes the place of a response, so that http.ServeMux only finds the route and its path values.
type match struct {
	bytes.Buffer
	endpoint *endpoint
	status   int
}

func (m *match) Header() http.Header    { return http.Header{} }
func (m *match) WriteHeader(status int) { m.status = status }

func newMux() *http.ServeMux {
	mux := http.NewServeMux()
	for _, e := range withPlans(endpoints()) {
		mux.HandleFunc(e.method+" "+Prefix+e.path, func(w http.ResponseWriter, _ *http.Request) { w.(*match).endpoint = &e })
	}
	return mux
}

// Serve returns the HTTP status and the JSON body of the response to r.
func (a *API) Serve(ctx context.Context, r Request) (status int, body []byte) {
	ctx, cancel := context.WithTimeout(ctx, requestTimeout)
	defer cancel()
	pool := a.node.Memory.Reports
	if r.Local { // the node that asks holds a claim on its own Reports
		pool = a.node.Memory.PeerReports
	}
	ctx, claim := newRequestClaim(ctx, pool)
	defer claim.release()
	result, err := a.run(ctx, r, claim)
	guard.NoteMemoryRefusal(ctx, a.node.Log, err)
	if err == nil {
		body, err = json.Marshal(result)
	}
	if err != nil {
		return Encode(err)
	}
	return http.StatusOK, body
}

func (a *API) run(ctx context.Context, r Request, claim *requestClaim) (any, error) {
	parsed, err := http.NewRequestWithContext(ctx, r.Method, r.URL, nil)
	if err != nil {
		return nil, badRequest("%v", err)
	}
	var m match
	a.mux().ServeHTTP(&m, parsed)
	if m.endpoint == nil {
		return nil, Errorf(max(m.status, http.StatusNotFound), "there is no route %s %s", r.Method, parsed.URL.Path)
	}
	c := &call{API: a, ctx: ctx, request: r, claim: claim, path: parsed.PathValue, img: a.node.Image()}
	c.view = a.viewOnce(ctx)
	if !a.node.IsBroker {
		return c.relayToBroker()
	}
	if c.query, err = url.ParseQuery(parsed.URL.RawQuery); err != nil {
		return nil, badRequest("invalid query: %v", err)
	}
	c.session = acl.Session{
		Authorizer: a.node.Authorizer, Principal: r.Caller.principal(), Host: r.Caller.Address, ClientID: admin.ConsoleClientID,
	}
	c.client = wire.LocalClient{Server: a.node.Server(), Session: c.session}
	owner, err := m.endpoint.owner(c)
	switch {
	case err != nil:
		return nil, err
	case owner == a.node.ID:
		return c.serve(m.endpoint)
	case r.Relayed:
		return nil, unavailable("leadership is moving to broker %d: try again", owner)
	}
	r.Relayed = true
	return c.relay(ctx, owner, r)
}

// viewOnce is sync.OnceValue, whose mutex would halt a test's simulated clock while a view waits for a node.
func (a *API) viewOnce(ctx context.Context) func() *health.View {
	var mu lock.Mutex
	var view *health.View
	return func() *health.View {
		mu.Lock()
		defer mu.Unlock()
		if view == nil {
			view = a.node.Admin.View(ctx)
		}
		return view
	}
}

// serve runs a route on the broker that owns its subject. keeps I2
func (c *call) serve(e *endpoint) (any, error) {
	subject := routeacl.Subject{Topic: c.path("topic"), Group: c.group()}
	if d := routeacl.Needs(private.ConsoleKey, e.name()).Check(c.session, subject); d != nil {
		return nil, c.forbidden(d.Operation, d.Resource, d.Name)
	}
	if err := c.reserveAbout(0); err != nil {
		return nil, err
	}
	c.lags.want()
	return e.handle(c)
}
