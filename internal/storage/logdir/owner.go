package logdir

import (
	"context"

	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/private"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// An Owner is what the Manager asks of the broker that uses the logs of partitions, and what it tells that broker. LoadLogs takes it, so
// the directories and the metadata log can be opened before a broker exists. Every field may be nil.
type Owner struct {
	// ConfigFor returns a topic's settings when one of its logs is opened. If nil, logs get the defaults.
	ConfigFor func(topic string) storage.Config
	Events    func(storage.Event) // called before ManagerOptions.Events; it may wait to store a loss
	Outdated  func() bool         // see storage.LogOptions
	// BackOnline is called after failed logs or directories are online again, so that the replicas get their new logs.
	// The Manager holds no lock while it runs, and waits for it when closing.
	BackOnline func()
	// LedElsewhere reports whether another broker leads a partition, so that this one can copy it again.
	LedElsewhere func(TopicPartition) bool
	// Expected returns what the metadata says of a log, or nil if it has no limits.
	Expected func(TopicPartition, kmeta.UUID) *logfile.Expected
	// TopicName returns "" for an id that the metadata does not have.
	TopicName func(kmeta.UUID) string
	// Limits is storage.LogOptions.Limits.
	Limits storage.LimitKeeper
	// OthersTakeWrites is storage.LogOptions.OthersTakeWrites.
	OthersTakeWrites func(TopicPartition) bool
	// ReportLow is called at each check of the disks while a directory is low. Its wait is bounded.
	ReportLow func(context.Context, []private.LowDirectory)
	// RetentionTime is storage.LogOptions.RetentionTime.
	RetentionTime func(TopicPartition) (nowMs int64, decides bool)
	// HighWatermark returns a partition's high watermark, for retention and the checkpoint. If it is nil or returns
	// false, the checkpointed value is used. The Manager holds no lock while it runs.
	HighWatermark func(TopicPartition) (Offset, bool)
}

func (o Owner) withDefaults() *Owner {
	if o.ConfigFor == nil {
		o.ConfigFor = func(string) storage.Config { return storage.DefaultConfig() }
	}
	if o.TopicName == nil {
		o.TopicName = func(kmeta.UUID) string { return "" }
	}
	if o.LedElsewhere == nil {
		o.LedElsewhere = func(TopicPartition) bool { return false }
	}
	if o.BackOnline == nil {
		o.BackOnline = func() {}
	}
	if o.Events == nil {
		o.Events = func(storage.Event) {}
	}
	return &o
}

// SetOwner is for a node that does not call LoadLogs. A directory that comes back online has its logs opened all the same.
func (m *Manager) SetOwner(o Owner) { m.owner.Store(o.withDefaults()) }
