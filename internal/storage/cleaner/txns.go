package cleaner

import (
	"errors"
	"slices"
	"sort"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/storage/index"
)

// A txnTracker follows transactions while batches are read in order. It finds aborted data, and markers whose
// transaction has no data left.
//
// A marker is needed while a batch of its transaction precedes it. After that it is removed in two steps, like a
// tombstone; see copyPass.
type txnTracker struct {
	waiting   []index.AbortedTxn // aborted, and not begun yet; by first offset
	aborting  map[int64]*abortingTxn
	committed map[int64]bool // producers with a transactional batch that was not aborted, since their last marker
}

type abortingTxn struct {
	txn     index.AbortedTxn
	hasData bool // a batch of it was read
}

func newTxnTracker() *txnTracker {
	return &txnTracker{aborting: map[int64]*abortingTxn{}, committed: map[int64]bool{}}
}

// add registers the aborted transactions that overlap the next range to be read. Duplicates are allowed.
func (t *txnTracker) add(txns []index.AbortedTxn) {
	for _, a := range txns {
		i := sort.Search(len(t.waiting), func(i int) bool { return t.waiting[i].FirstOffset > a.FirstOffset })
		t.waiting = slices.Insert(t.waiting, i, a)
	}
}

// begin activates the aborted transactions that start at or before reached.
func (t *txnTracker) begin(reached Offset) {
	for len(t.waiting) > 0 && t.waiting[0].FirstOffset <= reached {
		a := t.waiting[0]
		t.waiting = t.waiting[1:]
		if t.aborting[a.ProducerID] == nil {
			t.aborting[a.ProducerID] = &abortingTxn{txn: a}
		}
	}
}

// data records a data batch, and reports whether it was aborted.
func (t *txnTracker) data(b record.Batch) (aborted bool) {
	t.begin(b.LastOffset())
	if !b.IsTransactional() {
		return false
	}
	if a := t.aborting[b.ProducerID()]; a != nil {
		a.hasData = true
		return true
	}
	t.committed[b.ProducerID()] = true
	return false
}

// marker records a control batch, and reports whether its transaction has no data left. For an abort marker that is
// still needed, it returns the entry for the transaction index.
func (t *txnTracker) marker(b record.Batch, r *record.Reader) (idle bool, wanted *index.AbortedTxn, err error) {
	t.begin(b.LastOffset())
	if b.Count() == 0 {
		return true, nil, nil // it was cleaned before
	}
	if err := r.Reset(b, wholeEntryMax()); err != nil {
		return false, nil, err
	}
	if !r.Next() {
		return true, nil, r.Err()
	}
	kind, err := record.ParseControlKey(r.Record().Key)
	if err != nil {
		return false, nil, err
	}
	id := b.ProducerID()
	switch kind {
	case record.ControlAbort:
		a := t.aborting[id]
		delete(t.aborting, id)
		if a != nil && a.hasData {
			return false, &a.txn, nil
		}
		return true, nil, nil
	case record.ControlCommit:
		met := t.committed[id]
		delete(t.committed, id)
		return !met, nil, nil
	}
	return false, nil, nil
}

// load adds the aborted transactions of segs that overlap [from, to).
func (t *txnTracker) load(segs []*storage.Segment, from, to Offset) error {
	txns, err := storage.AbortedWithin(segs, from, to)
	if errors.Is(err, storage.ErrSegmentGone) {
		return abortf("segments were deleted meanwhile")
	}
	t.add(txns)
	return err
}
