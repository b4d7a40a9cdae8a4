package logdir

import (
	"context"
	"log/slog"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/logfile"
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
	// ConfigFor returns a topic's settings when one of its logs is opened. If nil, logs get the defaults.
	ConfigFor func(topic string) storage.Config
	Events    func(storage.Event) // as in storage.LogOptions; it may also store the loss of an EventLogMissing
	Outdated  func() bool         // see storage.LogOptions
	// BackOnline is called after failed logs or directories are online again, so that the replicas get their new logs.
	// May be nil. The Manager holds no lock while it runs, and waits for it when closing.
	BackOnline func()
	// LedElsewhere reports whether another broker leads a partition, so that this one can copy it again. It may be nil.
	LedElsewhere func(TopicPartition) bool
	// Expected returns what the metadata says of a log, or nil if it has no limits. It may be nil.
	Expected func(TopicPartition, kmeta.UUID) *logfile.Expected
	// TopicName returns "" for an id that the metadata does not have. It may be nil.
	TopicName func(kmeta.UUID) string
	// Limits is storage.LogOptions.Limits.
	Limits storage.LimitKeeper
	// OthersTakeWrites is storage.LogOptions.OthersTakeWrites.
	OthersTakeWrites func(TopicPartition) bool
	// ReportLow is called at each check of the disks while a directory is low. Its wait is bounded. It may be nil.
	ReportLow func(context.Context, []private.LowDirectory)
	// RetentionTime is storage.LogOptions.RetentionTime.
	RetentionTime func(TopicPartition) (nowMs int64, decides bool)
	// HighWatermark returns a partition's high watermark, for retention and the checkpoint. If it is nil or returns
	// false, the checkpointed value is used. The Manager holds no lock while it runs.
	HighWatermark func(TopicPartition) (Offset, bool)
	Log           *slog.Logger // nil discards the output
}

func (o ManagerOptions) withDefaults() ManagerOptions {
	if o.MetadataDir == "" {
		o.MetadataDir = o.Dirs[0]
	}
	if o.Log == nil {
		o.Log = slog.New(slog.DiscardHandler)
	}
	if o.ConfigFor == nil {
		o.ConfigFor = func(string) storage.Config { return storage.DefaultConfig() }
	}
	if o.TopicName == nil {
		o.TopicName = func(kmeta.UUID) string { return "" }
	}
	if o.BackOnline == nil {
		o.BackOnline = func() {}
	}
	if o.Events == nil {
		o.Events = func(storage.Event) {}
	}
	return o
}
