package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"path"
	"slices"
	"time"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/api"
	"github.com/quire-log/quire/internal/base/timing"
	"github.com/quire-log/quire/internal/cluster/controller"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/peer"
)

func (n *Node) isController() bool { return n.fileLayers().HasRole("controller") }

// replicatesMetadata reports whether the configuration names another node that has the metadata log.
func (n *Node) replicatesMetadata() bool {
	s := n.fileLayers()
	return s.Clustered() && (!n.isController() || len(s.Voters()) > 1 || len(s.BootstrapServers()) > 0)
}

// joinQuorum opens the metadata log, starts the controller and its listeners, and joins the quorum.
func (n *Node) joinQuorum(ctx context.Context) (err error) {
	if err := n.openMetadataLog(); err != nil {
		return err
	}
	n.watchStores()
	settings := n.fileLayers()
	o := quorum.Options{
		NodeID: n.id, DirectoryID: kmeta.UUID(n.logs.Meta().DirectoryID), ClusterID: n.clusterID, FS: n.options.FS, Log: n.metadataLog,
		Logger: n.loggers.named(loggerController), Dialer: &n.controllerDialer,
		Controller: n.isController(), Listener: settings.ControllerListener(), HasPartitions: n.logs.HasPartitions(),
	}
	o.Timers = n.quorumTimers()
	o.HostGuessed = slices.ContainsFunc(n.listeners, func(l *listener) bool { return l.name == o.Listener && l.advertisedHost == "" })
	o.Disk = func() (slow, stalled bool) {
		state := liveness.DiskSpeed(n.logs.MetadataSpeed).State()
		return state != liveness.DiskHealthy, state == liveness.DiskStalled
	}
	if settings.Clustered() {
		o.Bootstrap = settings.BootstrapServers()
	}
	for _, e := range n.endpoints(true) {
		o.Endpoints = append(o.Endpoints, kmeta.VoterEndpoint{Name: e.Listener, Host: e.Host, Port: e.Port})
	}
	for _, v := range settings.Voters() {
		o.StaticVoters = append(o.StaticVoters, kmeta.QuorumVoter{VoterID: v.ID, Endpoints: []kmeta.VoterEndpoint{{Name: o.Listener, Host: v.Host, Port: v.Port}}})
	}
	if n.quorum, err = quorum.Open(ctx, o); err != nil {
		return err
	}
	if n.quorum.Sole() && settings.HasRole("broker") {
		if err := n.checkOwnMetadata(); err != nil {
			return err
		}
	}
	if n.isController() {
		if err := n.startController(); err != nil {
			return err
		}
	}
	n.toController = controller.NewClient(n.quorum, n.controller, &n.controllerDialer)
	n.background.Go(n.probeDisks)
	n.background.Go(n.watchQuorum)
	n.background.Go(n.watchMetadataLog)
	if n.isController() && n.cfg.Quorum.AutoJoin {
		n.background.Go(func() { n.quorum.AutoJoin(n.running) })
	}
	return n.quorum.Start()
}

func (n *Node) openMetadataLog() error {
	c := storage.DefaultConfig()
	c.SegmentBytes = n.cfg.Metadata.SegmentBytes
	c.SegmentMs = n.cfg.Metadata.SegmentMs
	c.MaxMessageBytes = metalog.BatchBytesMax
	c.RetentionMs, c.RetentionBytes = -1, -1 // its start moves with snapshots alone
	log, err := n.logs.MetadataLog(c)
	if err != nil {
		return n.adviseOnMetadata(err)
	}
	n.history = history.New(n.id)
	n.metadataLog, err = metalog.Open(metalog.Options{
		FS: n.options.FS, Log: log, Replayed: n.replayed, Logger: n.loggers.named(loggerController),
		SnapshotBytes:    n.cfg.Metadata.SnapshotBytes,
		SnapshotInterval: n.cfg.Metadata.SnapshotInterval,
		RetentionBytes:   n.cfg.Metadata.RetentionBytes,
		Retention:        n.cfg.Metadata.Retention,
	})
	return n.adviseOnMetadata(err)
}

