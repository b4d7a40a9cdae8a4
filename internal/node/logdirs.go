package node

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"path"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// directories returns log.dirs, and the directory that holds the metadata log.
func (n *Node) directories() (dirs []string, metadataDir string, err error) {
	for _, dir := range n.fileLayers().LogDirs() {
		dirs = append(dirs, path.Clean(dir))
	}
	if len(dirs) == 0 {
		return nil, "", errors.New("at least one log directory must be defined via log.dirs or log.dir")
	}
	return dirs, path.Clean(cmp.Or(n.cfg.Metadata.Dir, dirs[0])), nil
}

func withMetadataDir(dirs []string, metadataDir string) []string {
	if slices.Contains(dirs, metadataDir) {
		return dirs
	}
	return append(slices.Clone(dirs), metadataDir)
}

// openLogs locks the data directories, formats what is empty, and reads them.
func (n *Node) openLogs(ctx context.Context) error {
	dirs, metadataDir, err := n.directories()
	if err != nil {
		return err
	}
	all := withMetadataDir(dirs, metadataDir)
	nodeID := int32(-1)
	if id := n.cfg.NodeID; id != nil {
		nodeID = *id
	}
	if err := logdir.RestoreMetas(n.options.FS, all, n.log); err != nil {
		return err
	}
	joining, err := n.findCluster(ctx, all, nodeID)
	if err == nil && joining == nil {
		err = n.checkMissingDirs(n.options.FS, all, nodeID)
	}
	if err != nil {
		return err
	}
	// Locked before anything is written: of two nodes that are started at once one alone may format.
	locks, err := logdir.LockDirs(n.options.FS, all)
	if err != nil {
		return err
	}
	defer locks.Close()
	meta, err := n.format(ctx, n.options.FS, all, nodeID, joining)
	if err != nil {
		return err
	}
	n.id, n.clusterID = meta.NodeID, meta.ClusterID
	if voters := n.fileLayers().Voters(); len(voters) > 0 && n.isController() && !slices.ContainsFunc(voters, func(v config.Voter) bool { return v.ID == n.id }) {
		return fmt.Errorf("controller.quorum.voters=%s: this node, %d, is not among the voters", n.cfg.Quorum.Voters, n.id)
	}
	n.static["node.id"], n.static["broker.id"] = itoa(int(n.id)), itoa(int(n.id))
	n.prepareDialers()
	if err := n.preflight(ctx, metadataDir); err != nil {
		return err
	}
	cfg := settings.Parse[settings.Dynamic](n.fileLayers()) // until the metadata is known
	n.logs, err = logdir.OpenManager(logdir.ManagerOptions{
		FS: n.options.FS, Dirs: dirs, MetadataDir: metadataDir, Locks: locks, NodeID: n.id, ClusterID: n.clusterID, MetadataRequired: !n.replicatesMetadata(),
		RemotePartitions:          len(n.endpoints(true)) > 0,
		MetadataIsCopy:            n.replicatesMetadata() && !n.isController(),
		RecoveryThreads:           n.cfg.Logs.RecoveryThreads,
		FlushCheckpointMs:         n.cfg.Logs.FlushCheckpointMs,
		LogStartCheckpointMs:      n.cfg.Logs.LogStartCheckpointMs,
		HighWatermarkCheckpointMs: n.cfg.Logs.HighWatermarkCheckpointMs,
		LostDirs:                  splitList(n.cfg.Logs.LostDirs),
		RetentionCheckMs:          n.cfg.Logs.RetentionCheckMs,
		InitialTaskDelayMs:        n.cfg.Logs.InitialTaskDelayMs,
		ProducerExpirationCheckMs: n.cfg.Logs.ProducerExpirationCheckMs,
		SegmentDeleteDelayMs:      cfg.Logs.DeleteDelayMs,
		Cleaner:                   cleanerConfig(cfg),
		DiskPercent:               cfg.Logs.DiskPercent,
		Disk: logdir.DiskOptions{
			WatermarkBytes: n.cfg.Disk.WatermarkBytes, ReserveBytes: n.cfg.Disk.ReserveBytes, CheckMs: n.cfg.Disk.CheckMs,
		},
		ConfigFor:     func(topic string) storage.Config { return n.logConfig(n.newest.Load(), topic) },
		Events:        n.event,
		BackOnline:    n.takeBack,
		LedElsewhere:  n.ledElsewhere,
		Outdated:      n.metadataMayBeOutdated,
		Log:           n.loggers.named(loggerStorage),
		RetentionTime: n.retentionTime,
		HighWatermark: func(tp storage.TopicPartition) (storage.Offset, bool) {
			if n.replicas == nil { // a start that failed, before there were any
				return 0, false
			}
			return n.replicas.HighWatermark(tp)
		},
	})
	if dirErr, ok := errors.AsType[*logdir.DirError](err); ok && path.Base(dirErr.Dir) == storage.MetadataPartition.String() {
		return n.adviseOnMetadata(err)
	}
	return err
}

