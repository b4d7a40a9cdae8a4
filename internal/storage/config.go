package storage

import (
	"math"
	"sync/atomic"

	"github.com/quire-log/quire/internal/record"
)

// A Config is the topic and broker settings of one log. Log.SetConfig replaces it whole.
type Config struct {
	SegmentBytes      int32
	SegmentMs         int64
	SegmentJitterMs   int64
	IndexBytesMax     int32 // segment.index.bytes
	IndexInterval     int32 // index.interval.bytes
	FlushMessages     int64
	FlushMs           int64
	Preallocate       bool
	MaxMessageBytes   int32
	MaxRecordBytes    int32 // max.decompressed.message.bytes
	Subjects          SubjectStrategies
	Compact, Delete   bool // cleanup.policy
	RetentionMs       int64
	RetentionBytes    int64
	FileDeleteDelayMs int64

	RetentionExact bool // see Exact

	MaxCompactionLagMs, MinCompactionLagMs, DeleteRetentionMs int64
	MinCleanableDirtyRatio                                    float64

	Recompress           bool // compression.type is not "producer"
	Codec                record.Codec
	CompressionLevel     int
	LogAppendTime        bool
	TimestampBeforeMaxMs int64
	TimestampAfterMaxMs  int64

	Tiered, RemoteCopyDisabled            bool  // remote.storage.enable, remote.log.copy.disable
	LocalRetentionMs, LocalRetentionBytes int64 // of a tiered log
	CopyLagMs, CopyLagBytes               int64 // remote.copy.lag.*: 0 means at once, and -1 that the measure does not apply
	RemoteLookupMs                        int64 // remote.list.offsets.request.timeout.ms
	RemoteFetchMs                         int64 // remote.fetch.max.wait.ms

	ProducerExpirationMs int64 // producer.id.expiration.ms, of the broker

	// EarlyWriteback has the kernel write appends soon, because an fsync of all of them is going to follow.
	EarlyWriteback bool

	Filter BatchFilter // nil if no record is removed
	Floor  FloorRule   // nil if only the settings above decide about retention
}

// lastShared is the latest result of shared.
var lastShared atomic.Pointer[Config]

// shared returns an immutable copy of c. Logs that get the same settings one after another share it.
func (c Config) shared() *Config {
	last := lastShared.Load()
	if last == nil || *last != c {
		last = new(c)
		lastShared.Store(last)
	}
	return last
}

// DefaultConfig is Kafka 4.3's defaults.
func DefaultConfig() Config {
	const hour = 3600 * 1000
	return Config{
		SegmentBytes:      1 << 30,
		SegmentMs:         7 * 24 * hour,
		IndexBytesMax:     10 << 20,
		IndexInterval:     4096,
		FlushMessages:     math.MaxInt64,
		FlushMs:           math.MaxInt64,
		MaxMessageBytes:   1<<20 + record.LogOverhead,
		MaxRecordBytes:    math.MaxInt32 - 8,
		Delete:            true,
		RetentionMs:       7 * 24 * hour,
		RetentionBytes:    -1,
		FileDeleteDelayMs: 60 * 1000,

		MaxCompactionLagMs:     math.MaxInt64,
		DeleteRetentionMs:      24 * hour,
		MinCleanableDirtyRatio: 0.5,

		CompressionLevel:     record.DefaultLevel,
		TimestampBeforeMaxMs: math.MaxInt64,
		TimestampAfterMaxMs:  hour,

		ProducerExpirationMs: 24 * hour,
	}
}

// rules returns the validation rules for a client's batch.
func (c *Config) rules(now int64, partition string) record.Rules {
	return record.Rules{
		Partition: partition, Now: now, LogAppendTime: c.LogAppendTime,
		TimestampBeforeMaxMs: c.TimestampBeforeMaxMs, TimestampAfterMaxMs: c.TimestampAfterMaxMs,
		Compacted: c.Compact, Codec: c.Codec, Recompress: c.Recompress, Level: c.CompressionLevel,
		MaxBytes: int(c.MaxMessageBytes), MaxRecordBytes: int(c.MaxRecordBytes),
	}
}

// SubjectStrategies say under which subjects the schema ids of keys and values must be registered, and how their data is checked.
type SubjectStrategies struct{ Key, Value record.SchemaRule }