// checkOwnMetadata compares a sole voter's metadata, which is up to date, with its node id and its directories.
func (n *Node) checkOwnMetadata() error {
	img := n.metadataLog.Image()
	if img.MetadataVersion() <= 0 && n.replicatesMetadata() && n.logs.HasPartitions() {
		return fmt.Errorf("%s is empty and names this node as the only voter, but the node has partitions: restore it, or move it away to copy it from the other controllers", n.metadataLog.Dir())
	}
	if img.Broker(n.id) == nil && len(n.endpoints(true)) == 0 {
		for b := range img.Brokers() {
			return quorum.WrongNodeID(n.id, b.ID)
		}
	}
	return replica.CheckDirs(n.logs, img, n.id)
}

func (n *Node) startController() (err error) {
	var bootstrap []kmeta.Record
	if n.metadataLog.Image().MetadataVersion() <= 0 { // also in a later start, until the node knows what is committed
		// The preflight has refused an unreadable file, unless the log has a metadata version.
		if bootstrap, err = n.readBootstrap(path.Dir(n.metadataLog.Dir())); err != nil {
			n.log.Warn("cannot read the records for the first start of the cluster, which are no longer needed", "error", err)
		}
	}
	monitor := liveness.NewMonitor(liveness.MonitorOptions{
		Image: n.metadataLog.Image, Local: n.incarnation, Timeout: n.pingTimeout(), Probe: n.probe(),
		Disk: n.logs.DataSpeed, Clocks: &n.clocks,
	})
	n.controller = controller.Start(controller.Options{
		NodeID: n.id, ClusterID: n.clusterID, Quorum: n.quorum, Liveness: monitor, Quotas: n.quotas,
		Bootstrap: bootstrap, Static: n.static, Logger: n.loggers.named(loggerController), Certificate: n.controllerCertificate,
	})
	handlers := &api.Controller{
		Metadata:   &api.Metadata{Node: n.apiNode(n.metadataLog.Image), Loggers: n.loggers},
		Controller: n.controller, Quorum: n.quorum, Liveness: monitor,
	}
	n.controllerWire = wire.NewServer(append(handlers.Table(), asReport(n.nodeReportAPI())), wire.Limits{
		// Whatever clients may send, voters must be able to exchange the largest batch.
		RequestBytesMax: max(n.cfg.Network.RequestBytesMax, 2*metalog.BatchBytesMax),
		OnLogin:         n.auditLogin,
		QueuedBytesMax:  n.queuedBytesMax(), IdleMax: n.cfg.Network.IdleMax,
	}, n.loggers.named(loggerWire))
	n.limitConnections(n.metadataLog.Image())
	return n.listen(n.controllerWire, true)
}

// probeDisks also times idle disks, once there is another node that could take over.
func (n *Node) probeDisks() {
	n.logs.ProbeDisks(n.running, n.options.FS, func() bool { return n.hasPeers(n.metadataLog.Image()) })
}

func (n *Node) hasPeers(img *metadata.Image) bool {
	for b := range img.Brokers() {
		if b.ID != n.id {
			return true
		}
	}
	return !n.quorum.Sole()
}

func (n *Node) pingTimeout() liveness.Timeout {
	return liveness.Timeout(n.cfg.Broker.PingTimeout)
}

// probe lets this node be a witness. It keeps no connection open.
func (n *Node) probe() liveness.Probe {
	return peer.NewBrokers(&n.brokerDialer, n.fileLayers().InterBrokerListener(), n.metadataLog.Image).Probe
}

// endpoints are the controller listeners or the broker listeners, as other nodes reach them.
func (n *Node) endpoints(ofController bool) (endpoints []metadata.Endpoint) {
	for _, l := range n.listeners {
		if l.controller == ofController {
			endpoints = append(endpoints, l.endpoint())
		}
	}
	return endpoints
}

