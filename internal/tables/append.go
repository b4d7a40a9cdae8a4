package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/tables/columns"
	"github.com/quire-log/quire/internal/tables/datafile"
	"github.com/quire-log/quire/internal/tables/iceberg"
)

// fileBytes is the size at which a data file ends.
const fileBytes = 128 << 20

// An appender turns the records of one pass into files.
type appender struct {
	*table
	decoder *decoder
	file    *datafile.Writer // nil before its first row
	added   []iceberg.File

	rows, flawed int64
	broken       bool // a file has failed, so the offsets are ahead of the files
}

func (t *table) newDecoder() *decoder {
	set := &columns.Set{Schemas: t.schemas, Sources: t.state.Sources, Dropped: t.fields.redaction}
	return &decoder{
		topic: t.name, state: &t.state, columns: set, openRegistry: t.Registry, subjects: map[string]bool{}, trusted: t.trustsRegistry,
	}
}

// append commits the records that it could read, also if the next one fails. keeps I1
func (t *table) append(ctx context.Context, found *topic, slice time.Duration) (err error) {
	if err := t.state.check(found); err != nil {
		t.problems = append(t.problems, err)
		return nil
	}
	if t.state.lag(found) == 0 {
		return nil
	}
	a := &appender{table: t, decoder: t.newDecoder()}
	defer func() { err = errors.Join(err, a.closeFile()) }()
	mayWrite, failure := t.findFields(ctx, found, slice)
	if mayWrite {
		failure = t.state.noteTruncation(a.read(ctx, found, slice))
	}
	if a.broken || ctx.Err() != nil {
		return errors.Join(failure, ctx.Err())
	}
	if err := a.endFile(ctx); err != nil {
		return err
	}
	t.schemas, t.state.Sources = a.decoder.columns.Schemas, a.decoder.columns.Sources
	if err := t.commit(ctx, iceberg.Change{Added: a.added}); err != nil {
		return err
	}
	t.done.Rows += a.rows
	t.done.Flawed += a.flawed
	if failure != nil {
		t.stop.Registry = errors.Is(failure, errOtherRegistry)
		t.note(failure)
	} else if t.state.Truncated != "" {
		t.problems = append(t.problems, t.state.check(found))
	}
	return nil
}

func (a *appender) read(ctx context.Context, found *topic, slice time.Duration) error {
	f := fetcher{cluster: a.Cluster, visit: func(partition int32, r logs.Record) error { return a.take(ctx, partition, r) }}
	var spans []*span
	for i, l := range found.logs {
		p := a.state.Partitions[i]
		if p.Next == found.ends[i] {
			continue
		}
		if err := a.checkEpoch(ctx, l, p.Last, found.starts[i]); err != nil {
			return err
		}
		from := p.Next
		if p.Last.End > found.starts[i] { // to see that it is still the same log
			from = p.Last.End - 1
		}
		read := f.add(l, from, found.ends[i])
		read.fresh = p.Next
		spans = append(spans, read)
	}
	began, s := time.Now(), &a.state
	err := f.read(ctx, func() bool {
		return (a.rows > 0 && time.Since(began) > slice) || (a.file != nil && a.file.Size() >= fileBytes)
	})
	for _, read := range spans {
		p := &s.Partitions[read.Partition]
		p.Next = max(p.Next, read.from)
	}
	s.CompleteMs = max(s.CompleteMs, a.done.Complete.UnixMilli())
	if found.compacted && f.sawHole && s.MissedMs == 0 && a.Now().Sub(time.UnixMilli(s.CompleteMs)) > found.tombstonesStay {
		s.MissedMs = s.CompleteMs
	}
	if s.lag(found) == 0 {
		s.CompleteMs = a.Now().Add(-time.Since(began)).UnixMilli()
	}
	return err
}

func (a *appender) take(ctx context.Context, partition int32, r logs.Record) error {
	p, offset := &a.state.Partitions[partition], int64(r.Offset)
	switch {
	case a.erased.Erases(partition, erasedkeys.Position{Offset: r.Offset}, r.Key): // its leader does not know yet. keeps I6
		return nil
	case offset < p.Next:
		return p.check(partition, r)
	case r.Outcome != logs.Committed:
		return nil
	}
	row, err := a.decoder.decode(ctx, partition, r.Record)
	if err != nil {
		return fmt.Errorf("at offset %d of partition %d, %w", offset, partition, err)
	}
	if err := a.write(ctx, row); err != nil {
		a.broken = true
		return err
	}
	p.Next, p.Last = offset+1, markOf(r)
	a.state.HasValues = a.state.HasValues || r.Value != nil
	a.rows++
	if row.Problem != nil {
		a.flawed++
	}
	return nil
}

func (a *appender) write(ctx context.Context, row *columns.Row) (err error) {
	if layout := a.decoder.columns.Layout(); a.file == nil || a.file.Layout != layout {
		if err := a.endFile(ctx); err != nil {
			return err
		}
		if a.file, err = datafile.NewWriter(layout); err != nil {
			return err
		}
	}
	return row.WriteTo(a.file)
}

// endFile keeps I3.
func (a *appender) endFile(ctx context.Context) error {
	if a.file == nil {
		return nil
	}
	now := a.Now().Add(time.Second - 1).Truncate(time.Second)
	f := iceberg.File{Order: int64(len(a.added)) + 1, First: now, Last: now}
	if files := a.stored.Files(); len(files) > 0 {
		f.Order += files[len(files)-1].Order
	}
	uploaded, err := a.file.Upload(ctx, a.stored, f)
	a.added = append(a.added, uploaded...)
	return errors.Join(err, a.closeFile())
}

func (a *appender) closeFile() error {
	file := a.file
	if file == nil {
		return nil
	}
	a.file = nil
	return file.Close()
}
