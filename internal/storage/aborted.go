package storage

import (
	"errors"
	"math"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// txnBlockEntries is how many aborted transactions of a closed segment are read from its .txnindex at once. Tests lower it.
var txnBlockEntries = 128

func (s *Segment) txnList() index.TxnList {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.txns
}

func (s *Segment) setTxnList(txns index.TxnList) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.txns = txns
}

func (s *Segment) setAborted(txns []index.AbortedTxn) { s.setTxnList(index.NewTxnList(txns)) }

// unloadAborted frees the memory of the aborted transactions. The .txnindex is complete, and the log's mu is held.
func (s *Segment) unloadAborted() { s.setTxnList(s.txnList().Unloaded(txnBlockEntries)) }

// AbortedTxns returns the .txnindex entries. With an error that logfile.NeedsRebuild accepts, it returns those that are intact.
func (s *Segment) AbortedTxns() ([]index.AbortedTxn, error) {
	return AbortedWithin([]*Segment{s}, 0, math.MaxInt64)
}

// AbortedWithin lists the aborted transactions of segs that overlap [from, to), in the order of their markers.
// It never takes a damaged .txnindex for one without entries.
func AbortedWithin(segs []*Segment, from, to Offset) (all []index.AbortedTxn, err error) {
	for _, s := range segs[SegmentAt(segs, from):] {
		var final bool
		all, final, err = s.txnList().Overlapping(all, s.dir, s.base, from, to)
		if err != nil && s.Gone() {
			return nil, ErrSegmentGone
		}
		if logfile.NeedsRebuild(err) {
			s.scrubRequested.Store(true)
		}
		if final || err != nil {
			break
		}
	}
	return all, err
}

// CheckTxnIndexes rebuilds the transaction indexes if one was damaged or removed while the log was open.
func (l *Log) CheckTxnIndexes() error {
	for _, s := range l.list() {
		_, err := s.AbortedTxns()
		if logfile.NeedsRebuild(err) {
			err = l.WithLock(func(Locked) error {
				_, err := l.abortedOrRebuilt(s)
				return err
			})
		}
		if err != nil && !errors.Is(err, ErrSegmentGone) {
			return err
		}
	}
	return nil
}

// abortedOrRebuilt is s.AbortedTxns, but rebuilds a damaged index, unless batches are damaged too. mu is held.
func (l *Log) abortedOrRebuilt(s *Segment) ([]index.AbortedTxn, error) {
	txns, err := s.AbortedTxns()
	if logfile.NeedsRebuild(err) {
		if err := l.rebuildTxnIndexes(); err != nil {
			return nil, l.diskError(err)
		}
		txns, err = s.AbortedTxns()
	}
	if logfile.NeedsRebuild(err) {
		return nil, &CorruptError{l.partition, s.name(logfile.TxnIndexSuffix), 0, s.base - 1, errAwaitsRepair}
	}
	return txns, err
}

// saveTxnIndex makes the active segment's .txnindex complete and durable (I11). The log's appendMu is held.
func (s *Segment) saveTxnIndex() error {
	if !s.txnsUnsaved {
		return nil
	}
	txns, err := s.AbortedTxns()
	if err == nil {
		err = index.RewriteTxns(s.dir, s.base, txns)
	}
	if err == nil {
		err = s.syncTxnIndex()
	}
	s.txnsUnsaved = err != nil
	return err
}

// syncTxnIndex makes the .txnindex, or its absence, durable.
func (s *Segment) syncTxnIndex() error {
	if s.txnList().Len() > 0 {
		if err := logfile.Sync(s.dir.FS, s.dir.Path(s.name(logfile.TxnIndexSuffix))); err != nil {
			return err
		}
	}
	return s.dir.Sync()
}

// replaceTxnIndex makes txns the segment's aborted transactions, atomically and durably.
func (s *Segment) replaceTxnIndex(txns []index.AbortedTxn) (err error) {
	switch old, unreadable := s.AbortedTxns(); {
	case len(txns) == 0:
		err = index.RewriteTxns(s.dir, s.base, nil)
	case unreadable != nil || !slices.Equal(txns, old):
		err = vfs.ReplaceFile(s.dir.FS, s.dir.Path(s.name(logfile.TxnIndexSuffix)), index.EncodeTxns(txns))
	}
	if err != nil {
		return err
	}
	s.setAborted(txns)
	return s.syncTxnIndex()
}
