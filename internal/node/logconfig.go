package node

import (
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator"
	"github.com/quire-log/quire/internal/hold"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/node/settings"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/tiered"
)

// A configDraft is a storage.Config in the making: what depends on several settings is settled at the end.
type configDraft struct {
	storage.Config
	hold                                               hold.Rule
	compression                                        string
	localMs, localBytes, remoteFetchMs, remoteLookupMs int64
	copyLagMs, copyLagBytes                            int64
	gzip, lz4, zstd                                    int
	internalSegments                                   int32 // internal.segment.bytes, 0: not set
}

// configSetters say what each topic option does to a log.
var configSetters = map[string]func(*configDraft, config.Value){
	"segment.bytes":                   func(d *configDraft, v config.Value) { d.SegmentBytes = int32(v.Int64()) },
	"segment.ms":                      func(d *configDraft, v config.Value) { d.SegmentMs = v.Int64() },
	"segment.jitter.ms":               func(d *configDraft, v config.Value) { d.SegmentJitterMs = v.Int64() },
	"segment.index.bytes":             func(d *configDraft, v config.Value) { d.IndexBytesMax = int32(v.Int64()) },
	"index.interval.bytes":            func(d *configDraft, v config.Value) { d.IndexInterval = int32(v.Int64()) },
	"flush.messages":                  func(d *configDraft, v config.Value) { d.FlushMessages = v.Int64() },
	"flush.ms":                        func(d *configDraft, v config.Value) { d.FlushMs = v.Int64() },
	"preallocate":                     func(d *configDraft, v config.Value) { d.Preallocate = v.Bool() },
	"max.message.bytes":               func(d *configDraft, v config.Value) { d.MaxMessageBytes = int32(v.Int64()) },
	"max.decompressed.message.bytes":  func(d *configDraft, v config.Value) { d.MaxRecordBytes = int32(v.Int64()) },
	"remote.copy.lag.ms":              func(d *configDraft, v config.Value) { d.copyLagMs = v.Int64() },
	"remote.copy.lag.bytes":           func(d *configDraft, v config.Value) { d.copyLagBytes = v.Int64() },
	"retention.ms":                    func(d *configDraft, v config.Value) { d.RetentionMs = v.Int64() },
	"retention.bytes":                 func(d *configDraft, v config.Value) { d.RetentionBytes = v.Int64() },
	"retention.exact":                 func(d *configDraft, v config.Value) { d.RetentionExact = v.Bool() },
	"retention.hold.groups":           func(d *configDraft, v config.Value) { d.hold.Groups = strings.Join(v.Items(), ",") },
	"retention.hold.max.ms":           func(d *configDraft, v config.Value) { d.hold.MaxMs = v.Int64() },
	"retention.hold.max.bytes":        func(d *configDraft, v config.Value) { d.hold.MaxBytes = v.Int64() },
	"remote.storage.enable":           func(d *configDraft, v config.Value) { d.Tiered = v.Bool() },
	"remote.log.copy.disable":         func(d *configDraft, v config.Value) { d.RemoteCopyDisabled = v.Bool() },
	"local.retention.ms":              func(d *configDraft, v config.Value) { d.localMs = v.Int64() },
	"local.retention.bytes":           func(d *configDraft, v config.Value) { d.localBytes = v.Int64() },
	"file.delete.delay.ms":            func(d *configDraft, v config.Value) { d.FileDeleteDelayMs = v.Int64() },
	"max.compaction.lag.ms":           func(d *configDraft, v config.Value) { d.MaxCompactionLagMs = v.Int64() },
	"min.compaction.lag.ms":           func(d *configDraft, v config.Value) { d.MinCompactionLagMs = v.Int64() },
	"delete.retention.ms":             func(d *configDraft, v config.Value) { d.DeleteRetentionMs = v.Int64() },
	"min.cleanable.dirty.ratio":       func(d *configDraft, v config.Value) { d.MinCleanableDirtyRatio = v.Float() },
	"message.timestamp.before.max.ms": func(d *configDraft, v config.Value) { d.TimestampBeforeMaxMs = v.Int64() },
	"message.timestamp.after.max.ms":  func(d *configDraft, v config.Value) { d.TimestampAfterMaxMs = v.Int64() },
	"message.timestamp.type":          func(d *configDraft, v config.Value) { d.LogAppendTime = v.Text == "LogAppendTime" },
	"compression.type":                func(d *configDraft, v config.Value) { d.compression = v.Text },
	"compression.gzip.level":          func(d *configDraft, v config.Value) { d.gzip = int(v.Int64()) },
	"compression.lz4.level":           func(d *configDraft, v config.Value) { d.lz4 = int(v.Int64()) },
	"compression.zstd.level":          func(d *configDraft, v config.Value) { d.zstd = int(v.Int64()) },
	"cleanup.policy": func(d *configDraft, v config.Value) {
		d.Compact, d.Delete = slices.Contains(v.Items(), "compact"), slices.Contains(v.Items(), "delete")
	},
	"internal.segment.bytes": func(d *configDraft, v config.Value) {
		if !v.Null {
			d.internalSegments = int32(v.Int64())
		}
	},
	"confluent.key.schema.validation":       func(d *configDraft, v config.Value) { d.Subjects.Key.NeedsID = v.Bool() },
	"schema.key.data.validation":            func(d *configDraft, v config.Value) { d.Subjects.Key.Data = dataRule(v.Text) },
	"confluent.key.subject.name.strategy":   func(d *configDraft, v config.Value) { d.Subjects.Key.Strategy = v.Text },
	"confluent.value.schema.validation":     func(d *configDraft, v config.Value) { d.Subjects.Value.NeedsID = v.Bool() },
	"schema.value.data.validation":          func(d *configDraft, v config.Value) { d.Subjects.Value.Data = dataRule(v.Text) },
	"confluent.value.subject.name.strategy": func(d *configDraft, v config.Value) { d.Subjects.Value.Strategy = v.Text },
}

