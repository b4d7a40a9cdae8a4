package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/lifecycle"
	"github.com/quire-log/quire/internal/cluster/liveness"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/wire/peer"
)

// registerBroker returns when this node's metadata includes the registration. Only then is it recent
// enough to say which partition directories are strays.
func (n *Node) registerBroker(ctx context.Context) (err error) {
	r := n.registration(n.id, n.clusterID, n.usableDirectories())
	r.PreviousBrokerEpoch = n.logs.PreviousBrokerEpoch()
	n.broker, err = lifecycle.Register(ctx, lifecycle.Options{
		Registration: r, Controller: n.toController, Quorum: n.quorum.Status(), Published: n.published,
		Pings: liveness.PingerOptions{
			Dialer: &n.controllerDialer, BrokerID: n.id, Incarnation: n.incarnation, Timeout: n.pingTimeout(), Probe: n.probe(),
			Disk: n.logs.DataSpeed, Clocks: &n.clocks,
		},
		Bootstrap: n.fileLayers().BootstrapServers(),
		Interval:  n.cfg.Broker.HeartbeatInterval, Failed: n.fail, Log: n.log,
	})
	if err != nil {
		return err
	}
	_, err = n.metadataLog.State().Await(ctx, func(s metalog.State) bool {
		b := s.Image.Broker(n.id)
		return b != nil && b.IncarnationID == n.incarnation
	})
	return err
}

// registration describes this process as a broker.
func (n *Node) registration(id int32, clusterID string, dirs [][16]byte) kmsg.BrokerRegistrationRequest {
	r := kmsg.BrokerRegistrationRequest{BrokerID: id, ClusterID: clusterID, IncarnationID: n.incarnation, LogDirs: dirs, PreviousBrokerEpoch: -1}
	for _, e := range n.endpoints(false) {
		r.Listeners = append(r.Listeners, kmsg.BrokerRegistrationRequestListener{Name: e.Listener, Host: e.Host, Port: e.Port, SecurityProtocol: e.Protocol})
	}
	features := metadata.SupportedFeatures()
	if n.fileLayers().Clustered() || len(n.endpoints(true)) > 0 { // other nodes can join
		features = metadata.SupportedFeatures(private.BrokerFeatures...)
	}
	for _, f := range features {
		r.Features = append(r.Features, kmsg.BrokerRegistrationRequestFeature{Name: f.Name, MinSupportedVersion: f.Min, MaxSupportedVersion: f.Max})
	}
	r.Rack = n.cfg.Broker.Rack
	return r
}

// loadReplicas opens the logs of the partitions that img gives this broker. A node that is only a controller gets an empty manager.
func (n *Node) loadReplicas(ctx context.Context, img *metadata.Image) error {
	n.toBrokers = peer.NewBrokers(&n.brokerDialer, n.fileLayers().InterBrokerListener(), n.newest.Load)
	if n.broker == nil {
		n.replicas = replica.NewManager(replica.Options{NodeID: n.id, Logs: n.logs})
		if n.logs.HasPartitions() { // left from its time as a broker; retention must not touch them
			return nil
		}
		return n.logs.LoadLogs(ctx, nil) // so that a stop counts as clean
	}
	store, err := n.openRemoteStore(img)
	if err != nil {
		return err
	}
	n.replicas = replica.NewManager(replica.Options{
		NodeID: n.id, Logs: n.logs, ConfigFor: n.logConfig, MinISR: n.minISR, Log: n.loggers.named(loggerReplica),
		FollowDurability: []string{coordinator.OffsetsTopic, coordinator.TransactionsTopic, coordinator.ShareStateTopic},
		Controller:       n.toController, Brokers: n.toBrokers, BrokerEpoch: n.broker.Epoch, Isolated: n.mayBeReplaced,
		ReportLogs: n.toController.ReportLogs, ReportLoss: n.losses.Report, Events: n.event,
		RemoteStart: n.remoteStart, BalancerRate: func(img *metadata.Image) int64 { return n.balancerSettings(img).Throttle },
		LagMax: n.cfg.Replica.LagMax, OpenThreads: n.cfg.Logs.RecoveryThreads, Deleted: n.deletions.Disposable,
		Fetch: replica.FetchOptions{
			Fetchers: func(img *metadata.Image) int { return n.dynamic(img).ReplicaFetchers },
			MaxWait:  n.cfg.Replica.FetchWaitMax, Backoff: n.cfg.Replica.FetchBackoff, Timeout: n.cfg.Replica.SocketTimeout,
			MinBytes: n.cfg.Replica.FetchBytesMin, PartitionMaxBytes: n.cfg.Replica.FetchBytesMax, ResponseMaxBytes: n.cfg.Replica.ResponseBytesMax,
			ServesConsumers: n.cfg.Replica.Selector != "",
		},
	})
	if store != nil {
		n.tiered = n.newTiered(store)
	}
	n.deferLogs(img)
	err = n.logs.LoadLogs(ctx, func(tp storage.TopicPartition, id kmeta.UUID) bool {
		return n.hosts(n.newest.Load(), tp, id)
	})
	if err != nil {
		return err
	}
	n.followStorage(img)
	n.replicas.Load(img)
	return n.startTiered()
}

