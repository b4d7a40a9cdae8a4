package records

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A fieldMapper makes records of the rows of CSV, and takes keys from a field of CSV or JSON.
type fieldMapper struct {
	keyField string
	// These are nil without a subject.
	keyColumns, valueColumns *serde.Columns
}

// open reads the types of the fields from the schemas.
func (m *fieldMapper) open(e *encoder, readsCSV bool) error {
	if e.key != nil && m.keyField != "" {
		columns, err := e.key.Columns()
		if err != nil {
			return fmt.Errorf("subject %s: %w", e.keySubject, err)
		}
		m.keyColumns = &columns
	}
	if e.value != nil && readsCSV {
		columns, err := e.value.Columns()
		if err != nil {
			return fmt.Errorf("subject %s: %w", e.valueSubject, err)
		}
		m.valueColumns = &columns
	}
	return nil
}

// checkHeader fails if the key's column is missing.
func (m *fieldMapper) checkHeader(t *csvTable) error {
	if m.keyField == "" || slices.Contains(t.names, m.keyField) {
		return nil
	}
	hint := command.DidYouMean(t.names, m.keyField)
	if hint == "" {
		hint = "; it has " + units.Some(t.names)
	}
	return fmt.Errorf("the header has no column %q%s", m.keyField, command.Printable(hint))
}

// fromRow returns a record whose value is a JSON object with the columns in their order. Without a schema, each cell is a string:
// a guess would turn the postcode 01234 into a number, and give one column several types.
func (m *fieldMapper) fromRow(t *csvTable, cells []string) (*kgo.Record, error) {
	r := &kgo.Record{Value: []byte{'{'}}
	decimalComma := t.separator == ';'
	for i, name := range t.names {
		column := serde.Column{Text: true}
		if m.valueColumns != nil {
			column = m.valueColumns.Fields[name]
		}
		if err := checkNumber(cells[i], name, column, decimalComma); err != nil {
			return nil, err
		}
		if value := cellJSON(cells[i], column, decimalComma); name != "" && value != nil {
			if len(r.Value) > 1 {
				r.Value = append(r.Value, ',')
			}
			r.Value = append(append(orderedjson.AppendString(r.Value, name), ':'), value...)
		}
	}
	r.Value = append(r.Value, '}')
	if m.keyField == "" {
		return r, nil
	}
	cell := cells[slices.Index(t.names, m.keyField)]
	if strings.TrimSpace(cell) == "" {
		return nil, fmt.Errorf("the key's column %q is empty", m.keyField)
	}
	if r.Key = []byte(cell); m.keyColumns != nil {
		column, _ := m.keyColumn()
		if err := checkNumber(cell, m.keyField, column, decimalComma); err != nil {
			return nil, err
		}
		r.Key = m.keyJSON(cell, decimalComma)
	}
	return r, nil
}

// keyColumn returns the type of the key's cell. isField means that the key's schema is a record with that field.
func (m *fieldMapper) keyColumn() (_ serde.Column, isField bool) {
	if column, isField := m.keyColumns.Fields[m.keyField]; isField {
		return column, true
	}
	return m.keyColumns.Root, false
}

// keyJSON returns the input of the key's encoder: the cell's value, or an object with it.
func (m *fieldMapper) keyJSON(cell string, decimalComma bool) []byte {
	column, isField := m.keyColumn()
	value := cellJSON(cell, column, decimalComma)
	if !isField {
		return value
	}
	return slices.Concat([]byte("{"), orderedjson.AppendString(nil, m.keyField), []byte(":"), value, []byte("}"))
}

// checkNumber refuses a cell that its column would take, but perhaps as another number than the spreadsheet had.
func checkNumber(cell, name string, column serde.Column, decimalComma bool) error {
	switch number := strings.TrimSpace(cell); {
	case !column.Number || column.Text:
	case decimalComma && groupedDigits().MatchString(number):
		return fmt.Errorf("%s in column %q is ambiguous in a file with semicolons: write %s or %s",
			number, name, strings.Replace(number, ".", "", 1), strings.Replace(number, ".", ",", 1))
	case !column.Float && lacksDigits(number):
		return fmt.Errorf("%s in column %q looks rounded by a spreadsheet: "+
			"format the column as text or as a number with all its digits, and export it again", number, name)
	}
	return nil
}

