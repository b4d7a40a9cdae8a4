package node

import (
	"context"
	"errors"
	"fmt"
	"path"
	"slices"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// dataDirs prepares the node's directories before anything runs: it formats them, checks them, and opens them.
type dataDirs struct {
	*process
	cfg     *configuration
	net     *network // to find the cluster that an empty node joins, and to survey its controllers
	options Options
}

// open locks the directories, formats those that are empty, and reads them. It sets the node's id and cluster id.
// It completes o, in which the caller has set the callbacks.
func (d *dataDirs) open(ctx context.Context, o logdir.ManagerOptions) (*logdir.Manager, error) {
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
	if err := d.adopt(meta); err != nil {
		return nil, err
	}
	if err := d.preflight(ctx, metadataDir); err != nil {
		return nil, err
	}
	o.Dirs, o.MetadataDir, o.Locks = dirs, metadataDir, locks
	d.applySettings(&o)
	logs, err := logdir.OpenManager(o)
	if dirErr, ok := errors.AsType[*logdir.DirError](err); ok && path.Base(dirErr.Dir) == storage.MetadataPartition.String() {
		err = d.adviseOnMetadata(err)
	}
	return logs, err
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

// adopt gives the node the identity that its directories have.
func (d *dataDirs) adopt(meta logdir.Meta) error {
	d.id, d.clusterID = meta.NodeID, meta.ClusterID
	voters := d.cfg.fileLayers().Voters()
	isVoter := slices.ContainsFunc(voters, func(v config.Voter) bool { return v.ID == d.id })
	if len(voters) > 0 && d.cfg.isController() && !isVoter {
		return fmt.Errorf("controller.quorum.voters=%s: this node, %d, is not among the voters", d.cfg.Quorum.Voters, d.id)
	}
	d.cfg.static["node.id"], d.cfg.static["broker.id"] = itoa(int(d.id)), itoa(int(d.id))
	d.net.prepareDialers()
	return nil
}

func (d *dataDirs) applySettings(o *logdir.ManagerOptions) {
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
