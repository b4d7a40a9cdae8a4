package datafile

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"

	"github.com/parquet-go/parquet-go"

	"github.com/quire-log/quire/internal/tables/iceberg"
)

// readBytes is the size of one read from the store. A smaller file is read whole.
const readBytes = 1 << 20

// A Place says which record a row is.
type Place struct {
	Partition int32
	Offset    int64
	Timestamp int64 // in ms; -1 if the row has none
	Key       []byte
	KeyText   []byte // the column _key
}

// A Group is a row group of a file that is being read.
type Group struct {
	file  string
	bytes int64
	parquet.RowGroup
}

type storedFile struct {
	ctx   context.Context
	table *iceberg.Table
	iceberg.File
}

func (f storedFile) ReadAt(p []byte, pos int64) (int, error) {
	if pos >= f.Size {
		return 0, io.EOF
	}
	part := p[:min(int64(len(p)), f.Size-pos)]
	if err := f.table.ReadAt(f.ctx, f.File, part, pos); err != nil {
		return 0, err
	}
	if len(part) < len(p) {
		return len(part), io.EOF
	}
	return len(part), nil
}

// Open returns the row groups of a file. ctx also applies to reading them.
func Open(ctx context.Context, t *iceberg.Table, f iceberg.File) (groups []Group, _ error) {
	var content io.ReaderAt = storedFile{ctx, t, f}
	if f.Size <= readBytes {
		whole := make([]byte, f.Size)
		if err := t.ReadAt(ctx, f, whole, 0); err != nil {
			return nil, err
		}
		content = bytes.NewReader(whole)
	}
	file, err := parquet.OpenFile(content, f.Size,
		parquet.SkipPageIndex(true), parquet.SkipBloomFilters(true), parquet.ReadBufferSize(readBytes))
	if err != nil {
		return nil, fmt.Errorf("reading %s: %w", f.Key, err)
	}
	var rows int64
	for i, g := range file.RowGroups() {
		groups = append(groups, Group{f.Key, file.Metadata().RowGroups[i].TotalByteSize, g})
		rows += g.NumRows()
		if g.NumRows() < 0 || len(g.ColumnChunks()) < FixedLeaves {
			return nil, fmt.Errorf("%s is damaged: it lacks columns", f.Key)
		}
	}
	if rows != f.Rows {
		return nil, fmt.Errorf("%s is damaged: it has %d rows instead of %d", f.Key, rows, f.Rows)
	}
	return groups, nil
}

// eachPage visits the values of a leaf, with the index of the row at which they begin. They are valid only during the visit.
func (g Group) eachPage(leaf int, visit func(row int, values []parquet.Value) error) error {
	pages := g.ColumnChunks()[leaf].Pages()
	defer pages.Close()
	var values []parquet.Value
	for row := int64(0); row < g.NumRows(); {
		page, err := pages.ReadPage()
		if err != nil {
			return fmt.Errorf("reading %s: %w", g.file, err)
		}
		values = slices.Grow(values[:0], int(page.NumValues()))[:page.NumValues()]
		n, err := page.Values().ReadValues(values)
		switch {
		case err != nil && !errors.Is(err, io.EOF):
			return fmt.Errorf("reading %s: %w", g.file, err)
		case n < len(values) || row+page.NumRows() > g.NumRows():
			return fmt.Errorf("%s is damaged: a page has another number of values than it declares", g.file)
		}
		err = visit(int(row), values)
		row += page.NumRows()
		parquet.Release(page)
		if err != nil {
			return err
		}
	}
	return nil
}

// Places returns that of each row.
func (g Group) Places() ([]Place, error) {
	places := make([]Place, g.NumRows())
	var keys []byte
	keep := func(v parquet.Value) []byte {
		if keys == nil || len(keys)+len(v.ByteArray()) > cap(keys) {
			keys = make([]byte, 0, pageBytes)
		}
		keys = append(keys, v.ByteArray()...)
		return keys[len(keys)-len(v.ByteArray()):]
	}
	setters := []func(*Place, parquet.Value){
		PartitionLeaf: func(p *Place, v parquet.Value) { p.Partition = v.Int32() },
		OffsetLeaf:    func(p *Place, v parquet.Value) { p.Offset = v.Int64() },
		TimestampLeaf: func(p *Place, v parquet.Value) {
			p.Timestamp = -1
			if !v.IsNull() {
				p.Timestamp = v.Int64() / 1000
			}
		},
		KeyLeaf: func(p *Place, v parquet.Value) {
			if !v.IsNull() {
				p.Key = keep(v)
				p.KeyText = p.Key
			}
		},
		RawKeyLeaf: func(p *Place, v parquet.Value) {
			if !v.IsNull() {
				p.Key = keep(v)
			}
		},
	}
	for leaf, set := range setters {
		err := g.eachPage(leaf, func(row int, values []parquet.Value) error {
			for i, v := range values {
				set(&places[row+i], v)
			}
			return nil
		})
		if err != nil {
			return nil, err
		}
	}
	return places, nil
}

// Copy adds the rows of a group that has the writer's schema, but for those that leftOut marks. That may be nil. keeps I2
func (w *Writer) Copy(g Group, leftOut []bool) error {
	if len(g.ColumnChunks()) != w.LeafCount {
		return fmt.Errorf("%s is damaged: it has other columns than its schema", g.file)
	}
	if err := w.makeRoom(g.NumRows(), g.bytes); err != nil {
		return err
	}
	for leaf := range w.LeafCount {
		err := g.eachPage(leaf, func(row int, values []parquet.Value) error {
			if leftOut != nil {
				values = withoutRows(values, leftOut[row:])
			}
			return w.writeValues(leaf, values)
		})
		if err != nil {
			return err
		}
	}
	rows := g.NumRows()
	for _, isLeftOut := range leftOut {
		if isLeftOut {
			rows--
		}
	}
	w.rows += rows
	w.groupRows += rows
	w.groupBytes += g.bytes
	return nil
}

func withoutRows(values []parquet.Value, leftOut []bool) []parquet.Value {
	row, kept := -1, values[:0]
	for _, v := range values {
		if v.RepetitionLevel() == 0 {
			row++
		}
		if !leftOut[row] {
			kept = append(kept, v)
		}
	}
	return kept
}
