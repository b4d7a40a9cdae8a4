package sharefetch

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/config"
	"github.com/quire-log/quire/internal/metadata"
	"github.com/quire-log/quire/internal/share/deadletter"
	"github.com/quire-log/quire/internal/share/sharepartition"
)

// limits are the broker's settings.
type limits struct {
	sessions                     int
	fetchBytes                   int64
	lockMs, deliveries, inFlight bounded
}

// bounded is the default of a group config, and the range that a group's own value is clamped to.
type bounded struct{ standard, low, high int64 }

func (b bounded) of(text string) int64 {
	if text == "" {
		return b.standard
	}
	n, err := strconv.ParseInt(text, 10, 32)
	if err != nil {
		return b.standard
	}
	return min(max(n, b.low), b.high)
}

// The back-off has no settings of the broker.
var backoffMs, backoffMaxMs = bounded{0, 0, math.MaxInt32}, bounded{300_000, 1, math.MaxInt32}

func limitsOf(settings config.Layers) limits {
	n := func(key string) int64 { return settings.Of(key).Int64() }
	return limits{
		sessions:   int(n("group.share.max.share.sessions")),
		fetchBytes: n("fetch.max.bytes"),
		lockMs:     bounded{n("group.share.record.lock.duration.ms"), n("group.share.min.record.lock.duration.ms"), n("group.share.max.record.lock.duration.ms")},
		deliveries: bounded{n("group.share.delivery.count.limit"), n("group.share.min.delivery.count.limit"), n("group.share.max.delivery.count.limit")},
		inFlight:   bounded{n("group.share.partition.max.record.locks"), n("group.share.min.partition.max.record.locks"), n("group.share.max.partition.max.record.locks")},
	}
}

type groupConfig struct {
	sharepartition.Config
	readCommitted bool
	offsetReset   string
}

func (m *Manager) configOf(group string) groupConfig {
	img := m.options.Image()
	own := func(key string) string {
		text, _ := img.Config(metadata.GroupResource, group, key)
		return strings.ToLower(strings.TrimSpace(text))
	}
	return groupConfig{
		Config: sharepartition.Config{
			LockDuration:  time.Duration(m.limits.lockMs.of(own("share.record.lock.duration.ms"))) * time.Millisecond,
			DeliveryLimit: int16(m.limits.deliveries.of(own("share.delivery.count.limit"))),
			MaxInFlight:   m.limits.inFlight.of(own("share.partition.max.record.locks")),
			Renewable:     own("share.renew.acknowledge.enable") != "false",
			DeadLetters:   deadletter.Enabled(img, group),
			Backoff:       time.Duration(backoffMs.of(own("share.delivery.backoff.ms"))) * time.Millisecond,
			BackoffMax:    time.Duration(backoffMaxMs.of(own("share.delivery.backoff.max.ms"))) * time.Millisecond,
		},
		readCommitted: own("share.isolation.level") == "read_committed",
		offsetReset:   own("share.auto.offset.reset"),
	}
}

// lookBack returns how far back a lower-case share.auto.offset.reset starts, and false for "latest". The value was validated
// when it was set, so a duration that does not parse is too long and means "earliest".
func lookBack(reset string) (time.Duration, bool) {
	period, ok := strings.CutPrefix(reset, "by_duration:p")
	if !ok {
		return math.MaxInt64, reset == "earliest"
	}
	date, clock, _ := strings.Cut(period, "t")
	days, dateErr := strconv.ParseUint("0"+strings.TrimSuffix(date, "d"), 10, 16)
	rest, clockErr := time.ParseDuration("0s" + clock)
	if total := time.Duration(days)*24*time.Hour + rest; dateErr == nil && clockErr == nil && total >= 0 {
		return total, true
	}
	return math.MaxInt64, true
}