// deferLogsAbove is the number of partitions that a start opens in about a tenth of a second.
const deferLogsAbove = 1000

// deferLogs lets a cluster's only broker serve before it has opened its logs. No election depends on what they hold. See docs/decisions/0052.
func (n *Node) deferLogs(img *metadata.Image) {
	if len(slices.Collect(img.Brokers())) > 1 || img.PartitionCount() <= deferLogsAbove && !n.options.Hooks.KeepLogsDeferred {
		return
	}
	self := img.Broker(n.id)
	n.logs.Defer(func(tp storage.TopicPartition) (kmeta.UUID, bool) {
		t := img.Topic(tp.Topic)
		if t == nil || !n.hosts(img, tp, t.ID) {
			return kmeta.UUID{}, false
		}
		p := t.Partitions[tp.Partition]
		dir := p.Directory(n.id) // any other has to be reported before the broker is unfenced
		return t.ID, len(p.Replicas) == 1 && !dir.IsReserved() && self.HasOnline(dir)
	}, n.replicas.OpenDeferred)
}

// mayBeReplaced reports whether other brokers may have taken over without this one's knowing. A stalled disk can keep the news from it.
func (n *Node) mayBeReplaced() bool {
	return n.broker.Isolated() || n.logs.DataSpeed() >= vfs.Slow
}

// hosts reports whether img gives this broker a replica of the partition.
func (n *Node) hosts(img *metadata.Image, tp storage.TopicPartition, id kmeta.UUID) bool {
	t := img.Topic(tp.Topic)
	return t != nil && t.ID == id && tp.Partition >= 0 && int(tp.Partition) < len(t.Partitions) &&
		slices.Contains(t.Partitions[tp.Partition].Replicas, n.id)
}

// unfence first reports damaged and moved replicas, so that the elections that follow know of them.
func (n *Node) unfence(ctx context.Context) error {
	if err := n.replicas.ReportDirectories(ctx); err != nil {
		return fmt.Errorf("reporting the directories of replicas: %w", err)
	}
	return n.broker.Unfence(ctx)
}

// runPublisher applies committed metadata to replicas and coordinators, and then shows it to clients.
// It runs beside the quorum, so that opening many logs delays no heartbeat.
func (n *Node) runPublisher() {
	for n.running.Err() == nil {
		if _, err := n.metadataLog.State().Await(n.running, func(s metalog.State) bool { return s.Image != n.image() }); err != nil {
			return
		}
		d := n.metadataLog.TakeDelta()
		img := d.After
		n.newest.Store(img)
		n.followConfigs(img, d)
		if n.broker != nil {
			if err := n.replicas.Apply(img, d); err != nil {
				n.log.Error("cannot apply metadata to replicas", "offset", img.Offset(), "error", err)
			}
			for _, t := range d.Created {
				n.log.Info("topic created", "topic", t.Name, "partitions", len(t.Partitions), "age", n.logs.AgeBoundsFor(n.logConfig(img, t.Name)).Says)
			}
			n.followCoordinators(img, d)
		}
		n.published.Store(img)
	}
}

// forward sends an admin request to the active controller. It returns when this broker shows the result too.
func (n *Node) forward(ctx context.Context, req kmsg.Request, from acl.Session) kmsg.Response {
	resp := n.toController.Forward(ctx, req, from)
	committed := n.metadataLog.Image().Offset()
	// The response holds, whether the wait times out or not.
	_, _ = n.published.Await(ctx, func(img *metadata.Image) bool { return img.Offset() >= committed })
	return resp
}

func (n *Node) createTopics(ctx context.Context, req *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse {
	from := acl.FromContext(ctx)
	resp := n.forward(ctx, req, from)
	if from != (acl.Session{}) { // for a client, by a request that is not audited itself
		n.audit.Change(from, req, resp)
	}
	return resp.(*kmsg.CreateTopicsResponse)
}

func (n *Node) allocateProducerIDs(ctx context.Context) (first int64, count int32, err error) {
	resp, err := (&kmsg.AllocateProducerIDsRequest{BrokerID: n.id, BrokerEpoch: n.broker.Epoch()}).RequestWith(ctx, n.toController)
	if err != nil {
		return 0, 0, err
	}
	return resp.ProducerIDStart, resp.ProducerIDLen, kerr.ErrorForCode(resp.ErrorCode)
}
