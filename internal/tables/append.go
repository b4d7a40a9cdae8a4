package tables

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/quire-log/quire/internal/client/logs"
	"github.com/quire-log/quire/internal/erase/erasedkeys"
	"github.com/quire-log/quire/internal/serde"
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
	set := &columns.Set{Schemas: t.schemas, Sources: t.state.Sources, Dropped: t.redaction}
	return &decoder{topic: t.name, state: &t.state, columns: set, openRegistry: t.Registry, subjects: map[string]bool{}}
}

// append commits the records that it could read, also if it then fails. keeps I1
func (t *table) append(ctx context.Context, found *topic, slice time.Duration) (err error) {
	if t.state.lag(found) == 0 {
		return nil
	}
	if err := t.findFields(ctx, found); err != nil {
		return err
	}
	a := &appender{table: t, decoder: t.newDecoder()}
	defer func() { err = errors.Join(err, a.closeFile()) }()
	failure := a.read(ctx, found, slice)
	if a.broken {
		return failure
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
	return failure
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
		spans = append(spans, f.add(l, from, found.ends[i]))
	}
	began := time.Now()
	err := f.read(ctx, func() bool {
		return (a.rows > 0 && time.Since(began) > slice) || (a.file != nil && a.file.Size() >= fileBytes)
	})
	for _, s := range spans {
		p := &a.state.Partitions[s.Partition]
		p.Next = max(p.Next, s.from)
	}
	return err
}

func (a *appender) take(ctx context.Context, partition int32, r logs.Record) error {
	p, offset := &a.state.Partitions[partition], int64(r.Offset)
	isErased := a.erased.Erases(partition, erasedkeys.Position{Offset: r.Offset}, r.Key) // its leader may not know yet. keeps I6
	if offset < p.Next {
		if isErased || p.fits(r) {
			return nil
		}
		return a.noteTruncation("%s-%d was truncated, and has another record at offset %d now", a.name, partition, offset)
	}
	if r.Outcome != logs.Committed || isErased {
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
	p.Next, p.Last, a.state.Started = offset+1, markOf(r), true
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

var errAllFound = errors.New("all fields are found")

// findFields reads ahead until each field to drop or set has occurred, because a misspelt one would remove nothing. keeps I8
func (t *table) findFields(ctx context.Context, found *topic) error {
	if t.redaction == nil || t.state.FieldsFound {
		return nil
	}
	d, values := t.newDecoder(), 0
	f := fetcher{cluster: t.Cluster, visit: func(_ int32, r logs.Record) error {
		field := d.field(r.Record, false)
		if r.Outcome != logs.Committed || len(field.Data) == 0 {
			return nil
		}
		values++
		if err := d.redact(ctx, &field); err != nil && !errors.Is(err, serde.ErrUnreadable) {
			return err
		}
		if t.redaction.Unmatched() == "" {
			return errAllFound
		}
		return nil
	}}
	for i, l := range found.logs {
		f.add(l, t.state.Partitions[i].Next, found.ends[i])
	}
	err := f.read(ctx, nil)
	switch {
	case errors.Is(err, errAllFound):
		t.state.FieldsFound = true
		return nil
	case err == nil && values > 0:
		return stoppedf("no value was written, because %s. Correct --drop or --set", t.redaction.Unmatched())
	}
	return err
}
