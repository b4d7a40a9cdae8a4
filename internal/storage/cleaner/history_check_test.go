package cleaner

import (
	"fmt"
	"slices"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage"
	"github.com/quire-log/quire/internal/testing/must"
	"github.com/quire-log/quire/internal/testing/storagetest"
)

func (h *history) violation(format string, args ...any) {
	h.t.Helper()
	h.t.Fatalf("SAFETY: "+format, args...)
}

func (h *history) check() {
	present := make([]bool, len(h.written))
	storagetest.EachRecord(h.t, h.log, func(r *record.Record) {
		w := h.written[r.Offset]
		same := string(r.Key) == w.key && (r.Value == nil) == w.tombstone && (w.tombstone || string(r.Value) == fmt.Sprint(r.Offset))
		if w.gone || (!w.marker && !same) {
			h.violation("offset %d has %s=%s, but it was written as %+v", r.Offset, r.Key, r.Value, *w)
		}
		present[r.Offset] = true
	})
	for i, w := range h.written {
		offset := Offset(i)
		if present[i] {
			h.checkOutcome(offset, w)
		} else if !w.gone {
			if reason := h.whyNeeded(offset, w, present); reason != "" {
				h.violation("offset %d, %+v, is removed, but %s", offset, *w, reason)
			}
			w.gone = true
		}
	}
	h.checkMarkers()
	h.checkProducers()
}

// checkMarkers expects the marker of every batch of an ended transaction. Without it, even an empty batch opens that transaction
// again when Kafka recovers the log.
func (h *history) checkMarkers() {
	for _, s := range h.log.LogSegments() {
		storagetest.EachEntry(h.t, s, func(e record.Entry) error {
			if w := h.written[e.LastOffset()]; w.txn != nil && !w.marker && w.txn.marker >= 0 && h.written[w.txn.marker].gone {
				h.violation("the batch at offset %d remains, and its marker at %d is removed", e.LastOffset(), w.txn.marker)
			}
			return nil
		})
	}
}

// checkOutcome checks what a read_committed consumer is told when it starts at a record.
func (h *history) checkOutcome(offset Offset, w *written) {
	if w.txn == nil || w.marker {
		return
	}
	listed, err := h.log.AbortedTransactions(offset, offset+1)
	must.Succeed(h.t, err)
	hidden := slices.ContainsFunc(listed, func(t storage.AbortedTransaction) bool { return t.ProducerID == w.txn.producer })
	if aborted := w.txn.marker >= 0 && !w.txn.committed; hidden != aborted {
		h.violation("the aborts at offset %d are %v, but its transaction is %+v", offset, listed, *w.txn)
	}
}

// whyNeeded returns "" if a record may be removed now.
func (h *history) whyNeeded(offset Offset, w *written, present []bool) string {
	remains := func(match func(*written) bool) bool {
		for i, earlier := range h.written[:offset] {
			if present[i] && match(earlier) {
				return true
			}
		}
		return false
	}
	switch {
	case w.firstCleaned == 0:
		return "it is not cleanable"
	case !w.marker && !w.visible(), h.superseded(offset, h.stableOffset()):
		return ""
	case !w.marker && !w.tombstone:
		return "it is the last of its key"
	case offset >= h.replicated:
		return "a replica lacks it"
	case h.now < w.firstCleaned+historyRetentionMs:
		return "delete.retention.ms has not passed"
	case w.tombstone && remains(func(e *written) bool { return e.visible() && e.key == w.key }):
		return "a record of its key remains"
	case w.marker && remains(func(e *written) bool { return e.txn == w.txn }):
		return "a record of its transaction remains"
	case w.marker && h.now < w.txn.lastSeen+historyRetentionMs:
		return "a consumer may have read a record of its transaction within delete.retention.ms"
	}
	return ""
}

// superseded reports whether a committed record below end has the key of an earlier data record.
func (h *history) superseded(offset, end Offset) bool {
	w := h.written[offset]
	later := h.written[offset+1 : max(end, offset+1)]
	return !w.marker && slices.ContainsFunc(later, func(l *written) bool { return l.visible() && l.key == w.key })
}

func (h *history) stableOffset() Offset {
	stable := Offset(len(h.written))
	for _, p := range h.producers {
		if p.open != nil {
			stable = min(stable, p.open.first)
		}
	}
	return stable
}

func (h *history) checkProducers() {
	if got := h.log.LastStableOffset(h.log.EndOffset()); got != h.stableOffset() {
		h.violation("the last stable offset is %d, and not %d", got, h.stableOffset())
	}
	for id, p := range h.producers {
		unused := p == historyProducer{}
		if got, _ := h.log.Producers().Get(int64(id)); !unused && (got.ProducerEpoch != p.epoch || got.LastSequence != p.sequence-1) {
			h.violation("producer %d has the state %+v, and not %+v", id, got, p)
		}
	}
}

// checkCompacted expects nothing below end that the cleaner could remove. The empty last batch of producer 0 keeps a marker.
func (h *history) checkCompacted(end Offset) {
	hasRecords := map[*transaction]bool{}
	for i, w := range h.written[:end] {
		needed := w.visible() && !w.tombstone && !h.superseded(Offset(i), end)
		if w.marker {
			needed = hasRecords[w.txn] || w.txn.producer == 0
		}
		if !w.gone && !needed {
			h.t.Fatalf("LIVENESS: offset %d, %+v, is never removed", i, *w)
		}
		hasRecords[w.txn] = hasRecords[w.txn] || !w.gone
	}
}