func dataRule(mode string) record.DataRule {
	switch strings.TrimSpace(mode) {
	case config.CountData:
		return record.CountData
	case config.RefuseData:
		return record.RefuseData
	}
	return record.IgnoreData
}

func finishSchemaRule(r record.SchemaRule) record.SchemaRule {
	if !r.NeedsID && r.Data == record.IgnoreData {
		return record.SchemaRule{}
	}
	r.Strategy = config.ShortStrategy(r.Strategy)
	return r
}

func (d configDraft) finish() storage.Config {
	c := d.Config
	if d.hold.Groups != "" && c.Delete {
		c.Floor = d.hold
	}
	if c.Tiered {
		local := func(own, total int64) int64 {
			if own == -2 {
				return total
			}
			return own
		}
		c.LocalRetentionMs, c.LocalRetentionBytes, c.RemoteLookupMs = local(d.localMs, c.RetentionMs), local(d.localBytes, c.RetentionBytes), d.remoteLookupMs
		if c.CopyLagMs = d.copyLagMs; c.CopyLagMs == -1 {
			c.CopyLagMs = c.LocalRetentionMs
		}
		if c.CopyLagBytes = d.copyLagBytes; c.CopyLagBytes == -1 {
			c.CopyLagBytes = c.LocalRetentionBytes
		}
		c.RemoteFetchMs = d.remoteFetchMs
		c.Compact = false // even if the broker's default policy changes to it
	}
	c.Subjects.Key, c.Subjects.Value = finishSchemaRule(c.Subjects.Key), finishSchemaRule(c.Subjects.Value)
	if d.internalSegments > 0 {
		c.SegmentBytes = d.internalSegments
	}
	c.Recompress, c.CompressionLevel = true, record.DefaultLevel
	switch d.compression {
	case "gzip":
		c.Codec, c.CompressionLevel = record.Gzip, d.gzip
		if d.gzip == -1 { // as the codec has it
			c.CompressionLevel = record.DefaultLevel
		}
	case "snappy":
		c.Codec = record.Snappy
	case "lz4":
		c.Codec, c.CompressionLevel = record.LZ4, d.lz4
	case "zstd":
		c.Codec, c.CompressionLevel = record.Zstd, d.zstd
	case "uncompressed":
		c.Codec = record.None
	default:
		c.Recompress = false
	}
	return c
}

