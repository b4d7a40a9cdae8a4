package storage

import (
	"slices"

	"github.com/quire-log/quire/internal/storage/logfile"
)

// The producer state and the transaction indexes are derived from the batches in order. What was derived while a segment was damaged
// may be wrong from that segment on, also for the batches that were appended meanwhile. So a repair derives both again (I36).

// derivedWithout reports whether the log's state may lack something of a segment. mu is held.
func (l *Log) derivedWithout(s *Segment) bool {
	return s.health() >= logfile.Skipped || (s.Damaged() && l.txnsUnchecked)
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

// rederive follows discardDerived, once the repaired segment is in the log. mu is held. keeps I36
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
