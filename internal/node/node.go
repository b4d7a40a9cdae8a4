package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/quire-log/quire/internal/admin"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/base/watch"
	"github.com/quire-log/quire/internal/cluster/balancer/agent"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/lifecycle"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/erase"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/lossreport"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/tiered"
	"github.com/quire-log/quire/internal/webconsole"
	"github.com/quire-log/quire/internal/webconsole/rest"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

// Options of a node. Properties are those of server.properties; what they leave out makes a whole node on ./data at 127.0.0.1:9092.
type Options struct {
	Properties map[string]string
	FS         vfs.FS // nil: the operating system's
	Log        *slog.Logger
	// Console serves the web console even if Properties do not set console.listener.
	Console bool
	// Listen replaces net.Listen, for tests.
	Listen func(network, address string) (net.Listener, error)
	// Dial replaces the network towards other nodes, for tests.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
	// ClusterID, if set, is the id to format empty log directories with. Directories of another cluster stop the start.
	ClusterID string
	// Bootstrap and Voters are what a new cluster starts with, if this start formats the metadata directory: more metadata
	// records, and the controllers of a dynamic quorum.
	Bootstrap []kmeta.Record
	Voters    []kmeta.QuorumVoter
	// Joining, if not nil, is called before each wait of the start for other nodes. The settings and ports have been checked by then.
	Joining func()

	Hooks TestHooks
}

// A Node is a running broker, controller, or both.
type Node struct {
	id          int32
	clusterID   string
	incarnation kmeta.UUID
	log         *slog.Logger
	loggers     *loggers
	options     Options
	static      map[string]string // server.properties, with defaults
	cfg         *settings.Static  // static, parsed
	lastDynamic atomic.Pointer[dynamicConfig]
	listeners   []*listener
	tls         map[string]*tlsconfig.Reloader // by listener name
	logs        *logdir.Manager
	events      storage.EventRing

	metadataLog      *metalog.Log
	history          *history.History
	quorum           *quorum.Quorum
	controller       *controller.Controller // nil without the controller role
	controllerWire   *wire.Server           // likewise
	controllerDialer peer.Dialer
	toController     *controller.Client
	clocks           liveness.Clocks
	clockAhead       atomic.Bool // see retentionTime

	broker       *lifecycle.Broker // nil without the broker role
	brokerDialer peer.Dialer
	toBrokers    *peer.Brokers
	replicas     *replica.Manager
	tiered       *tiered.Manager // nil unless tiered storage is on
	mover        *logmove.Mover
	balancer     *agent.Agent
	eraser       *erase.Eraser
	strays       *stray.Sweeper
	losses       *lossreport.Reporter
	deletions    stray.Deletions
	scrubber     *scrub.Scrubber
	holdOffsets  hold.Offsets
	groups       *coordinator.Groups
	shares       *shares
	groupEvents  admin.GroupEvents
	transactions *coordinator.Transactions
	served       []wire.API
	wire         *wire.Server

	authorizer *acl.Authorizer // nil without authorizer.class.name
	audit      *audit.Log
	quotas     *quota.Manager

	admin       *admin.Server
	adminAccess admin.Access
	adminAddr   string // empty without an admin listener

	loopback loopbackWarnings

	consoleAPI *rest.API
	console    *webconsole.Server // nil without a console listener
	schemas    serde.Switch

	// newest is the image that replicas are being made to follow. published is the one that clients see.
	newest    atomic.Pointer[metadata.Image]
	published *watch.Value[*metadata.Image]
	ready     atomic.Bool // clients are served
	// leaderlessAt is when watchQuorum last found no leader.
	leaderlessAt atomic.Pointer[time.Time]

	// running ends when the node stops or fails, and with it the goroutines of background.
	running    context.Context
	fail       context.CancelCauseFunc
	background sync.WaitGroup
	serving    sync.WaitGroup
	stopping   atomic.Bool
	stopErr    error
	stopped    chan struct{}
}

var errSlowStart = errors.New("the start took longer than server.max.startup.time.ms")

// Start returns a node that serves. A broker of a cluster waits for a majority of the controllers.
func Start(ctx context.Context, o Options) (*Node, error) {
	n, err := start(ctx, o)
	if damage, ok := errors.AsType[*metadataDamage](err); ok {
		if err := damage.setAside(ctx); err != nil {
			return nil, err
		}
		return start(ctx, o)
	}
	return n, err
}