// scientificNumber matches how spreadsheets shorten a number, and has its decimals and its exponent. Programs that write an exact
// number with an exponent use a small e, or no plus sign.
var scientificNumber = lazy.Regexp(`^[+-]?\d+(?:[.,](\d+))?E\+(\d+)$`)

// lacksDigits reports whether a number has the form of scientificNumber, and its exponent stands for digits that are not written.
func lacksDigits(number string) bool {
	parts := scientificNumber().FindStringSubmatch(number)
	if parts == nil {
		return false
	}
	exponent, err := strconv.Atoi(parts[2])
	return err != nil || exponent > len(parts[1])
}

// groupedDigits matches a number whose point may separate thousands, as it does where the comma is the decimal sign.
var groupedDigits = lazy.Regexp(`^[+-]?[1-9]\d{0,2}\.\d{3}$`)

// spreadsheetNumber has the sign, and the rest without leading zeros.
var spreadsheetNumber = lazy.Regexp(`^(?:\+|(-))?0*((?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?)$`)

// cellJSON converts a cell to the type of its column. It returns nil if the field is to be left out.
func cellJSON(cell string, column serde.Column, decimalComma bool) []byte {
	trimmed := strings.TrimSpace(cell)
	empty := cell == "" || (trimmed == "" && !column.Text)
	switch {
	case empty && column.Nullable:
		return []byte("null")
	case empty && column.Optional:
		return nil
	case column.Text:
	case column.Boolean && (strings.EqualFold(trimmed, "true") || strings.EqualFold(trimmed, "false")):
		return []byte(strings.ToLower(trimmed))
	case column.Nested && (strings.HasPrefix(trimmed, "{") || strings.HasPrefix(trimmed, "[")) && json.Valid([]byte(trimmed)):
		return []byte(trimmed)
	case column.Number:
		if decimalComma {
			trimmed = strings.Replace(trimmed, ",", ".", 1)
		}
		if parts := spreadsheetNumber().FindStringSubmatch(trimmed); parts != nil {
			return []byte(parts[1] + parts[2])
		}
	}
	return orderedjson.AppendString(nil, cell)
}

// fromLine returns a record whose value is a line of JSON. Its key is the text of a string, or the JSON of another type.
func (m *fieldMapper) fromLine(line []byte) (*kgo.Record, error) {
	field, err := findField(line, m.keyField)
	if err != nil {
		return nil, err
	}
	var text string
	isString := field[0] == '"' && json.Unmarshal(field, &text) == nil
	if !isString {
		text = string(field)
	}
	switch {
	case text == "" || string(field) == "null":
		return nil, fmt.Errorf("the key's field %q is %s", m.keyField, field)
	case m.keyColumns == nil:
		return &kgo.Record{Key: []byte(text), Value: line}, nil
	}
	return &kgo.Record{Key: m.keyJSON(text, false), Value: line}, nil
}

// findField returns the compact JSON of a member. A name with dots that is no member's is a path.
func findField(object []byte, name string) ([]byte, error) {
	for rest := name; ; {
		var members map[string]json.RawMessage
		err := json.Unmarshal(object, &members)
		if errors.As(err, new(*json.SyntaxError)) {
			return nil, fmt.Errorf("it is not JSON: %w; for CSV, add --csv", err)
		}
		if value, ok := members[rest]; ok {
			var compact bytes.Buffer
			err := json.Compact(&compact, value)
			return compact.Bytes(), err
		}
		outer, inner, isPath := strings.Cut(rest, ".")
		if !isPath || members[outer] == nil {
			hint := command.DidYouMean(slices.Sorted(maps.Keys(members)), outer)
			return nil, fmt.Errorf("the key's field %q is missing%s", name, command.Printable(hint))
		}
		object, rest = members[outer], inner
	}
}
