package coordinator

import (
	"context"
	"log/slog"
	"time"

	"github.com/twmb/franz-go/pkg/kmsg"

	"github.com/quire-log/quire/internal/base/memory"
	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/replica"
)

// Replicas finds the partitions of this broker.
type Replicas interface {
	// Partition returns nil if the broker has no replica.
	Partition(topic string, partition int32) *replica.Partition
	Partitions() []*replica.Partition
}

// Brokers sends a request to another broker, once.
type Brokers interface {
	Request(ctx context.Context, brokerID int32, req kmsg.Request) (kmsg.Response, error)
}

// Options are what a coordinator needs from its broker.
type Options struct {
	NodeID int32
	// Image returns the newest metadata: the image last given to Apply, or the one that is about to be.
	Image func() *metadata.Image
	// Config returns the broker's settings under an image.
	Config   func(*metadata.Image) config.Layers
	Replicas Replicas
	Brokers  Brokers // nil: no other broker can be reached
	// AgreedTime is offsets.Config.AgreedTime.
	AgreedTime func() time.Time
	// KeepsOffsets is group.Config.KeepsOffsets.
	KeepsOffsets func(img *metadata.Image, group, topic string) bool
	// CleanStart is set if the broker was shut down cleanly before this start.
	CleanStart bool
	Log        *slog.Logger
}

// setting returns the current value of a broker setting.
func (o *Options) setting(key string) config.Value { return o.Config(o.Image()).Of(key) }

func (o *Options) duration(key string) time.Duration {
	return o.setting(key).Duration(time.Millisecond)
}

// noMemory reports whether a new producer, group or member must be refused.
func (o *Options) noMemory() bool {
	exhausted := memory.Exhausted()
	if exhausted {
		guard.MemoryExhausted.WarnSometimes(o.Log, "memory is nearly exhausted, so new producers, groups and group members are refused")
	}
	return exhausted
}
