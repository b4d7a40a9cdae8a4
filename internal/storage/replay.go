package storage

import (
	"cmp"
	"errors"
	"fmt"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/journal"
)

// replayJournal appends what the journal has beyond the end of a log that was just recovered, and makes it durable there.
// The log was opened without its stored start offset, which may lie beyond that end.
func (l *Log) replayJournal(o LogOptions) error {
	if l.durable.mark.token != 0 {
		end := l.EndOffset()
		whole, err := o.Journal.Replay(l.partition, l.durable.mark.token, journal.Target{End: l.EndOffset, Append: l.appendReplayed})
		if err != nil {
			return fmt.Errorf("replaying the journal: %w", err)
		}
		if l.EndOffset() > end {
			l.event(EventRecover, end, "offsets %d to %d were restored from the journal", end, l.EndOffset()-1)
			l.lostFlushed = l.lostFlushed && l.EndOffset() < o.RecoveryPoint
		}
		if !whole {
			l.event(EventJournalDamaged, l.EndOffset(), "acknowledged records from offset %d on may be lost: %v",
				l.EndOffset(), cmp.Or(o.Journal.Damage(), errJournalDamaged))
			if err := l.SetLossMark(true); err != nil {
				return err
			}
		}
		if err := l.syncs.Do(true, l.sync); err != nil {
			return err
		}
	}
	l.mu.Lock()
	defer l.unlock()
	if err := l.durable.removeMark(o.Journal); err != nil {
		return err
	}
	if o.LogStart > l.EndOffset() {
		return l.restartAt(o.LogStart, "the log ended below its stored start offset")
	}
	return l.raiseStart(o.LogStart, MovedByRetention, "stored before the restart")
}

var errJournalDamaged = errors.New("the journal is damaged")

// appendReplayed appends the batches that lie beyond the log's end.
func (l *Log) appendReplayed(batches []byte) error {
	cfg := l.config.Load()
	sets, err := l.splitSets(cfg.Filtered(l.partition.Partition, batchesFrom(batches, l.EndOffset())), cfg)
	l.mu.Lock()
	defer l.unlock()
	for i := 0; i < len(sets) && err == nil; i++ {
		err = l.appendSet(sets[i], cfg)
	}
	return err
}

// batchesFrom leaves out the first batches, as far as they end below offset.
func batchesFrom(batches []byte, offset Offset) []byte {
	for {
		e, err := record.FirstEntry(batches)
		if err != nil || e.LastOffset() >= offset {
			return batches
		}
		batches = batches[len(e):]
	}
}