func start(ctx context.Context, o Options) (_ *Node, err error) {
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if runtime.GOOS == "windows" && o.FS == vfs.OS() { // logs rename open files, and fsync directories
		return nil, errors.New("a node cannot keep its logs on a Windows file system: use WSL, a container or an in-memory node")
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if network := o.Hooks.Network; network != nil {
		o.Listen, o.Dial = network.Listen, network.DialContext
	}
	if o.Joining == nil {
		o.Joining = func() {}
	}
	if o.Listen == nil {
		o.Listen = net.Listen
	}
	loggers := newLoggers(o.Log)
	n := &Node{options: o, log: loggers.named(loggerServer), loggers: loggers}
	n.configure(o.Properties)
	n.incarnation, n.published, n.stopped = kmeta.RandomUUID(), watch.New(metadata.Empty()), make(chan struct{})
	n.running, n.fail = context.WithCancelCause(context.Background())
	defer func() {
		if err != nil {
			err = errors.Join(err, n.abandonStart())
		}
	}()
	warnings, err := config.CheckStatic(o.Properties)
	for _, w := range warnings {
		n.log.Warn(w)
	}
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.StartupMax, errSlowStart)
	defer func() {
		if cancel(); err != nil && context.Cause(ctx) == errSlowStart {
			err = fmt.Errorf("%w: %w", errSlowStart, err)
		}
	}()
	if n.listeners, err = parseListeners(n.static); err != nil {
		return nil, err
	}
	if err := n.prepareLogins(); err != nil {
		return nil, err
	}
	if err := n.prepareAuthorization(); err != nil {
		return nil, err
	}
	if err := n.reservePorts(); err != nil {
		return nil, err
	}
	if err := n.openLogs(ctx); err != nil {
		return nil, n.adviseOnMeta(err)
	}
	if err := n.joinQuorum(ctx); err != nil {
		return nil, err
	}
	if err := n.startRoles(ctx); err != nil {
		return nil, err
	}
	n.ready.Store(true)
	if !o.Hooks.KeepLogsDeferred {
		n.background.Go(func() { n.replicas.OpenDeferred(n.running) })
	}
	context.AfterFunc(n.running, n.stopIfFailed)
	return n, nil
}

// startRoles registers the broker, loads its logs by the cluster's metadata, unfences it, and then listens. keeps I1
func (n *Node) startRoles(ctx context.Context) error {
	if n.quorum.Sole() {
		if err := n.await(ctx, n.registerController); err != nil {
			return err
		}
	} else {
		n.options.Joining()
	}
	if n.fileLayers().HasRole("broker") {
		if err := n.await(ctx, n.registerBroker); err != nil {
			return err
		}
	}
	if err := n.startLossReports(); err != nil {
		return err
	}
	img := n.metadataLog.TakeDelta().After
	n.newest.Store(img)
	n.warnOfIgnoredACLs(img)
	if err := n.layers(img).CheckStoredAccess(); err != nil {
		return err
	}
	if err := n.loadReplicas(ctx, img); err != nil {
		return err
	}
	n.published.Store(img)
	n.startCoordinators()
	n.strays = n.newSweeper()
	n.startMaintenance()
	n.startEraser()
	n.admin = n.newAdmin()
	n.served = n.apiTable()
	n.consoleAPI = n.newConsoleAPI()
	n.wire = n.newServer(append(n.served, asReport(n.admin.QueryAPI()), asReport(n.consoleAPI.RelayAPI()), n.backupAPI(), n.eraseAPI()))
	n.limitConnections(img)
	n.reloadTLS()
	n.background.Go(n.runPublisher)
	if n.isController() {
		n.background.Go(n.keepControllerRegistered)
	}
	if n.broker != nil {
		n.awaitErasures(ctx)
		if err := n.await(ctx, n.unfence); err != nil {
			return err
		}
	}
	n.logs.Start()
	if err := n.listenAdmin(); err != nil {
		return err
	}
	if err := n.listen(n.wire, false); err != nil {
		return err
	}
	if n.broker != nil { // after the listeners, because it may ask this broker
		n.background.Go(func() { n.strays.Run(n.running) })
	}
	return n.listenConsole() // last, so that its default port yields to a listener
}

// await runs a step of the start that needs the active controller.
func (n *Node) await(ctx context.Context, step func(context.Context) error) error {
	timeout := n.cfg.Broker.RegistrationTimeout
	limited, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	defer context.AfterFunc(n.running, cancel)()
	err := step(limited)
	switch {
	case err == nil || limited.Err() == nil:
		return err
	case ctx.Err() != nil || n.running.Err() != nil:
		return cmp.Or(context.Cause(n.running), ctx.Err())
	}
	return fmt.Errorf("this node did not join the cluster within initial.broker.registration.timeout.ms (%v): %w", timeout, cmp.Or(n.quorum.Problem(), err))
}

// Image is the metadata that the node shows to clients.
func (n *Node) Image() *metadata.Image { return n.image() }

// Quorum is what the node knows of the controller quorum.
func (n *Node) Quorum() quorum.Status { return n.quorum.Status().Load() }

// Replicas are the node's partitions.
func (n *Node) Replicas() *replica.Manager { return n.replicas }
