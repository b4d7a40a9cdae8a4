package storage

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/journal"
)

// replayJournal appends what the journal has beyond the end of a log that was just recovered, and makes it durable there.
// The log was opened without its stored start offset, which may lie beyond that end.
func (l *Log) replayJournal(o LogOptions) error {
	end := l.EndOffset()
	loss, err := o.Journal.Replay(l.partition, l.trust.journalMark.token, journal.Target{End: l.EndOffset, Append: l.appendReplayed})
	if err != nil {
		return fmt.Errorf("replaying the journal: %w", err)
	}
	if l.EndOffset() > end {
		l.event(EventRecover, end, "offsets %d to %d were restored from the journal", end, l.EndOffset()-1)
		l.trust.found.lostFlushed = l.trust.found.lostFlushed && l.EndOffset() < o.RecoveryPoint
	}
	if loss != nil {
		l.event(EventJournalDamaged, l.EndOffset(), "acknowledged records from offset %d on may be lost: %v", l.EndOffset(), loss)
		if err := l.SetLossMark(true); err != nil {
			return err
		}
	}
	if l.trust.journalMark.token != 0 {
		if err := l.syncs.Do(true, l.sync); err != nil {
			return err
		}
	}
	defer l.lockAndStop(forOpening)()
	if err := l.trust.withdrawEntries(); err != nil {
		return err
	}
	if o.LogStart > l.EndOffset() {
		return l.restartAt(o.LogStart, "the log ended below its stored start offset")
	}
	if l.raiseStart(o.LogStart, MovedByRetention, "stored before the restart") {
		return l.storeTieredStart()
	}
	return nil
}

// appendReplayed appends the batches that lie beyond the log's end.
func (l *Log) appendReplayed(batches []byte) error {
	cfg := l.config.Load()
	sets, err := l.splitSets(cfg.Filtered(l.partition.Partition, batchesFrom(batches, l.EndOffset())), cfg)
	if len(sets) > 0 {
		err = l.dropDiverged(sets[0])
	}
	l.lock()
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

// recoverySlotBytes is the size of a log's unflushed segments from which reading them costs more than waiting for their fsyncs.
const recoverySlotBytes = 1 << 20

// awaitRecoverySlot waits for one of slots, if the log has much to read. Many small logs open at once, so that they share their fsyncs.
func (op *loader) awaitRecoverySlot() (release func()) {
	var bytes int64
	for _, s := range slices.Backward(op.files.segments) {
		if bytes += s.Size; s.Base <= op.recoveryPoint {
			break
		}
	}
	if op.recoverySlots == nil || op.clean || bytes < recoverySlotBytes {
		return func() {}
	}
	op.recoverySlots <- struct{}{}
	return func() { <-op.recoverySlots }
}