func (n *Node) registerController(ctx context.Context) error {
	req := &kmsg.ControllerRegistrationRequest{ControllerID: n.id, IncarnationID: n.incarnation}
	for _, e := range n.endpoints(true) {
		req.Listeners = append(req.Listeners, kmsg.ControllerRegistrationRequestListener{Name: e.Listener, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol})
	}
	features := metadata.SupportedFeatures()
	if n.fileLayers().Clustered() {
		features = metadata.SupportedFeatures(private.ControllerFeatures...)
	}
	for _, f := range features {
		req.Features = append(req.Features, kmsg.ControllerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	resp, err := req.RequestWith(ctx, n.toController)
	if err != nil || resp.ErrorCode == 0 || resp.ErrorCode == kerr.UnsupportedVersion.Code { // an old metadata.version has no such record
		return err
	}
	return fmt.Errorf("registering controller %d: %s: %w", n.id, *cmp.Or(resp.ErrorMessage, new("refused")), kerr.ErrorForCode(resp.ErrorCode))
}

// keepControllerRegistered registers this process once the quorum has a leader and the metadata.version allows it,
// and again if it is unregistered while it runs.
func (n *Node) keepControllerRegistered() {
	registered := false // by this process, which does not compete with a later one of the same id
	for {
		_, err := n.published.Await(n.running, func(img *metadata.Image) bool {
			c := img.Controller(n.id)
			if registered = registered || c != nil && c.IncarnationID == n.incarnation; !registered {
				return img.MetadataVersion() >= controller.RegistrationLevel
			}
			if c != nil {
				return false
			}
			_, former := img.FormerBroker(n.id)
			return !former || img.Broker(n.id) != nil
		})
		if err != nil {
			return
		}
		if err = n.registerController(n.running); !timing.Sleep(n.running, time.Second) {
			return
		} else if err != nil {
			n.log.Warn("the controller's registration failed and is retried", "error", err)
		}
		registered = registered || err == nil
	}
}

// watchQuorum logs lasting problems of the quorum, and fails the node when it has left the quorum.
func (n *Node) watchQuorum() {
	const patience, repeat = 3, 30 // seconds
	for seconds := 0; timing.Sleep(n.running, time.Second); {
		s, err := n.quorum.Status().Await(n.running, func(s quorum.Status) bool {
			return !n.quorum.Sole() || errors.Is(s.Err, quorum.ErrSecondCluster)
		})
		if err != nil || s.Err != nil {
			n.fail(s.Err)
			return
		}
		if s.Leader < 0 {
			n.leaderlessAt.Store(new(time.Now()))
		}
		if problem := cmp.Or(n.quorum.Problem(), n.quorum.MissingVote()); problem == nil {
			seconds = 0
		} else if seconds++; seconds%repeat == patience {
			n.log.Warn(problem.Error())
		}
	}
}

// catchUpMax is how long a node may take to learn the high watermark from a leader that it has just found.
const catchUpMax = 5 * time.Second

// metadataMayBeOutdated reports whether other brokers may know of changes, such as a smaller ISR, that this one does not.
func (n *Node) metadataMayBeOutdated() bool {
	s, img, at := n.quorum.Status().Load(), n.image(), n.leaderlessAt.Load()
	return n.hasPeers(img) && (s.Leader < 0 || s.Stalled || img.Offset()+1 < s.HighWatermark || at != nil && time.Since(*at) < catchUpMax)
}

// watchMetadataLog fails a node that can no longer follow the metadata, since it would serve partitions
// that it has lost. A sole voter's metadata cannot change without it, so it goes on serving.
func (n *Node) watchMetadataLog() {
	s, err := n.metadataLog.State().Await(n.running, func(s metalog.State) bool { return s.Err != nil })
	if err == nil && !(n.quorum.Sole() && n.ready.Load()) {
		n.fail(s.Err)
	}
}
