package mirror

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/transfer"
)

// A Comparison is the result for one partition.
type Comparison struct {
	Topic      string `json:"topic"`
	Partition  int32  `json:"partition"`
	Records    int64  `json:"records"`              // that are equal, without transaction markers
	Behind     int64  `json:"behind"`               // the offsets that the source has after the copy's end
	Expired    int64  `json:"expired"`              // the offsets that the source has before the copy's start
	Difference string `json:"difference,omitempty"` // the first one
}

type comparisonRules struct {
	compacted   bool  // either log may lack the records that later ones have replaced
	onlySurplus bool  // the copy may lack any record, as after an erasure
	end         int64 // the copy has its own records from here on
	rate        *ratelimit.Limiter
}

// A span is a log and its offsets.
type span struct {
	log        transfer.Log
	start, end int64
}

func (s *site) span(ctx context.Context, p client.TopicPartition, v *client.View) (sp span, err error) {
	if sp.log, err = transfer.LogIn(v, p); err == nil {
		sp.start, err = s.quick.ListOffset(ctx, sp.log, client.LogStart)
	}
	if err == nil {
		sp.end, err = s.quick.ListOffset(ctx, sp.log, client.HighWatermark)
	}
	return sp, s.blame(err)
}

// spans reads the copy first, so that it cannot be ahead of the source.
func (l *link) spans(ctx context.Context, p client.TopicPartition, source, target *client.View) (from, to span, err error) {
	if to, err = l.target.span(ctx, p, target); err == nil {
		from, err = l.source.span(ctx, p, source)
	}
	return from, to, err
}

// compare compares the records of a partition. A log cleaner can remove a record after it was read, and its tombstone before that is
// read, so a difference in a compacted log counts only if it is found twice.
func (l *link) compare(
	ctx context.Context, p client.TopicPartition, source, target *client.View, rules comparisonRules,
) (Comparison, error) {
	first, err := l.compareOnce(ctx, p, source, target, rules)
	if err != nil || first.Difference == "" || !rules.compacted {
		return first, err
	}
	second, err := l.compareOnce(ctx, p, source, target, rules)
	if err == nil && second.Difference != "" && second.Difference != first.Difference {
		err = client.Transientf("%s was compacted while it was compared", p)
	}
	return second, err
}

func (l *link) compareOnce(
	ctx context.Context, p client.TopicPartition, source, target *client.View, rules comparisonRules,
) (Comparison, error) {
	from, to, err := l.spans(ctx, p, source, target)
	if err != nil {
		return Comparison{}, err
	}
	start, end := max(from.start, to.start), min(to.end, rules.end)
	w := &walk{
		rules: rules, end: min(end, from.end), unmatched: newUnmatched(),
		original: newCursor(l.source, from.log, start, from.end, rules.rate),
		copied:   newCursor(l.target, to.log, start, to.end, rules.rate),
	}
	w.Topic, w.Partition = p.Topic, p.Partition
	w.Behind, w.Expired = max(from.end-max(end, from.start), 0), max(min(to.start, end)-from.start, 0)
	if err = w.run(ctx); err == nil && w.Difference == "" {
		w.Difference, err = w.unmatched.findAbortedTombstone(ctx, newCursor(l.source, from.log, start, w.end, rules.rate))
	}
	if err != nil {
		return Comparison{}, err
	}
	if w.Difference == "" && from.end < end {
		w.Difference = fmt.Sprintf("the source ends at offset %d, and the copy at %d", from.end, end)
	}
	return w.Comparison, nil
}

// A cursor is at one record of a log.
type cursor struct {
	transfer.RecordReader
	site   *site
	log    transfer.Log
	reader *transfer.LogReader
	record *record.Record // nil at the end
}

func newCursor(s *site, log transfer.Log, from, to int64, rate *ratelimit.Limiter) *cursor {
	reader := s.ReadLog(log, from, to, rate)
	return &cursor{RecordReader: transfer.RecordReader{From: from, Batches: reader.Next}, site: s, log: log, reader: reader}
}

func (c *cursor) advance(ctx context.Context) (err error) {
	c.record, err = c.Next(ctx)
	return c.site.blame(err)
}

// extend lets the cursor read on to the present end of its log.
func (c *cursor) extend(ctx context.Context) (err error) {
	if c.reader.End, err = c.site.quick.ListOffset(ctx, c.log, client.HighWatermark); err == nil && c.record == nil {
		return c.advance(ctx)
	}
	return c.site.blame(err)
}

func (c *cursor) offset() int64 {
	if c.record == nil {
		return math.MaxInt64
	}
	return int64(c.record.Offset)
}

// transaction returns the producer of the record's transaction, or -1.
func (c *cursor) transaction() int64 { return unshifted(c.Producer) }

// unshifted returns a producer's own id. After a reversal, either cluster can have the raised one.
func unshifted(producer int64) int64 { return producer % transfer.ProducerShift }

// equals reports whether two cursors at one offset have the same record.
func (c *cursor) equals(other *cursor) bool {
	return c.Control == other.Control && c.transaction() == other.transaction() && transfer.SameRecord(c.record, other.record)
}

// A walk goes through two logs in offset order.
type walk struct {
	Comparison
	rules            comparisonRules
	end              int64
	original, copied *cursor
	unmatched        *unmatched
}

func (w *walk) run(ctx context.Context) error {
	err := cmp.Or(w.original.advance(ctx), w.copied.advance(ctx))
	for err == nil && w.Difference == "" && min(w.original.offset(), w.copied.offset()) < w.end {
		err = w.step(ctx)
	}
	if err != nil || w.Difference != "" || w.unmatched.none() {
		return err
	}
	// A record that only one log has may have been replaced by one beyond the end.
	err = cmp.Or(w.original.extend(ctx), w.copied.extend(ctx))
	for err == nil && !w.unmatched.none() && (w.original.record != nil || w.copied.record != nil) {
		c := w.first()
		err = cmp.Or(w.unmatched.see(c), c.advance(ctx))
	}
	if first, found := w.unmatched.first(); found {
		w.Difference = first.String()
	}
	return err
}

func (w *walk) first() *cursor {
	if w.copied.offset() < w.original.offset() {
		return w.copied
	}
	return w.original
}

func (w *walk) step(ctx context.Context) error {
	c := w.first()
	if err := w.unmatched.see(c); err != nil {
		return err
	}
	if a, b := w.original, w.copied; a.offset() == b.offset() {
		if !a.equals(b) {
			w.Difference = fmt.Sprintf("the source has another record at offset %d", a.offset())
		} else if !a.Control {
			w.Records++
		}
		return cmp.Or(a.advance(ctx), b.advance(ctx))
	}
	switch one := (single{offset: c.offset(), inCopy: c == w.copied}); {
	case !w.rules.compacted:
		w.Difference = one.String()
	case !c.Control && (one.inCopy || !w.rules.onlySurplus):
		w.unmatched.add(c, one)
	}
	return c.advance(ctx)
}
