package api

import (
	"context"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/coordinator/group"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/schemaregistry"
	"github.com/quire-log/quire/internal/security/acl"
	"github.com/quire-log/quire/internal/security/audit"
	"github.com/quire-log/quire/internal/security/quota"
	"github.com/quire-log/quire/internal/storage/logdir"
	"github.com/quire-log/quire/internal/wire"
	"github.com/quire-log/quire/internal/wire/readings"
)

// Node is what all handlers know about the node that they run on.
type Node struct {
	TLS       TLS
	ID        int32
	ClusterID string
	// Image returns the metadata that clients may see.
	Image        func() *metadata.Image
	KRaftVersion func() int16
	// Outdated reports whether the broker is fenced or unfit, and Image is late with that. It may be nil.
	Outdated func() bool
	// FitBroker reaches another broker, within a bounded time. It is used only while this one is Outdated.
	FitBroker kmsg.Requestor
	// CutOff reports whether the broker may have been replaced, and has nobody to ask. It may be nil.
	CutOff func() bool
	// Config returns the node's settings under an image.
	Config func(*metadata.Image) config.Layers
	// Advertised returns the address at which the client of a connection reaches this node.
	Advertised func(*wire.Conn) (host string, port int32, ok bool)
	Log        *slog.Logger

	Authorizer *acl.Authorizer // nil allows everything
	Audit      *audit.Log
	Quotas     *quota.Manager
}

// Data handles the APIs that read and write partitions.
type Data struct {
	*Node
	Replicas     Replicas
	LogDirs      func() []logdir.DirInfo
	Mover        *logmove.Mover
	Transactions TransactionVerifier
	Observer     Observer
	Schemas      *schemaregistry.Registry
	// NewestImage returns the metadata that the replicas are being made to follow. Image returns it once they do.
	NewestImage func() *metadata.Image
	// RemoteLookups runs lookups by time side by side, within remote.log.reader.threads and the memory for their batches.
	RemoteLookups func(lookups []func(), batchBytesMax int32)

	fetchSessions *fetchSessions
	fetchMaxBytes int32 // fetch.max.bytes
	rackAware     bool  // replica.selector.class sends consumers to followers

	warnedOfExpired atomic.Pointer[time.Time]
}

// Replicas finds the partitions of this broker. Lookups return nil if it has no replica.
type Replicas interface {
	Partition(topic string, partition int32) *replica.Partition
	PartitionByID(topic kmeta.UUID, partition int32) *replica.Partition
	Partitions() []*replica.Partition
}

// An Observer is told about traffic, for metrics and events.
type Observer interface {
	Produced(topic *metadata.Topic, bytes int64)
	Fetched(topic *metadata.Topic, bytes int64)
	OffsetOutOfRange(client group.Client, p *replica.Partition, offset int64)
	Readings() *readings.Table
}

// Metadata handles the APIs that a broker answers from its metadata image and settings.
type Metadata struct {
	*Node
	// CreateTopics asks the controller to create topics automatically, for the session in the context.
	CreateTopics func(context.Context, *kmsg.CreateTopicsRequest) *kmsg.CreateTopicsResponse
	// CatchUp waits until Image has all metadata that was committed before the call. It may be nil.
	CatchUp func(context.Context) error
	Loggers Loggers

	autoCreate  bool                   // auto.create.topics.enable
	describeMax int                    // max.request.partition.size.limit
	notCreated  atomic.Pointer[string] // the last logged reason why an internal topic was not created
}

// Loggers are the node's loggers, which are the BROKER_LOGGER config resource. Levels have Log4j's names.
type Loggers interface {
	Describe() []config.Entry
	Has(name string) bool
	Set(name, level string)
	Unset(name string)
}

// Groups handles the APIs of the group coordinator.
type Groups struct {
	Image       func() *metadata.Image
	Coordinator *coordinator.Groups
	Shares      *coordinator.ShareGroups

	protocols   []string  // group.coordinator.rebalance.protocols
	commitCalls sync.Pool // not global: a call has a channel, which must stay in its testing/synctest bubble
}

// Transactions handles the APIs of the transaction coordinator.
type Transactions struct {
	Image       func() *metadata.Image
	Coordinator *coordinator.Transactions
}

// groupClient returns the client id and host of a request, as group descriptions show them.
func groupClient(req *wire.Request) group.Client {
	var c group.Client
	if req.ClientID != nil {
		c.ID = *req.ClientID
	}
	if req.Conn != nil {
		if a, ok := req.Conn.RemoteAddr().(*net.TCPAddr); ok {
			c.Host = "/" + a.AddrPort().Addr().Unmap().String()
		}
	}
	return c
}

// decoded turns a function from a decoded request to its response into a wire.Handler.
func decoded[Req kmsg.Request, Resp kmsg.Response](handle func(context.Context, Req) Resp) wire.Handler {
	return func(ctx context.Context, req *wire.Request) wire.Response {
		r := kmsg.RequestForKey(req.Key)
		if err := req.Decode(r); err != nil {
			return wire.Close(err)
		}
		return wire.Reply(handle(ctx, r.(Req)))
	}
}
