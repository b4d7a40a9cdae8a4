package node

import (
	"context"
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/cluster/join"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire/peer"
)

// dataDirs prepares the node's directories before anything runs: it finds their cluster and formats them.
type dataDirs struct {
	*process
	cfg     *configuration
	net     *ports // to find the cluster that an empty node joins
	options Options
}

// open locks the directories, formats those that are empty, and reads them.
func (d *dataDirs) open(ctx context.Context) (*store, error) {
	dirs, metadataDir, err := d.cfg.directories()
	if err != nil {
		return nil, err
	}
	all := withMetadataDir(dirs, metadataDir)
	nodeID := d.cfg.configuredNodeID()
	if err := logdir.RestoreMetas(d.fs, all, d.log); err != nil {
		return nil, err
	}
	if err := d.checkSpelling(all); err != nil {
		return nil, err
	}
	if err := d.checkTokens(metadataDir); err != nil {
		return nil, err
	}
	if d.options.AskForClusterID {
		d.options.Joining()
		if d.options.ClusterID, err = join.ClusterID(ctx, d.joinOptions(all[0], nodeID)); err != nil {
			return nil, err
		}
	}
	joining, err := d.findCluster(ctx, all, nodeID)
	if err == nil && joining == nil {
		err = d.checkMissingDirs(all, nodeID)
	}
	if err != nil {
		return nil, err
	}
	// The locks come before any write, so that only one of two nodes that start at once formats.
	locks, err := logdir.LockDirs(d.fs, all)
	if err != nil {
		return nil, err
	}
	defer locks.Close()
	meta, err := d.format(ctx, all, nodeID, joining)
	if err != nil {
		return nil, err
	}
	own := formattedAs(d.net, identity{meta.NodeID, meta.ClusterID})
	if err := own.checkVoters(); err != nil {
		return nil, err
	}
	if err := own.preflight(ctx, metadataDir); err != nil {
		return nil, err
	}
	return own.openLogs(logdir.ManagerOptions{Dirs: dirs, MetadataDir: metadataDir, Locks: locks})
}

// checkSpelling refuses a misspelt durability setting if none of the directories is formatted. Any other node has a finding instead.
func (d *dataDirs) checkSpelling(dirs []string) error {
	mayHaveData := func(dir string) bool {
		_, formatted, err := logdir.Formatted(d.fs, dir)
		return formatted || err != nil // format reports the error
	}
	if misspelt := config.MisspeltDurability(d.options.Properties); len(misspelt) > 0 && !slices.ContainsFunc(dirs, mayHaveData) {
		return misspelt[0].Refusal()
	}
	return nil
}

// formattedDirs are directories that have given the node its identity. They are checked before they are opened.
type formattedDirs struct {
	*process
	identity
	cfg              *configuration
	net              *ports
	controllerDialer *peer.Dialer
}

func formattedAs(w *ports, self identity) *formattedDirs {
	return &formattedDirs{
		process: w.process, identity: self, cfg: w.cfg.forNode(self.id), net: w, controllerDialer: w.dialer(w.atControllers, self, nil),
	}
}

func (d *formattedDirs) checkVoters() error {
	voters := d.cfg.fileLayers().Voters()
	isVoter := slices.ContainsFunc(voters, func(v config.Voter) bool { return v.ID == d.id })
	if len(voters) > 0 && d.cfg.isController() && !isVoter {
		return fmt.Errorf("controller.quorum.voters=%s: this node, %d, is not among the voters", d.cfg.Quorum.Voters, d.id)
	}
	return nil
}

func (d *formattedDirs) applySettings(o *logdir.ManagerOptions) {
	o.FS, o.NodeID, o.ClusterID = d.fs, d.id, d.clusterID
	o.Log = d.loggers.named(loggerStorage)
	o.MetadataRequired = !d.cfg.replicatesMetadata()
	o.MetadataIsCopy = d.cfg.replicatesMetadata() && !d.cfg.isController()
	o.RemotePartitions = len(d.net.endpoints(true)) > 0

	logs, disk := d.cfg.Logs, d.cfg.Disk
	o.RecoveryThreads = logs.RecoveryThreads
	o.FlushCheckpointMs = logs.FlushCheckpointMs
	o.LogStartCheckpointMs = logs.LogStartCheckpointMs
	o.HighWatermarkCheckpointMs = logs.HighWatermarkCheckpointMs
	o.LostDirs = splitList(logs.LostDirs)
	o.RetentionCheckMs = logs.RetentionCheckMs
	o.InitialTaskDelayMs = logs.InitialTaskDelayMs
	o.ProducerExpirationCheckMs = logs.ProducerExpirationCheckMs
	o.Disk = logdir.DiskOptions{WatermarkBytes: disk.WatermarkBytes, ReserveBytes: disk.ReserveBytes, CheckMs: disk.CheckMs}

	dynamic := settings.Parse[settings.Dynamic](d.cfg.fileLayers()) // until the metadata is known
	o.SegmentDeleteDelayMs = dynamic.Logs.DeleteDelayMs
	o.Cleaner = cleanerConfig(dynamic)
	o.DiskPercent = dynamic.Logs.DiskPercent
}

// cleanerConfig returns the broker's settings for compaction.
func cleanerConfig(cfg *settings.Dynamic) cleaner.Settings {
	if !cfg.Cleaner.Enabled {
		return cleaner.Settings{}
	}
	return cleaner.Settings{
		Threads:        cfg.Cleaner.Threads,
		DedupeBytes:    min(cfg.Cleaner.DedupeBytes, memory.Limit()/6),
		LoadFactor:     cfg.Cleaner.LoadFactor,
		BytesPerSecond: cfg.Cleaner.BytesPerSecond,
		BackoffMs:      cfg.Cleaner.BackoffMs,
	}
}
