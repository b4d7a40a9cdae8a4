package table

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/spool"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// ColumnsMax bounds the columns of an export. It is what spreadsheets open.
const ColumnsMax = 16384

// An Export writes records as the rows of a table.
//
// If the fields are named, it writes each row at once. Otherwise any record may add a column, so it keeps the rows until Finish.
type Export struct {
	writeLine       func(string) error
	parts           []string
	fields          []string
	formatter       Formatter
	hasFixedColumns bool

	columns []string       // as they are written
	indexes map[string]int // in columns
	found   []bool         // for each of fields, whether some record has had it
	rows    int
	row     []string
	kept    spool.Spool // each row as its number of cells, its length and its text
}

// NewExport returns an Export of the named parts of records, and then of the named fields of their values.
// Without fields, the part "value" stands for all of them.
func NewExport(writeLine func(string) error, parts, fields []string) (*Export, error) {
	e := &Export{writeLine: writeLine, parts: parts, fields: fields, indexes: map[string]int{}, found: make([]bool, len(fields))}
	others := slices.DeleteFunc(slices.Clone(parts), func(part string) bool { return part == "value" })
	for _, part := range others {
		e.indexOf(recordPrefix + part)
	}
	if len(fields) == 0 && len(others) < len(parts) {
		return e, nil
	}
	e.parts, e.hasFixedColumns = others, true
	for _, field := range fields {
		e.columns = append(e.columns, textCell(field))
	}
	return e, e.writeLine(strings.Join(e.columns, ","))
}

func (e *Export) indexOf(column string) int {
	i, ok := e.indexes[column]
	if !ok {
		i = len(e.columns)
		e.columns, e.indexes[column] = append(e.columns, column), i
	}
	return i
}

// Add writes or keeps the row of a record.
func (e *Export) Add(s *Source) error {
	e.rows++
	e.row = append(e.row[:0], make([]string, len(e.columns))...)
	for _, cell := range e.formatter.Cells(s, e.parts) {
		if i := e.indexOf(cell.Column); i < len(e.row) {
			e.row[i] = cell.Text
		} else {
			e.row = append(e.row, cell.Text)
		}
	}
	if len(e.columns) > ColumnsMax {
		return fmt.Errorf("the values have more than %d different fields: choose some with --fields", ColumnsMax)
	}
	if e.hasFixedColumns {
		if err := e.addFields(s); err != nil {
			return err
		}
		return e.writeLine(strings.Join(e.row, ","))
	}
	line := strings.Join(e.row, ",")
	sizes := binary.AppendUvarint(binary.AppendUvarint(nil, uint64(max(len(e.row), 1))), uint64(len(line)))
	_, err := e.kept.Write(append(sizes, line...))
	return err
}

// addFields fills the last cells of the row. Those of a tombstone stay empty.
func (e *Export) addFields(s *Source) error {
	if len(e.fields) == 0 || s.Value.Bytes == nil {
		return nil
	}
	f := &e.formatter
	if !f.parseValue(s) || f.tape.Kind(jsontape.Root) < orderedjson.Array {
		return fmt.Errorf("the value at offset %d of partition %d has no fields, since it does not decode to a JSON object: "+
			"give --format, pass over such records with --where, or leave out --fields", s.Offset, s.Partition)
	}
	cells := e.row[len(e.row)-len(e.fields):]
	for i, field := range e.fields {
		if v, ok := f.find(jsontape.Root, field); ok {
			cells[i], e.found[i] = f.jsonCell(v), true
		}
	}
	return nil
}

// Unknown returns the named fields that none of the records has had.
func (e *Export) Unknown() (fields []string) {
	for i, found := range e.found {
		if !found && e.rows > 0 {
			fields = append(fields, e.fields[i])
		}
	}
	return fields
}

// Finish writes the rows that were kept, and frees them.
func (e *Export) Finish() (err error) {
	defer func() { err = errors.Join(err, e.kept.Close()) }()
	if e.hasFixedColumns || len(e.columns) == 0 {
		return nil
	}
	if err := e.writeLine(strings.Join(e.columns, ",")); err != nil {
		return err
	}
	kept := bufio.NewReader(e.kept.Reader())
	for range e.rows {
		cells, cellsErr := binary.ReadUvarint(kept)
		size, sizeErr := binary.ReadUvarint(kept)
		if err := errors.Join(cellsErr, sizeErr); err != nil {
			return err
		}
		line := make([]byte, size)
		if _, err := io.ReadFull(kept, line); err != nil {
			return err
		}
		if err := e.writeLine(string(line) + strings.Repeat(",", len(e.columns)-int(cells))); err != nil {
			return err
		}
	}
	return nil
}
