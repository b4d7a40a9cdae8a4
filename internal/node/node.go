package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"runtime"
	"slices"
	"sync/atomic"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/wire"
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

// A Node is a running broker, controller, or both. It only orders the start and the stop of its parts.
type Node struct {
	*shared
	options    Options
	dirs       *dataDirs
	controller *controllerRole // nil without the controller role
	broker     *brokerRole
	http       *httpServers
	served     []wire.API // Kafka's APIs, as the broker listeners serve them

	stopping atomic.Bool
	stopErr  error
	stopped  chan struct{}
}

var errSlowStart = errors.New("the start took longer than server.max.startup.time.ms")

// Start returns a node that serves. A broker of a cluster waits for a majority of the controllers.
func Start(ctx context.Context, o Options) (*Node, error) {
	o = o.withDefaults()
	if runtime.GOOS == "windows" && o.FS == vfs.OS() { // logs rename open files, and fsync directories
		return nil, errors.New("a node cannot keep its logs on a Windows file system: use WSL, a container or an in-memory node")
	}
	guards := guard.NewCounter(guard.ObserverOf(ctx))
	n, err := start(ctx, o, guards)
	if damage, ok := errors.AsType[*metadataDamage](err); ok {
		if err := damage.setAside(ctx); err != nil {
			return nil, err
		}
		return start(ctx, o, guards)
	}
	return n, err
}

func (o Options) withDefaults() Options {
	if o.FS == nil {
		o.FS = vfs.OS()
	}
	if network := o.Hooks.Network; network != nil {
		o.Listen, o.Dial = network.Listen, network.DialContext
	}
	if o.Joining == nil {
		o.Joining = func() {}
	}
	return o
}

// start makes one attempt, and leaves nothing running if that fails.
func start(ctx context.Context, o Options, guards *guard.Counter) (*Node, error) {
	n := &Node{shared: newShared(o, guards), options: o, stopped: make(chan struct{})}
	n.dirs = &dataDirs{process: n.process, cfg: n.cfg, net: n.net, options: o}
	n.broker = newBroker(n.shared, o.Hooks)
	n.http = &httpServers{shared: n.shared, broker: n.broker}

	warnings, err := config.CheckStatic(o.Properties)
	for _, w := range warnings {
		n.log.Warn(w)
	}
	if err != nil {
		return nil, errors.Join(err, n.abandonStart(err))
	}
	ctx, cancel := context.WithTimeoutCause(ctx, n.cfg.StartupMax, errSlowStart)
	defer cancel()
	if err := n.startParts(ctx); err != nil {
		if context.Cause(ctx) == errSlowStart {
			err = fmt.Errorf("%w: %w", errSlowStart, err)
		}
		return nil, errors.Join(err, n.abandonStart(context.Cause(ctx)))
	}
	n.ready.Store(true)
	if !o.Hooks.KeepLogsDeferred {
		n.run(n.broker.replicas.OpenDeferred)
	}
	context.AfterFunc(n.running, n.stopIfFailed)
	return n, nil
}

// startParts first checks the settings and the ports, so that a mistake in them changes nothing on disk.
func (n *Node) startParts(ctx context.Context) (err error) {
	if err := n.net.readSettings(); err != nil {
		return err
	}
	n.net.startLogins()
	if err := n.access.open(n.cfg, n.quorum); err != nil {
		return err
	}
	if err := n.net.reservePorts(); err != nil {
		return err
	}
	if n.logs, err = n.dirs.open(ctx, n.broker.logCallbacks()); err != nil {
		return n.dirs.adviseOnMeta(err)
	}
	if err := n.joinQuorum(ctx); err != nil {
		return err
	}
	if err := n.startBroker(ctx); err != nil {
		return err
	}
	// keeps I1
	if err := n.http.listenAdmin(); err != nil {
		return err
	}
	if err := n.broker.serve(); err != nil {
		return err
	}
	if err := n.http.listenRegistry(); err != nil {
		return err
	}
	return n.http.listenConsole(n.options.Console) // last, so that its default port yields to a listener
}

// joinQuorum opens the metadata log, starts the controller if the node has that role, and joins the quorum.
func (n *Node) joinQuorum(ctx context.Context) error {
	if err := n.quorum.openLog(n.logs); err != nil {
		return n.dirs.adviseOnMetadata(err)
	}
	n.net.watchStores()
	if err := n.quorum.open(ctx, n.logs); err != nil {
		return err
	}
	var local *controller.Controller
	if n.cfg.isController() {
		n.controller = &controllerRole{shared: n.shared}
		if err := n.controller.start(n.http.nodeReportAPI(), n.http.hasNoSchemas); err != nil {
			return err
		}
		local = n.controller.controller
	}
	n.run(n.probeDisks)
	if err := n.quorum.start(local); err != nil {
		return err
	}
	if n.quorum.Sole() {
		return n.quorum.await(ctx, n.controller.register)
	}
	n.options.Joining()
	return nil
}

// probeDisks also times idle disks, once there is another node that could take over.
func (n *Node) probeDisks(ctx context.Context) {
	n.logs.ProbeDisks(ctx, n.fs, func() bool { return n.quorum.hasPeers(n.quorum.committed()) })
}

// startBroker returns when the broker is unfenced, and its partitions take requests. Its listeners are still closed.
func (n *Node) startBroker(ctx context.Context) error {
	if err := n.broker.load(ctx); err != nil {
		return err
	}
	if n.broker.registered() {
		n.run(n.stopIfDecommissioned)
	}
	n.http.create()
	n.served = n.apiTable()
	n.broker.follow(slices.Concat(n.served, n.http.relayAPIs(), []wire.API{n.broker.backupAPI(), n.broker.eraseAPI()}))
	if n.controller != nil {
		n.background.Go(func() { n.controller.keepRegistered(n.broker.published) })
	}
	return n.broker.activate(ctx)
}

// apiTable wraps the broker's handlers in the interceptors of tests, and in the request metrics.
func (n *Node) apiTable() []wire.API {
	table := n.broker.kafkaAPIs(n.http.admin.Observer, n.http.registry)
	for i, row := range table {
		for _, intercept := range n.options.Hooks.Interceptors {
			row.Handle = intercept(n, row.Handle)
		}
		table[i].Handle = n.http.admin.Observer.Measure(kmsg.Key(row.Key), row.Handle)
	}
	return table
}

// ID is node.id.
func (n *Node) ID() int32 { return n.id }

// Image is the metadata that the node shows to clients.
func (n *Node) Image() *metadata.Image { return n.broker.image() }

// Quorum is what the node knows of the controller quorum.
func (n *Node) Quorum() quorum.Status { return n.quorum.Status().Load() }

// Replicas are the node's partitions.
func (n *Node) Replicas() *replica.Manager { return n.broker.replicas }

// Addr is where this machine reaches the first broker listener, or the first controller listener of a node that is no broker.
func (n *Node) Addr() string {
	for _, l := range n.net.listeners {
		if l.controller && n.broker.registered() {
			continue
		}
		host, port := splitAddr(l.bound.Addr())
		if wildcard(host) {
			host = "localhost"
		}
		return net.JoinHostPort(host, itoa(int(port)))
	}
	return ""
}

// AdminAddr is the address of the admin listener, "" if there is none.
func (n *Node) AdminAddr() string { return n.http.adminAddr }

// ConsoleURL is the URL of the web console, "" if there is none.
func (n *Node) ConsoleURL() string { return n.http.console.URL() }

// SchemaRegistryURL is the URL of the schema registry, "" if there is none.
func (n *Node) SchemaRegistryURL() string { return n.http.registryServer.URL() }
