package repartition

import (
	"bytes"
	"container/heap"
	"context"
	"errors"
	"slices"

	"github.com/twmb/franz-go/pkg/kerr"
	"github.com/twmb/franz-go/pkg/kgo"
)

// readBytes is shared by the records that wait for their turn in all partitions.
const readBytes = 48 << 20

// A cursor is the rest of a source partition: first its fetched records, then its span.
type cursor struct {
	span
	records []*kgo.Record
	batches []batch // of the last page, without those that lastMark has passed
	passed  mark
}

// position is the first offset that has not been taken.
func (c *cursor) position() int64 {
	if len(c.records) > 0 {
		return c.records[0].Offset
	}
	return c.from
}

// A merge reads all partitions, each in its order, and takes the oldest of their next records. That keeps the target's segments and
// time lookups useful, and limits what a group reads twice. It is a heap of the cursors that have records.
type merge struct {
	*job
	all, waiting []*cursor
	share        int  // of readBytes, for each cursor
	passedGap    bool // a page had offsets without a record
}

func (m *merge) Len() int      { return len(m.waiting) }
func (m *merge) Swap(a, b int) { m.waiting[a], m.waiting[b] = m.waiting[b], m.waiting[a] }
func (m *merge) Push(c any)    { m.waiting = append(m.waiting, c.(*cursor)) }

func (m *merge) Pop() any {
	m.waiting = m.waiting[:len(m.waiting)-1]
	return nil
}

func (m *merge) Less(a, b int) bool {
	x, y := m.waiting[a].records[0], m.waiting[b].records[0]
	if !x.Timestamp.Equal(y.Timestamp) {
		return x.Timestamp.Before(y.Timestamp)
	}
	return x.Partition < y.Partition
}

func (j *job) newMerge(ctx context.Context, ends []int64) (*merge, error) {
	m := &merge{job: j}
	for p, end := range ends {
		if from := j.state.Positions[p]; from < end {
			m.all = append(m.all, &cursor{span: span{topic: j.source, partition: p, from: from, to: end}, passed: j.state.Marks[p]})
		}
	}
	for _, c := range m.all {
		m.share = j.readBytes / len(m.all)
		if err := m.fill(ctx, c); err != nil {
			return nil, err
		} else if len(c.records) > 0 {
			heap.Push(m, c)
		}
	}
	return m, nil
}

// take returns the next record of a merge that is not empty.
func (m *merge) take(ctx context.Context) (*kgo.Record, error) {
	c := m.waiting[0]
	r := c.records[0]
	c.records[0], c.records = nil, c.records[1:]
	if err := m.fill(ctx, c); err != nil {
		return nil, err
	} else if len(c.records) == 0 {
		heap.Pop(m)
	} else {
		heap.Fix(m, 0)
	}
	return r, nil
}

// skipTo drops a cursor's records before an offset, and reports whether it has one there.
func (m *merge) skipTo(ctx context.Context, c *cursor, offset int64) (bool, error) {
	for {
		for len(c.records) > 0 && c.records[0].Offset < offset {
			c.records = c.records[1:]
		}
		if len(c.records) > 0 || c.from >= c.to {
			return len(c.records) > 0 && c.records[0].Offset == offset, nil
		}
		if err := m.fill(ctx, c); err != nil {
			return false, err
		}
	}
}

// fill gives a cursor records, unless it is at its end.
func (m *merge) fill(ctx context.Context, c *cursor) error {
	for len(c.records) == 0 && c.from < c.to {
		p, err := m.fetch(ctx, c.span, min(m.share/4+1, fetchBytesMax)) // decoded records are a few times larger
		if errors.Is(err, kerr.OffsetOutOfRange) {                      // keeps I6
			return m.lost(c.partition, c.from)
		} else if err != nil {
			return err
		}
		m.passedGap = m.passedGap || p.gap
		before := c.lastMark()
		if n := len(p.batches); n > 0 && p.batches[n-1].Epoch != before.Epoch { // the page may be of a log that has diverged
			if err := m.checkMarks(ctx, map[int]mark{c.partition: before}); err != nil {
				return err
			}
		}
		c.records, c.from, c.batches = p.records, p.next, p.batches
		if p.memory > m.share {
			c.shrink(m.share)
		}
	}
	return nil
}

// shrink keeps copies of the first records, so that the page is freed. The others are fetched again. keeps I7
func (c *cursor) shrink(memory int) {
	var kept []*kgo.Record
	for _, r := range c.records {
		if memory -= size(r) + recordOverhead; memory < 0 && len(kept) > 0 {
			c.from = r.Offset
			break
		}
		r = &kgo.Record{Key: bytes.Clone(r.Key), Value: bytes.Clone(r.Value), Headers: slices.Clone(r.Headers), Timestamp: r.Timestamp, Partition: r.Partition, Offset: r.Offset}
		for i, h := range r.Headers {
			r.Headers[i].Value = bytes.Clone(h.Value)
		}
		kept = append(kept, r)
	}
	c.records = kept
	c.batches = slices.Clone(slices.DeleteFunc(c.batches, func(b batch) bool { return b.base >= c.from }))
}

// size is at least what a record adds to a batch.
func size(r *kgo.Record) int {
	const recordFraming, headerFraming = 36, 10
	n := recordFraming + len(r.Key) + len(r.Value)
	for _, h := range r.Headers {
		n += headerFraming + len(h.Key) + len(h.Value)
	}
	return n
}
