package admin

import (
	"context"
	"log/slog"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/cluster/balancer"
	"github.com/quire-log/quire/internal/cluster/fitness"
	"github.com/quire-log/quire/internal/cluster/quorum"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/metadata/history"
	"github.com/quire-log/quire/internal/metadata/logelection"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/replica/stray"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/security/tlsconfig"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharefetch"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/cleaner"
	"github.com/quire-log/quire/internal/storage/inspect"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/tiered"
)

// Options are the parts of a node that the routes show.
type Options struct {
	ID    int32
	Image func() *metadata.Image
	// Config returns the node's settings under an image.
	Config        func(*metadata.Image) config.Layers
	Logs          Logs
	Replicas      Replicas
	Groups        Groups
	Brokers       coordinator.Brokers // nil: no other broker can be reached
	ShareProgress func(ctx context.Context, only string, limit int) []coordinator.ShareProgress
	ShareStats    func() sharefetch.Stats
	GivenUp       func() []sharefetch.GivenUp
	DeadLetters   func() []deadletter.Stats
	Tiered        *tiered.Manager // nil if tiered storage is off
	StorageEvents *storage.EventRing
	GroupEvents   *GroupEvents
	Connections   func() int
	Blocking      func() map[string]string // see wire.Server.BlockingLimits
	Authorizer    *acl.Authorizer
	Quotas        *quota.Manager
	Audit         *audit.Log
	Quorum        *quorum.Quorum
	Controller    kmsg.Requestor
	Elections     func(context.Context, logelection.Query) (*logelection.Response, error)
	History       *history.History
	Scrub         func() scrub.Stats
	Strays        func() ([]stray.Directory, error)
	Load          func() *balancer.Load
	Balancer      func(*metadata.Image) balancer.Settings
	MinISR        func(img *metadata.Image, topic string) int
	TLS           map[string]*tlsconfig.Reloader // by listener name
	Access        Access
	Schemas       *schemaregistry.Registry
	Memory        *memory.Budget
	Guards        *guard.Counter
	// Controllers sends a request to the controller with the given id, whether or not it is the active one.
	Controllers func(ctx context.Context, id int32, req kmsg.Request) (kmsg.Response, error)
	IsBroker    bool
	Machine     string // see node.machine
	// Durable reports whether this node fsyncs a topic's records before it acknowledges them.
	Durable func(img *metadata.Image, topic string) bool
	// UnreportedLosses returns the losses of records that this node has found, and the controller does not have yet.
	UnreportedLosses func() []metadata.Loss
	// Outdated reports whether the broker is fenced or unfit, and Image is late with that. It may be nil.
	Outdated func() bool
	// Reaches reports whether the link to an unfit broker works.
	Reaches func(broker int32) bool
	// Hears reports whether this node is a controller that gets a broker's pings.
	Hears func(*metadata.Broker) bool
	// Delays returns the brokers that writes keep waiting for, if this node is a controller.
	Delays func() []fitness.Delay
	// Ready returns why the node cannot serve clients, or nil.
	Ready func() error
	Log   *slog.Logger
}

// Logs reports on the log directories.
type Logs interface {
	PreviousBrokerEpoch() int64
	Dirs() []logdir.DirInfo
	DiskStates() []logdir.DiskState
	MetadataDiskState() logdir.DiskState
	DataSpeed() vfs.Speed
	MetadataSpeed() vfs.Speed
	OfflineCauses() []error
	JournalStats() map[string]journal.Stats
	Logs() []*storage.Log
	FastestTopics(n int) []logdir.TopicGrowth
	CleanedTo(storage.TopicPartition) storage.Offset
	CleanerStatuses() []cleaner.Status
	ExplainRetention(storage.TopicPartition, func(*storage.Log) *inspect.Tiers) *inspect.RetentionReport
	ExplainCompaction(storage.TopicPartition) (*cleaner.Report, error)
}

// Replicas finds the partitions of this broker.
type Replicas interface {
	Partition(topic string, partition int32) *replica.Partition
	Partitions() []*replica.Partition
	CommitFailure() *replica.CommitFailure
	LongestStall() (replica.Stall, bool)
}

// Groups reports on the groups that this broker coordinates.
type Groups interface {
	Summaries(only string) (all []group.Summary, complete bool)
	CommittedOffsets([]group.Summary) (all []kmsg.OffsetFetchResponseGroup, complete bool)
	Standings(only string, limit int) []group.Standing
	IsAssigned(name string, c group.Client, topic string, partition int32) bool
}