// defaultLogConfig is what a topic without overrides gets.
func defaultLogConfig(cfg *settings.Dynamic, layers config.Layers) configDraft {
	d := configDraft{Config: storage.DefaultConfig(), remoteFetchMs: cfg.Remote.FetchWaitMs, remoteLookupMs: cfg.Remote.LookupMs}
	for key := range configSetters {
		d.set(key, nil, layers)
	}
	d.ProducerExpirationMs = cfg.Logs.ProducerExpirationMs
	return d
}

// logConfig returns the settings of a topic's logs under an image.
func (c *configuration) logConfig(img *metadata.Image, topic string) storage.Config {
	return c.logConfigWith(img, topic, img.Configs(metadata.TopicResource, topic))
}

func (c *configuration) logConfigWith(img *metadata.Image, topic string, overrides map[string]string) storage.Config {
	cfg := c.dynamic(img)
	draft := cfg.log
	draft.hold.Offsets = &c.holdOffsets
	for key := range overrides {
		draft.set(key, overrides, cfg.layers)
	}
	if draft.hold.Groups != "" { // the broker's default may have changed since the hold was set
		draft.RetentionExact = false
	}
	switch {
	case topic == tiered.MetadataTopic: // whoever created it, it is the only list of the remote segments
		draft.Delete, draft.Compact, draft.FlushMessages = false, false, 1
	case coordinator.IsInternalTopic(topic) && !cfg.UnsafeInternalChanges:
		// Broker defaults, retention.disk.percent and overrides that are already stored must not drop coordinator state either.
		draft.Delete, draft.Compact = false, topic != coordinator.ShareStateTopic && (draft.Compact || draft.Delete)
	case topic == metadata.SchemasTopic && (c.servesSchemas() || img.HoldsSchemas(topic)) && cfg.layers.Of(config.ProtectSchemasKey).Bool():
		draft.Delete, draft.Compact = false, true
	}
	if coordinator.IsInternalTopic(topic) && !draft.Durable() && anyDurableTopic(img) {
		draft.FlushMessages = 1 // a coordinator does not know which topics its offsets and transactions concern
	}
	if t := img.Topic(topic); t != nil {
		draft.Filter = cfg.erasures.Of(t.ID).BatchFilter()
	}
	if _, restoring := img.Restoring(img.Topic(topic)); restoring {
		draft.EarlyWriteback = true // an fsync ends the restore
		if draft.Exact() {          // so that the restored segments expire in time
			draft.SegmentMs, draft.SegmentJitterMs = min(draft.SegmentMs, draft.ExactStepMs()), 0
		}
		draft.Delete, draft.Compact = false, false
		draft.RetentionMs, draft.RetentionBytes, draft.localMs, draft.localBytes = -1, -1, -1, -1
	}
	return draft.finish()
}

// anyDurableTopic reports whether a topic of users sets flush.messages=1 or flush.ms=0. A broker's default applies to the internal topics anyway.
func anyDurableTopic(img *metadata.Image) bool {
	return slices.ContainsFunc(img.ConfigResources(metadata.TopicResource), func(topic string) bool {
		is := func(key string, want int) bool {
			n, err := strconv.Atoi(strings.TrimSpace(img.Configs(metadata.TopicResource, topic)[key]))
			return err == nil && n == want
		}
		return topic != tiered.MetadataTopic && (is("flush.messages", 1) || is("flush.ms", 0))
	})
}

// set resolves one option and takes it in.
func (d *configDraft) set(key string, overrides map[string]string, layers config.Layers) {
	o, known := config.Lookup(config.Topic(), key)
	if set := configSetters[key]; known && set != nil {
		set(d, config.TopicValue(o, overrides, layers))
	}
}

// minISR is a topic's min.insync.replicas. The controller allows a broker's own value only while ELR is off.
func (c *configuration) minISR(img *metadata.Image, topic string) int {
	o, ok := config.Lookup(config.Topic(), "min.insync.replicas")
	if !ok {
		return 1
	}
	return int(config.TopicValue(o, img.Configs(metadata.TopicResource, topic), c.layers(img)).Int64())
}

// fsyncsBeforeAck reports whether this node's logs of a topic are durable.
func (c *configuration) fsyncsBeforeAck(img *metadata.Image, topic string) bool {
	logConfig := c.logConfig(img, topic)
	return logConfig.Durable()
}
