package logdir

import (
	"log/slog"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
)

// ManagerOptions configure a Manager. Times are in milliseconds. An interval that is zero, negative or above 292 years
// turns its task off.
type ManagerOptions struct {
	FS   vfs.FS
	Dirs []string // log.dirs
	// MetadataDir holds __cluster_metadata-0. The default is Dirs[0].
	MetadataDir string
	// LostDirs is log.dirs.lost: the ids of directories whose partitions may be recreated empty.
	LostDirs []string
	// MetadataRequired refuses partitions without a metadata log, because nothing identifies them.
	MetadataRequired bool
	// RemotePartitions means that other nodes may depend on the metadata log, so damage to it is refused even without
	// partitions here.
	RemotePartitions bool
	// MetadataIsCopy means that this node is no controller. After a crash, its metadata log is cut at any damage.
	MetadataIsCopy bool
	// Locks is the result of LockDirs, or nil. The Manager takes over the locks of its directories.
	Locks     *DirLocks
	NodeID    int32
	ClusterID string // must match meta.properties; if "", the directories must agree

	RecoveryThreads           int   // num.recovery.threads.per.data.dir
	FlushCheckpointMs         int64 // log.flush.offset.checkpoint.interval.ms
	LogStartCheckpointMs      int64 // log.flush.start.offset.checkpoint.interval.ms
	HighWatermarkCheckpointMs int64 // replica.high.watermark.checkpoint.interval.ms
	RetentionCheckMs          int64 // log.retention.check.interval.ms
	InitialTaskDelayMs        int64 // log.initial.task.delay.ms
	ProducerExpirationCheckMs int64 // producer.id.expiration.check.interval.ms
	// SegmentDeleteDelayMs is log.segment.delete.delay.ms: how long a deleted partition's directory stays.
	// SetDeleteDelay changes it.
	SegmentDeleteDelayMs int64
	// Cleaner is the log.cleaner settings, which SetCleaner changes. The zero value compacts nothing.
	Cleaner cleaner.Settings
	Disk    DiskOptions // when a directory counts as full
	// JournalFileBytes is the size of a journal file, for tests. With 0 it follows from the size of the volume.
	JournalFileBytes int64
	// DiskPercent is retention.disk.percent, which SetDiskPercent changes. 0 means no limit.
	DiskPercent float64

	Events func(storage.Event) // as in storage.LogOptions; it may be nil
	Log    *slog.Logger        // nil discards the output
}

func (o ManagerOptions) withDefaults() ManagerOptions {
	if o.MetadataDir == "" {
		o.MetadataDir = o.Dirs[0]
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.Events == nil {
		o.Events = func(storage.Event) {}
	}
	return o
}
