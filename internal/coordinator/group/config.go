package group

import (
	"math"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/coordinator/group/classic"
	"github.com/quire-log/quire/internal/coordinator/group/consumer"
	"github.com/quire-log/quire/internal/coordinator/group/core"
	"github.com/quire-log/quire/internal/coordinator/group/offsets"
	"github.com/quire-log/quire/internal/coordinator/group/share"
	"github.com/quire-log/quire/internal/coordinator/group/streams"
	"github.com/quire-log/quire/internal/metadata"
)

// Config is the broker's settings for groups. A group's own configs are looked up in the image.
type Config struct {
	Classic  classic.Config
	Consumer consumer.Config
	Share    share.Config
	Streams  streams.Config
	Offsets  offsets.Config
	// KeepsOffsets, if not nil, reports whether a group's offsets on a topic never expire.
	KeepsOffsets func(img *metadata.Image, group, topic string) bool
}

// ConfigOf parses a broker's settings.
func ConfigOf(l config.Layers) Config {
	ms := func(key string) time.Duration { return l.Of(key).Duration(time.Millisecond) }
	number := func(key string) int { return int(l.Of(key).Int64()) }
	bounded := func(key, low, high string) core.Bounded {
		return core.Bounded{Default: ms(key), Min: ms(low), Max: ms(high)}
	}
	return Config{
		Classic: classic.Config{
			MinSessionTimeout:     ms("group.min.session.timeout.ms"),
			MaxSessionTimeout:     ms("group.max.session.timeout.ms"),
			InitialRebalanceDelay: ms("group.initial.rebalance.delay.ms"),
			MaxSize:               number("group.max.size"),
		},
		Consumer: consumer.Config{
			SessionTimeout: bounded("group.consumer.session.timeout.ms",
				"group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
			HeartbeatInterval: bounded("group.consumer.heartbeat.interval.ms",
				"group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
			AssignmentInterval: bounded("group.consumer.assignment.interval.ms",
				"group.consumer.min.assignment.interval.ms", "group.consumer.max.assignment.interval.ms"),
			MaxSize:              number("group.consumer.max.size"),
			Assignors:            config.AssignorNames(l.Of("group.consumer.assignors").Items()),
			MigrationPolicy:      l.Of("group.consumer.migration.policy").Text,
			RegexRefreshInterval: ms("group.consumer.regex.refresh.interval.ms"),
		},
		Share: share.Config{
			SessionTimeout: bounded("group.share.session.timeout.ms",
				"group.share.min.session.timeout.ms", "group.share.max.session.timeout.ms"),
			HeartbeatInterval: bounded("group.share.heartbeat.interval.ms",
				"group.share.min.heartbeat.interval.ms", "group.share.max.heartbeat.interval.ms"),
			AssignmentInterval: bounded("group.share.assignment.interval.ms",
				"group.share.min.assignment.interval.ms", "group.share.max.assignment.interval.ms"),
			MaxSize: number("group.share.max.size"),
		},
		Streams: streams.Config{
			SessionTimeout: bounded("group.streams.session.timeout.ms",
				"group.streams.min.session.timeout.ms", "group.streams.max.session.timeout.ms"),
			HeartbeatInterval: bounded("group.streams.heartbeat.interval.ms",
				"group.streams.min.heartbeat.interval.ms", "group.streams.max.heartbeat.interval.ms"),
			AssignmentInterval: bounded("group.streams.assignment.interval.ms",
				"group.streams.min.assignment.interval.ms", "group.streams.max.assignment.interval.ms"),
			MaxSize:      number("group.streams.max.size"),
			InitialDelay: ms("group.streams.initial.rebalance.delay.ms"),
			Standbys:     number("group.streams.num.standby.replicas"),
			StandbysMax:  number("group.streams.max.standby.replicas"),
			TaskOffsetInterval: core.Bounded{
				Default: ms("group.streams.task.offset.interval.ms"),
				Min:     ms("group.streams.min.task.offset.interval.ms"),
				Max:     math.MaxInt32 * time.Millisecond,
			},
			RecoveryLag: l.Of("group.streams.acceptable.recovery.lag").Int64(),
			RackTags:    l.Of("group.streams.rack.aware.assignment.tags").Text,
		},
		Offsets: offsets.Config{
			MaxMetadataBytes: number("offset.metadata.max.bytes"),
			Retention:        l.Of("offsets.retention.minutes").Duration(time.Minute),
			CheckInterval:    ms("offsets.retention.check.interval.ms"),
		},
	}
}
