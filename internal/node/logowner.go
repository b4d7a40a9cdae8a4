package node

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/guard"
	"github.com/quire-log/quire/internal/kmeta"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/logdir"
)

// logOwner returns what the log directories ask of the broker, and tell it.
func (b *replicaSet) logOwner() logdir.Owner {
	return logdir.Owner{
		ConfigFor:     func(topic string) storage.Config { return b.cfg.logConfig(b.newest.Load(), topic) },
		Events:        b.losses.reportLossOf,
		BackOnline:    b.takeBack,
		LedElsewhere:  b.ledElsewhere,
		Outdated:      func() bool { return b.quorum.mayBeOutdated(b.image()) },
		Expected:      b.expectedLog,
		TopicName:     b.topicName,
		Limits:        b.replicas,
		RetentionTime: b.retentionTime,
		HighWatermark: b.replicas.HighWatermark,

		ReportLow:        b.reportLow,
		OthersTakeWrites: b.othersTakeWrites,
	}
}

func (b *replicaSet) topicName(id kmeta.UUID) string {
	if t := b.newest.Load().TopicByID(id); t != nil {
		return t.Name
	}
	return ""
}

// retentionTime lets only the leader expire records, and only by a time that another node has reached too.
func (b *replicaSet) retentionTime(tp storage.TopicPartition) (nowMs int64, decides bool) {
	now := b.quorum.clocks.Now()
	const worthAWarning = time.Minute
	ahead := time.Since(now)
	isAhead := ahead > worthAWarning
	wasAhead := b.clockAhead.Swap(isAhead)
	if isAhead && !wasAhead {
		guard.ClockAhead.Warn(b.log, "this node's clock is ahead of those of all other nodes, so retention goes by theirs",
			"ahead", ahead.Round(time.Second))
	}
	return now.UnixMilli(), b.replicas.Leads(tp)
}

// ledElsewhere reports whether another broker leads a partition, and does not rely on this broker's replica.
func (b *replicaSet) ledElsewhere(tp storage.TopicPartition) bool {
	t := b.newest.Load().Topic(tp.Topic)
	if t == nil || int(tp.Partition) >= len(t.Partitions) {
		return false
	}
	p := t.Partitions[tp.Partition]
	return p.Leader >= 0 && !slices.Contains(p.ISR, b.id)
}

// event takes an event that does not come from the log directories.
func (b *replicaSet) event(e storage.Event) {
	b.losses.reportLossOf(e)
	b.events.record(e)
}

// takeBack lets the partitions serve again whose logs are back online.
func (b *replicaSet) takeBack() {
	b.lifecycle.AddDirectories(b.usableDirectories())
	b.replicas.BringOnline()
}
