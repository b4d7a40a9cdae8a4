package node

import (
	"context"
	"log/slog"
	"slices"
	"time"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/replica"
	"github.com/quire-log/quire/internal/replica/logmove"
	"github.com/quire-log/quire/internal/replica/scrub"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// logCallbacks returns options in which only the callbacks are set: what the log directories ask of the broker, and tell it.
// The directories are opened first, so some callbacks run before the broker has registered.
func (b *brokerRole) logCallbacks() logdir.ManagerOptions {
	return logdir.ManagerOptions{
		ConfigFor:     func(topic string) storage.Config { return b.cfg.logConfig(b.newest.Load(), topic) },
		Events:        b.event,
		BackOnline:    b.takeBack,
		LedElsewhere:  b.ledElsewhere,
		Outdated:      func() bool { return b.quorum.mayBeOutdated(b.image()) },
		Expected:      b.expectedLog,
		TopicName:     b.topicName,
		Limits:        limitKeeper{b},
		RetentionTime: b.retentionTime,
		HighWatermark: b.highWatermark,

		ReportLow:        b.reportLow,
		OthersTakeWrites: b.othersTakeWrites,
	}
}

func (b *brokerRole) highWatermark(tp storage.TopicPartition) (storage.Offset, bool) {
	if b.replicas == nil { // the start failed before there were any
		return 0, false
	}
	return b.replicas.HighWatermark(tp)
}

func (b *brokerRole) topicName(id kmeta.UUID) string {
	if t := b.newest.Load().TopicByID(id); t != nil {
		return t.Name
	}
	return ""
}

// retentionTime lets only the leader expire records, and only by a time that another node has reached too.
func (b *brokerRole) retentionTime(tp storage.TopicPartition) (nowMs int64, decides bool) {
	now := b.quorum.clocks.Now()
	const worthAWarning = time.Minute
	ahead := time.Since(now)
	isAhead := ahead > worthAWarning
	wasAhead := b.clockAhead.Swap(isAhead)
	if isAhead && !wasAhead {
		guard.ClockAhead.Warn(b.log, "this node's clock is ahead of those of all other nodes, so retention goes by theirs",
			"ahead", ahead.Round(time.Second))
	}
	return now.UnixMilli(), b.replicas != nil && b.replicas.Leads(tp)
}

// ledElsewhere reports whether another broker leads a partition, and does not rely on this broker's replica.
func (b *brokerRole) ledElsewhere(tp storage.TopicPartition) bool {
	t := b.newest.Load().Topic(tp.Topic)
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return false
	}
	p := t.Partitions[tp.Partition]
	return p.Leader >= 0 && !slices.Contains(p.ISR, b.id)
}

// eventGuards are the events of a partition that show a guard's action.
var eventGuards = map[storage.EventKind]guard.Guard{
	storage.EventCorrupt:        guard.LogCorrupt,
	storage.EventLogShorter:     guard.LogIncomplete,
	storage.EventLogMissing:     guard.LogIncomplete,
	storage.EventJournalDamaged: guard.LogIncomplete,
	storage.EventLogFailed:      guard.LogOffline,
	storage.EventStray:          guard.Stray,
	storage.EventHoldOverridden: guard.HoldOverride,
	replica.EventSetAside:       guard.SetAside,
	scrub.EventDiverged:         guard.LogDiverged,
}

// event records and logs a storage event.
func (b *brokerRole) event(e storage.Event) {
	b.events.Add(e)
	b.reportLossOf(e)
	if e.Partition.Topic == "" { // package logdir logs the events of a directory itself, with more detail
		return
	}
	level := slog.LevelInfo
	switch e.Kind {
	case storage.EventRoll, storage.EventScan: // routine, and frequent at every start after a kill
		level = slog.LevelDebug
	case storage.EventCorrupt, scrub.EventRepairFailed, scrub.EventDiverged, logmove.EventFailed, storage.EventLogShorter,
		replica.EventElectionDropped, storage.EventJournalDamaged:
		level = slog.LevelError
	case storage.EventFutureTimestamp, storage.EventHoldOverridden, storage.EventEpochsRebuilt:
		level = slog.LevelWarn
	case storage.EventRecover:
		if e.Partition == storage.MetadataPartition { // whatever it lost is lost to every client
			level = slog.LevelWarn
		}
	}
	log := b.loggers.named(loggerStorage)
	args := []any{"partition", e.Partition.String(), "offset", e.Offset, "cause", e.Cause}
	if g, fires := eventGuards[e.Kind]; fires {
		g.Log(log, level, string(e.Kind), args...)
		return
	}
	log.Log(context.Background(), level, string(e.Kind), args...)
}

func (b *brokerRole) usableDirectories() (ids [][16]byte) {
	for _, d := range b.logs.Dirs() {
		if d.Err == nil {
			ids = append(ids, d.ID)
		}
	}
	return ids
}

// takeBack lets the partitions serve again whose logs are back online.
func (b *brokerRole) takeBack() {
	if b.registered() {
		b.lifecycle.AddDirectories(b.usableDirectories())
		b.replicas.BringOnline()
	}
}
