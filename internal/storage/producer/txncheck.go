package producer

import (
	"fmt"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/index"
)

// A TxnIndexChecker compares the transaction indexes of a partition with its batches. Give it each segment's batches in
// order, and call EndSegment after each segment.
type TxnIndexChecker struct {
	LogStart Offset // batches below it need no entry

	open    map[int64]Offset // by producer: the first data of its open transaction
	commits map[int64]Offset // by producer: its last commit marker
	aborts  []seenAbort      // of the current segment
	reader  record.Reader
}

// A seenAbort is an abort marker and the bounds of its index entry. They are bounds because retention and compaction
// may have removed the beginning of any transaction.
type seenAbort struct {
	producerID         int64
	marker             Offset
	firstMin, firstMax Offset
	stableMax          Offset
}

// Add takes the next batch. Only a control batch must be whole; the header of any other is enough.
func (c *TxnIndexChecker) Add(e record.Entry) {
	if e.Magic() != 2 || !e.Batch().HasProducer() {
		return
	}
	if c.open == nil {
		c.open, c.commits = map[int64]Offset{}, map[int64]Offset{}
	}
	b := e.Batch()
	id, at := b.ProducerID(), b.BaseOffset()
	first, open := c.open[id]
	if !b.IsControl() {
		if !open && b.IsTransactional() && b.Count() > 0 && b.LastOffset() >= c.LogStart {
			c.open[id] = at
		}
		return
	}
	m, ok, _ := readMarker(b, &c.reader) // recovery skips an unreadable marker too
	if !ok {
		return
	}
	delete(c.open, id)
	if m.commit {
		c.commits[id] = at
		return
	}
	a := seenAbort{producerID: id, marker: at, firstMin: c.commits[id], firstMax: at, stableMax: at + 1}
	if open {
		a.firstMax = first
	}
	for _, other := range c.open {
		a.stableMax = min(a.stableMax, other)
	}
	c.aborts = append(c.aborts, a)
}

// Entries returns a correct .txnindex for the batches of the current segment.
func (c *TxnIndexChecker) Entries() (entries []index.AbortedTxn) {
	for _, a := range c.aborts {
		if a.firstMax < a.marker {
			entries = append(entries, index.AbortedTxn{
				ProducerID: a.producerID, FirstOffset: a.firstMax, LastOffset: a.marker, LastStableOffset: a.stableMax,
			})
		}
	}
	return entries
}

// SkipSegment ends a segment without checking its .txnindex.
func (c *TxnIndexChecker) SkipSegment() { c.aborts = nil }

// EndSegment checks the entries of the segment's .txnindex; a missing file has none. It returns the first disagreement
// and the number of the entry where it is.
func (c *TxnIndexChecker) EndSegment(entries []index.AbortedTxn) (n int, err error) {
	aborts := c.aborts
	c.aborts = nil
	for _, a := range aborts {
		if n == len(entries) || entries[n].LastOffset > a.marker {
			if a.firstMax < a.marker {
				return n, fmt.Errorf("no entry for the aborted transaction of producer %d at offsets %d to %d",
					a.producerID, a.firstMax, a.marker)
			}
			continue
		}
		e := entries[n]
		if e.LastOffset < a.marker {
			break
		}
		if e.ProducerID != a.producerID || e.FirstOffset < a.firstMin || e.FirstOffset > a.firstMax ||
			e.LastStableOffset > a.stableMax {
			return n, fmt.Errorf("the entry for the abort at offset %d has producer %d, "+
				"first offset %d and last stable offset %d; the log has %d, %d and %d",
				a.marker, e.ProducerID, e.FirstOffset, e.LastStableOffset, a.producerID, a.firstMax, a.stableMax)
		}
		n++
	}
	if n < len(entries) {
		return n, fmt.Errorf("an entry ends at offset %d, where the log has no abort marker", entries[n].LastOffset)
	}
	return n, nil
}
