package node

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/cluster/recovery"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// preflight refuses a metadata log that this version cannot continue, and controllers that this node cannot join. It writes
// nothing, so Kafka finds the directories as it left them.
func (n *Node) preflight(ctx context.Context, metadataDir string) error {
	dir := path.Join(metadataDir, storage.MetadataPartition.String())
	if _, err := n.options.FS.ReadDir(metadataDir); err != nil {
		return nil // OpenManager refuses it, with advice
	}
	contents, err := metalog.Inspect(n.options.FS, dir, true)
	if err != nil {
		return n.adviseOnMetadata(err)
	}
	err = errors.Join(contents.Image.CheckFeatures(), metadata.CheckFeature(metadata.KRaftVersion, contents.Voters.KRaftVersion))
	if err != nil {
		return &logdir.DirError{Dir: dir, Err: err}
	}
	if contents.Image.MetadataVersion() <= 0 && n.isController() {
		if _, err := n.readBootstrap(metadataDir); err != nil {
			return err
		}
	}
	if err := quorum.CheckState(n.options.FS, dir); err != nil || !n.replicatesMetadata() {
		return n.adviseOnMetadata(err)
	}
	if n.clusterID == "" {
		return nil // OpenManager refuses it, with advice
	}
	return quorum.Survey(ctx, &n.controllerDialer, n.otherControllers(contents.Voters), n.clusterID, n.isController())
}

// otherControllers returns the addresses that the configuration and the metadata log name.
func (n *Node) otherControllers(logged *metalog.Voters) []string {
	s := n.fileLayers()
	addresses := slices.Clone(s.BootstrapServers())
	for _, v := range s.Voters() {
		if v.ID != n.id {
			addresses = append(addresses, peer.Address(v.Host, v.Port))
		}
	}
	for _, v := range logged.Members {
		for _, e := range v.Endpoints {
			if v.VoterID != n.id && e.Name == s.ControllerListener() {
				addresses = append(addresses, peer.Address(e.Host, e.Port))
			}
		}
	}
	slices.Sort(addresses)
	return slices.Compact(addresses)
}

// An Inspection is what a start would find in a node's log directories.
type Inspection struct {
	logdir.Meta
	Image *metadata.Image
	// Strays are the partition directories that a start would rename. Only a sole voter's own metadata log can tell.
	Strays []string
}

// Inspect makes a start's checks of the directories and the controllers. It locks and writes nothing, so Kafka may still run
// on this node and on the controllers.
func Inspect(ctx context.Context, properties map[string]string) (found Inspection, err error) {
	n := &Node{options: Options{FS: vfs.OS()}, log: slog.New(slog.DiscardHandler)}
	n.configure(properties)
	o := logdir.ManagerOptions{FS: n.options.FS, Log: n.log, NodeID: -1, MetadataRequired: !n.replicatesMetadata(), RemotePartitions: n.isController()}
	o.MetadataIsCopy = n.replicatesMetadata() && !n.isController()
	if o.Dirs, o.MetadataDir, err = n.directories(); err != nil {
		return found, err
	}
	if id := n.cfg.NodeID; id != nil {
		o.NodeID = *id
	}
	var stored []logdir.StoredPartition
	if found.Meta, stored, err = logdir.Check(o); err != nil {
		return found, err
	}
	n.id, n.clusterID = found.NodeID, found.ClusterID
	if n.listeners, err = parseListeners(n.static); err != nil {
		return found, err
	}
	if err := n.readLogins(); err != nil {
		return found, err
	}
	if err := n.preflight(ctx, o.MetadataDir); err != nil && !errors.Is(err, quorum.ErrKafkaVoter) {
		return found, err
	}
	contents, err := metalog.Inspect(o.FS, path.Join(o.MetadataDir, storage.MetadataPartition.String()), false)
	if err != nil {
		return found, fmt.Errorf("replaying the metadata log: %w", err)
	}
	found.Image = contents.Image
	voters := len(contents.Voters.Members)
	if n.fileLayers().HasRole("broker") && n.isController() && (voters == 0 && !n.replicatesMetadata() || voters == 1 && contents.Voters.Members[0].VoterID == n.id) {
		for _, p := range stored {
			if !n.hosts(found.Image, p.TopicPartition, p.TopicID) {
				found.Strays = append(found.Strays, p.Path)
			}
		}
	}
	return found, nil
}

// PlanRecovery plans to make a node the only voter, with its metadata log or one in the other log directories. It writes nothing,
// so the node may still run. o.FS must be set.
func PlanRecovery(ctx context.Context, o Options, others []string) (*recovery.Plan, error) {
	n := &Node{options: o, log: slog.New(slog.DiscardHandler)}
	n.configure(o.Properties)
	dirs, metadataDir, err := n.directories()
	if err != nil {
		return nil, err
	}
	plan, err := recovery.Compare(o.FS, metadataDir, others)
	if err != nil {
		return nil, err
	}
	n.id, n.clusterID = plan.NodeID, plan.ClusterID
	if n.listeners, err = parseListeners(n.static); err != nil {
		return nil, err
	}
	if err := n.readLogins(); err != nil {
		return nil, err
	}
	n.prepareDialers()
	static := map[int32]string{}
	for _, v := range n.fileLayers().Voters() {
		static[v.ID] = peer.Address(v.Host, v.Port)
	}
	err = plan.Complete(ctx, recovery.Node{
		IsController: n.isController(), Endpoints: n.endpoints(true), Dirs: dirs,
		StaticVoters: static, Controllers: n.otherControllers(plan.Copies[0].Voters), Dialer: &n.controllerDialer,
		IsStray: func(img *metadata.Image, tp storage.TopicPartition, id kmeta.UUID) bool {
			return n.fileLayers().HasRole("broker") && !n.hosts(img, tp, id)
		},
	})
	if err != nil {
		return nil, err
	}
	return plan, nil
}
