package comparing

import (
	"cmp"
	"context"
	"fmt"
	"math"

	"github.com/quire-log/quire/internal/base/ratelimit"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/mirror"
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

type ComparisonRules struct {
	Compacted   bool  // either log may lack the records that later ones have replaced
	OnlySurplus bool  // the copy may lack any record, as after an erasure
	End         int64 // the copy has its own records from here on
	Rate        *ratelimit.Limiter
}

// A Span is a log and its offsets.
type Span struct {
	Log        transfer.Log
	Start, End int64
}

func SpanOf(ctx context.Context, s *mirror.Site, p client.TopicPartition, v *client.View) (sp Span, err error) {
	if sp.Log, err = transfer.LogIn(v, p); err == nil {
		sp.Start, err = s.Quick.ListOffset(ctx, sp.Log, client.LogStart)
	}
	if err == nil {
		sp.End, err = s.Quick.ListOffset(ctx, sp.Log, client.HighWatermark)
	}
	return sp, s.Blame(err)
}

// spans reads the copy first, so that it cannot be ahead of the source.
func spans(ctx context.Context, l *mirror.Link, p client.TopicPartition, source, target *client.View) (from, to Span, err error) {
	if to, err = SpanOf(ctx, l.Target, p, target); err == nil {
		from, err = SpanOf(ctx, l.Source, p, source)
	}
	return from, to, err
}

// ComparePartition compares the records of a partition. A log cleaner can remove a record after it was read, and its tombstone
// before that is read, so a difference in a compacted log counts only if it is found twice.
func ComparePartition(
	ctx context.Context, l *mirror.Link, p client.TopicPartition, source, target *client.View, rules ComparisonRules,
) (Comparison, error) {
	first, err := compareOnce(ctx, l, p, source, target, rules)
	if err != nil || first.Difference == "" || !rules.Compacted {
		return first, err
	}
	second, err := compareOnce(ctx, l, p, source, target, rules)
	if err == nil && second.Difference != "" && second.Difference != first.Difference {
		err = client.Transientf("%s was compacted while it was compared", p)
	}
	return second, err
}

func compareOnce(
	ctx context.Context, l *mirror.Link, p client.TopicPartition, source, target *client.View, rules ComparisonRules,
) (Comparison, error) {
	from, to, err := spans(ctx, l, p, source, target)
	if err != nil {
		return Comparison{}, err
	}
	start, end := max(from.Start, to.Start), min(to.End, rules.End)
	w := &walk{
		rules: rules, end: min(end, from.End), unmatched: newUnmatched(),
		original: NewCursor(l.Source, from.Log, start, from.End, rules.Rate),
		copied:   NewCursor(l.Target, to.Log, start, to.End, rules.Rate),
	}
	w.Topic, w.Partition = p.Topic, p.Partition
	w.Behind, w.Expired = max(from.End-max(end, from.Start), 0), max(min(to.Start, end)-from.Start, 0)
	if err = w.run(ctx); err == nil && w.Difference == "" {
		w.Difference, err = w.unmatched.findAbortedTombstone(ctx, NewCursor(l.Source, from.Log, start, w.end, rules.Rate))
	}
	if err != nil {
		return Comparison{}, err
	}
	if w.Difference == "" && from.End < end {
		w.Difference = fmt.Sprintf("the source ends at offset %d, and the copy at %d", from.End, end)
	}
	return w.Comparison, nil
}

// A Cursor is at one record of a log.
type Cursor struct {
	transfer.RecordReader
	site   *mirror.Site
	Log    transfer.Log
	reader *transfer.LogReader
	Record *record.Record // nil at the end
}

func NewCursor(s *mirror.Site, log transfer.Log, from, to int64, rate *ratelimit.Limiter) *Cursor {
	reader := s.ReadLog(log, from, to, rate)
	return &Cursor{RecordReader: transfer.RecordReader{From: from, Batches: reader.Next}, site: s, Log: log, reader: reader}
}

func (c *Cursor) Advance(ctx context.Context) (err error) {
	c.Record, err = c.Next(ctx)
	return c.site.Blame(err)
}

// extend lets the cursor read on to the present end of its log.
func (c *Cursor) extend(ctx context.Context) (err error) {
	if c.reader.End, err = c.site.Quick.ListOffset(ctx, c.Log, client.HighWatermark); err == nil && c.Record == nil {
		return c.Advance(ctx)
	}
	return c.site.Blame(err)
}

func (c *Cursor) Offset() int64 {
	if c.Record == nil {
		return math.MaxInt64
	}
	return int64(c.Record.Offset)
}

// transaction returns the producer of the record's transaction, or -1.
func (c *Cursor) transaction() int64 { return unshifted(c.Producer) }

// unshifted returns a producer's own id. After a reversal, either cluster can have the raised one.
func unshifted(producer int64) int64 { return producer % transfer.ProducerShift }

// equals reports whether two cursors at one offset have the same record.
func (c *Cursor) equals(other *Cursor) bool {
	return c.Control == other.Control && c.transaction() == other.transaction() && transfer.SameRecord(c.Record, other.Record)
}

// A walk goes through two logs in offset order.
type walk struct {
	Comparison
	rules            ComparisonRules
	end              int64
	original, copied *Cursor
	unmatched        *unmatched
}

func (w *walk) run(ctx context.Context) error {
	err := cmp.Or(w.original.Advance(ctx), w.copied.Advance(ctx))
	for err == nil && w.Difference == "" && min(w.original.Offset(), w.copied.Offset()) < w.end {
		err = w.step(ctx)
	}
	if err != nil || w.Difference != "" || w.unmatched.none() {
		return err
	}
	// A record that only one log has may have been replaced by one beyond the end.
	err = cmp.Or(w.original.extend(ctx), w.copied.extend(ctx))
	for err == nil && !w.unmatched.none() && (w.original.Record != nil || w.copied.Record != nil) {
		c := w.first()
		err = cmp.Or(w.unmatched.see(c), c.Advance(ctx))
	}
	if first, found := w.unmatched.first(); found {
		w.Difference = first.String()
	}
	return err
}

func (w *walk) first() *Cursor {
	if w.copied.Offset() < w.original.Offset() {
		return w.copied
	}
	return w.original
}

func (w *walk) step(ctx context.Context) error {
	c := w.first()
	if err := w.unmatched.see(c); err != nil {
		return err
	}
	if a, b := w.original, w.copied; a.Offset() == b.Offset() {
		if !a.equals(b) {
			w.Difference = fmt.Sprintf("the source has another record at offset %d", a.Offset())
		} else if !a.Control {
			w.Records++
		}
		return cmp.Or(a.Advance(ctx), b.Advance(ctx))
	}
	switch one := (single{offset: c.Offset(), inCopy: c == w.copied}); {
	case !w.rules.Compacted:
		w.Difference = one.String()
	case !c.Control && (one.inCopy || !w.rules.OnlySurplus):
		w.unmatched.add(c, one)
	}
	return c.Advance(ctx)
}
