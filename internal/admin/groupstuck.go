package admin

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/storage"
)

// stuckAfter is longer than the default commit interval of the common consumers, and of Kafka Streams.
const stuckAfter = time.Minute

// NextRecord returns the offset of the record that the group reads next.
func (l GroupLag) NextRecord() int64 { return max(l.Committed, l.LogStart, l.First) }

// IsStuck reports whether a group has members, but does not advance on the partition. assigned has the topics of the members'
// assignments. It is empty during a rebalance, where a consumer that crashes on a record keeps its group.
func (l GroupLag) IsStuck(members int, assigned []string) bool {
	return l.StuckSeconds > 0 && members > 0 && (len(assigned) == 0 || slices.Contains(assigned, l.Topic))
}

// hasWaitedLong leaves out share groups, which give a record up, and records of open transactions, which consumers may not see yet.
func (l GroupLag) hasWaitedLong() bool {
	return !l.Share && l.Records > 0 && l.NextRecord() < l.LastStable && l.Waited() >= stuckAfter.Seconds()
}

// addStuckTimes sets StuckSeconds in the lags of one group. The wait alone would not do: it is long in any backlog.
func (lm *LagMeter) addStuckTimes(group string, lags []GroupLag) {
	if !slices.ContainsFunc(lags, GroupLag.hasWaitedLong) {
		return
	}
	waiting := map[storage.TopicPartition]*GroupLag{}
	for i, l := range lags {
		if l.hasWaitedLong() {
			waiting[storage.TopicPartition{Topic: l.Topic, Partition: l.Partition}] = &lags[i]
		}
	}
	moves, complete := lm.groups.Moves(group)
	if !complete {
		return
	}
	for _, m := range moves {
		l := waiting[storage.TopicPartition{Topic: m.Topic, Partition: m.Partition}]
		if stayed := ageSeconds(m.AtMs); l != nil && l.Committed == m.Offset && stayed >= stuckAfter.Seconds() {
			l.StuckSeconds = min(stayed, l.Waited())
		}
	}
}