// retentionTime lets only the leader expire records, and only by a time that another node has reached too.
func (n *Node) retentionTime(tp storage.TopicPartition) (nowMs int64, decides bool) {
	now := n.clocks.Now()
	const worthAWarning = time.Minute
	ahead := time.Since(now)
	if isAhead := ahead > worthAWarning; n.clockAhead.Swap(isAhead) != isAhead && isAhead {
		n.log.Warn("this node's clock is ahead of those of all other nodes, so retention goes by theirs", "ahead", ahead.Round(time.Second))
	}
	return now.UnixMilli(), n.replicas != nil && n.replicas.Leads(tp)
}

// event records and logs a storage event.
func (n *Node) event(e storage.Event) {
	n.events.Add(e)
	n.reportLossOf(e)
	if e.Partition.Topic == "" { // package logdir logs the events of a directory itself, with more detail
		return
	}
	level := slog.LevelInfo
	switch e.Kind {
	case storage.EventRoll, storage.EventScan: // routine, and frequent at every start after a kill
		level = slog.LevelDebug
	case storage.EventCorrupt, scrub.EventRepairFailed, scrub.EventDiverged, logmove.EventFailed, storage.EventLogShorter,
		replica.EventElectionDropped, storage.EventJournalDamaged:
		level = slog.LevelError
	case storage.EventFutureTimestamp, storage.EventHoldOverridden, storage.EventEpochsRebuilt:
		level = slog.LevelWarn
	case storage.EventRecover:
		if e.Partition == storage.MetadataPartition { // whatever it lost is lost to every client
			level = slog.LevelWarn
		}
	}
	log := n.loggers.named(loggerStorage)
	log.Log(context.Background(), level, string(e.Kind), "partition", e.Partition.String(), "offset", e.Offset, "cause", e.Cause)
}

func (n *Node) usableDirectories() (ids [][16]byte) {
	for _, d := range n.logs.Dirs() {
		if d.Err == nil {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// takeBack has partitions serve again whose logs are back online.
func (n *Node) takeBack() {
	if n.broker != nil {
		n.broker.AddDirectories(n.usableDirectories())
		n.replicas.BringOnline()
	}
}

// cordon keeps new replicas out of cordoned.log.dirs, and tells the controller.
func (n *Node) cordon(cfg *dynamicConfig) {
	if err := config.CheckCordoned(cfg.layers); err != nil { // it was set through another node, or log.dirs has changed
		n.log.Warn("a cordoned directory is unknown", "error", err)
	}
	dirs := cfg.Logs.CordonedDirs
	if slices.Contains(dirs, "*") {
		dirs = cfg.layers.LogDirs()
	}
	if n.broker != nil {
		n.broker.Cordon(n.logs.Cordon(dirs))
	}
}
