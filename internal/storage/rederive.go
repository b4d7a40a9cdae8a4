package storage

import (
	"errors"
	"slices"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// The producer state and the transaction indexes are derived from the batches in order. What was derived while a segment was damaged
// may be wrong from that segment on, also for the batches that were appended meanwhile. So its removal derives both again (I36).

// derivedWithout reports whether the log's state may lack something of a segment. mu is held.
func (l *Log) derivedWithout(s *Segment) bool {
	return s.health() >= logfile.Skipped || (s.Damaged() && l.txnsUnchecked)
}

// damageHidesFirstEpoch reports whether the leader epoch of the first local offset may be known only after a repair.
// That happens if the checkpoint was lost together with the first batches.
func (l *Log) damageHidesFirstEpoch() bool {
	return !l.Whole() && l.Epochs().At(l.LocalStartOffset()) < 0
}

// replaceSegments runs a change that takes segments out of the log, to repair or to delete them. The files are locked. keeps I36
func (l *Log) replaceSegments(old []*Segment, change func() error) error {
	if !slices.ContainsFunc(old, (*Segment).Damaged) {
		return change()
	}
	defer l.notifyChange()
	if !slices.ContainsFunc(old, l.derivedWithout) && !l.damageHidesFirstEpoch() {
		return change()
	}
	defer l.stopFor(forRepair)()
	l.shared.rederiving.Store(true)
	defer l.shared.rederiving.Store(false)
	if err := l.discardDerived(old[0].base); err != nil {
		return l.diskError(err)
	}
	err := change()
	if l.Err() == nil && !slices.Contains(l.list(), old[0]) { // a change that has failed may have removed some segments
		if failed := l.rederive(); failed != nil {
			return l.fail(errors.Join(err, failed))
		}
	}
	return err
}

// discardDerived durably removes the files by which a start would trust the state after an offset. mu is held.
func (l *Log) discardDerived(from Offset) error {
	l.txnsUnchecked = true
	if err := l.producers.RemoveSnapshots(func(o Offset) bool { return o > from }); err != nil {
		return err
	}
	if err := l.dir.Remove(logfile.TxnChecksums); err != nil {
		return err
	}
	return l.dir.Sync()
}

// rederive follows discardDerived. mu is held. keeps I36
func (l *Log) rederive() error {
	if err := l.rewindProducers(l.EndOffset()); err != nil {
		return err
	}
	if slices.ContainsFunc(l.list(), (*Segment).Damaged) { // the last repair does the rest
		return nil
	}
	if err := l.correctEpochs(0); err != nil {
		return err
	}
	if !l.hasTransactions() {
		l.txnsUnchecked = false
		return nil
	}
	return l.rebuildTxnIndexes()
}

// checkAbortsKnown returns a *CorruptError while damage may hide which transactions were aborted. keeps I36
func (l *Log) checkAbortsKnown() error {
	if l.Whole() {
		return nil
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	segs := l.list()
	if i := slices.IndexFunc(segs, l.derivedWithout); i >= 0 && l.hasTransactions() {
		return &CorruptError{l.partition, segs[i].FileName(), 0, segs[i].base - 1, errAwaitsRepair}
	}
	return nil
}
