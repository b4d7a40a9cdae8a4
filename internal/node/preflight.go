package node

import (
	"context"
	"errors"
	"fmt"
	"path"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/metalog"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/cluster/recovery"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// preflight refuses a metadata log that this version cannot continue, and controllers that this node cannot join. It writes
// nothing, so Kafka finds the directories as it left them.
func (d *formattedDirs) preflight(ctx context.Context, metadataDir string) error {
	dir := path.Join(metadataDir, storage.MetadataPartition.String())
	if _, err := d.fs.ReadDir(metadataDir); err != nil {
		return nil // OpenManager refuses it, with advice
	}
	contents, err := metalog.Inspect(d.fs, dir, true)
	if err != nil {
		return d.adviseOnMetadata(err)
	}
	err = errors.Join(contents.Image.CheckFeatures(), metadata.CheckFeature(metadata.KRaftVersion, contents.Voters.KRaftVersion))
	if err != nil {
		return &logdir.DirError{Dir: dir, Err: err}
	}
	if contents.Image.MetadataVersion() <= 0 && d.cfg.isController() {
		if _, err := readBootstrap(d.fs, metadataDir); err != nil {
			return err
		}
	}
	if err := quorum.CheckState(d.fs, dir); err != nil || !d.cfg.replicatesMetadata() {
		return d.adviseOnMetadata(err)
	}
	if d.clusterID == "" {
		return nil // OpenManager refuses it, with advice
	}
	controllers := d.cfg.otherControllers(contents.Voters)
	if err := quorum.Survey(ctx, d.controllerDialer, controllers, d.clusterID, d.cfg.isController()); err != nil {
		return err
	}
	return d.refuseOlderBrokers(ctx, contents.Image)
}

// An Inspection is what a start would find in a node's log directories.
type Inspection struct {
	logdir.Meta
	Image *metadata.Image
	// Strays are the partition directories that a start would rename. Only a sole voter's own metadata log can tell.
	Strays []string
}

// inspectOnly returns what a caller needs that only reads a node's settings and directories. It starts nothing, and logs nothing.
func inspectOnly(o Options) (*process, *configuration) {
	self := newProcess(o.FS, nil, guard.NewCounter(nil))
	return self, newConfiguration(self.log, o.Properties)
}

// Inspect makes a start's checks of the directories and the controllers. It locks and writes nothing, so Kafka may still run
// on this node and on the controllers.
func Inspect(ctx context.Context, properties map[string]string) (found Inspection, err error) {
	self, cfg := inspectOnly(Options{FS: vfs.OS(), Properties: properties})
	o := logdir.ManagerOptions{
		FS: self.fs, Log: self.log, NodeID: cfg.configuredNodeID(),
		MetadataRequired: !cfg.replicatesMetadata(), RemotePartitions: cfg.isController(),
	}
	o.MetadataIsCopy = cfg.replicatesMetadata() && !cfg.isController()
	if o.Dirs, o.MetadataDir, err = cfg.directories(); err != nil {
		return found, err
	}
	var stored []logdir.StoredPartition
	if found.Meta, stored, err = logdir.Check(o); err != nil {
		return found, err
	}
	w, err := readPorts(self, cfg, Options{})
	if err != nil {
		return found, err
	}
	d := formattedAs(w, identity{found.NodeID, found.ClusterID})
	if err := d.preflight(ctx, o.MetadataDir); err != nil && !errors.Is(err, quorum.ErrKafkaVoter) {
		return found, err
	}
	contents, err := metalog.Inspect(o.FS, path.Join(o.MetadataDir, storage.MetadataPartition.String()), false)
	if err != nil {
		return found, fmt.Errorf("replaying the metadata log: %w", err)
	}
	found.Image = contents.Image
	voters := contents.Voters.Members
	singleNode := len(voters) == 0 && !cfg.replicatesMetadata()
	soleVoter := len(voters) == 1 && voters[0].VoterID == d.id
	if cfg.isBroker() && cfg.isController() && (singleNode || soleVoter) {
		for _, p := range stored {
			if !hosts(d.id, found.Image, p.TopicPartition, p.TopicID) {
				found.Strays = append(found.Strays, p.Path)
			}
		}
	}
	return found, nil
}

// PlanRecovery plans to make a node the only voter, with its metadata log or one in the other log directories. It writes nothing,
// so the node may still run. o.FS must be set.
func PlanRecovery(ctx context.Context, o Options, others []string) (*recovery.Plan, error) {
	self, cfg := inspectOnly(o)
	dirs, metadataDir, err := cfg.directories()
	if err != nil {
		return nil, err
	}
	plan, err := recovery.Compare(o.FS, metadataDir, others)
	if err != nil {
		return nil, err
	}
	w, err := readPorts(self, cfg, o)
	if err != nil {
		return nil, err
	}
	d := formattedAs(w, identity{plan.NodeID, plan.ClusterID})
	static := map[int32]string{}
	for _, v := range cfg.fileLayers().Voters() {
		static[v.ID] = peer.Address(v.Host, v.Port)
	}
	err = plan.Complete(ctx, recovery.Node{
		IsController: cfg.isController(), Endpoints: d.net.endpoints(true), Dirs: dirs,
		StaticVoters: static, Controllers: d.cfg.otherControllers(plan.Copies[0].Voters), Dialer: d.controllerDialer,
		IsStray: func(img *metadata.Image, tp storage.TopicPartition, id kmeta.UUID) bool {
			return cfg.isBroker() && !hosts(d.id, img, tp, id)
		},
	})
	if err != nil {
		return nil, err
	}
	return plan, nil
}
