package table

import (
	"encoding/json"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// A column converts its cells to the JSON of one field.
type column struct {
	index       int
	name, field string
	typ         serde.Column

	mark           decision[byte] // the decimal mark
	assumesPoint   bool
	usedAssumption bool // a cell was read by assumesPoint alone
	currency       decision[rune]
	format         decision[DateFormat]
	zone           *time.Location
}

// A decision is how a whole column is read. An option has made it if it has a value but no line.
type decision[T comparable] struct {
	value T
	line  int // of the first cell that showed the value
	cell  string
}

// add takes what a cell shows, and reports whether that agrees with the earlier cells. The zero value shows nothing.
func (d *decision[T]) add(shown T, cell string, line int) bool {
	var nothing T
	if shown != nothing && d.value == nothing {
		*d = decision[T]{shown, line, strings.Clone(cell)}
	}
	return shown == nothing || shown == d.value || d.line == 0
}

func (d *decision[T]) conflict(column, cell string, line int, problem string) error {
	return fmt.Errorf("column %q has %.40q on line %d and %.40q on line %d, %s", column, d.cell, d.line, cell, line, problem)
}

// observe takes what a cell shows about its column.
func (c *column) observe(cell string, line int) error {
	if c.typ.Text {
		return nil
	}
	switch cell = strings.TrimSpace(restoreText(cell)); {
	case c.typ.Time != "" && !startsLikeISO(cell):
		if s, ok := parseDate(cell); ok && !c.format.add(s.shownOrder(), cell, line) {
			return c.format.conflict(c.name, cell, line, "so both day and month come first in it: correct the file, or give --date-format")
		}
	case c.typ.Number && !isDigits(cell):
		mark, currency := shownMark(cell)
		if !c.mark.add(mark, cell, line) {
			return c.mark.conflict(c.name, cell, line, "whose decimal marks differ: correct the file, or give --decimal-mark")
		}
		if !c.currency.add(currency, cell, line) {
			return c.currency.conflict(c.name, cell, line, "whose currencies differ: move the currency to a column of its own")
		}
	}
	return nil
}

// textOf returns the text of a column's cell. isEmpty means that the cell has no value, not even an empty text.
func (t *Table) textOf(c *column, cells []csvfile.Cell) (text string, isEmpty bool) {
	cell := cells[c.index]
	if t.padded && !cell.Quoted && c.index > 0 {
		cell.Text = strings.TrimLeft(cell.Text, " ")
	}
	text = restoreText(cell.Text)
	if c.typ.Text || c.typ.Bytes {
		return text, text == "" && !t.hasContent(cell)
	}
	text = strings.TrimSpace(text)
	mayLackValue := c.typ.Nullable || c.typ.Optional
	return text, text == "" || (mayLackValue && meansNull(text) && !slices.Contains(c.typ.Symbols, text))
}

// meansNull reports whether a text is what R, pandas, a database or a spreadsheet writes for a missing value.
func meansNull(text string) bool {
	switch text {
	case "NA", "N/A", "n/a", "#N/A", "<NA>", "NaT", "None", "NULL", "null", `\N`:
		return true
	}
	return false
}

// isEmpty reports whether all cells of a member are empty.
func (t *Table) isEmpty(m *member, cells []csvfile.Cell) bool {
	if m.column != nil {
		_, isEmpty := t.textOf(m.column, cells)
		return isEmpty
	}
	return !slices.ContainsFunc(m.members, func(inner *member) bool { return !t.isEmpty(inner, cells) })
}

// appendObject appends the members of an object in the order of their columns.
func (t *Table) appendObject(dst []byte, object *member, cells []csvfile.Cell) (_ []byte, err error) {
	dst = append(dst, '{')
	start := len(dst)
	for _, m := range object.members {
		isEmpty := (m.typ.Nullable || m.typ.Optional) && t.isEmpty(m, cells)
		if isEmpty && !m.typ.Nullable {
			continue
		}
		if len(dst) > start {
			dst = append(dst, ',')
		}
		switch dst = append(dst, m.label...); {
		case isEmpty:
			dst = append(dst, "null"...)
		case m.column == nil:
			dst, err = t.appendObject(dst, m, cells)
		default:
			text, _ := t.textOf(m.column, cells)
			dst, err = m.column.appendValue(dst, text)
		}
		if err != nil {
			return nil, err
		}
	}
	return append(dst, '}'), nil
}

// appendValue appends the JSON of a cell's text.
func (c *column) appendValue(dst []byte, text string) ([]byte, error) {
	out, err := c.appendTyped(dst, text)
	switch {
	case err == nil:
		return out, nil
	case text == "":
		return nil, fmt.Errorf("column %q is empty, but its field needs a value", c.name)
	}
	return nil, fmt.Errorf("%.40q in column %q %w", text, c.name, err)
}

func (c *column) appendTyped(dst []byte, text string) ([]byte, error) {
	typ := &c.typ
	switch {
	case typ.Text || slices.Contains(typ.Symbols, text):
		return orderedjson.AppendString(dst, text), nil
	case c.takesAsJSON(text):
		return append(dst, text...), nil
	case typ.Float && nonFinite(text) != "":
		return orderedjson.AppendString(dst, nonFinite(text)), nil
	case typ.Number && !typ.Boolean && !typ.Bytes && !typ.Nested && typ.Time == "" && typ.Symbols == nil, typ.Number && isNumber(text):
		return c.appendNumber(dst, text)
	case typ.Time != "":
		return c.appendTime(dst, text)
	case typ.Boolean && booleanOf(text) != "":
		return append(dst, booleanOf(text)...), nil
	}
	return orderedjson.AppendString(dst, text), nil
}

func (c *column) takesAsJSON(text string) bool {
	isNested := c.typ.Nested && (strings.HasPrefix(text, "{") || strings.HasPrefix(text, "["))
	return (isNested || (c.typ.Bytes && strings.HasPrefix(text, `{"base64":`))) && json.Valid([]byte(text))
}

// booleanOf returns the JSON for the word of a database or a spreadsheet, or "".
func booleanOf(text string) string {
	switch strings.ToLower(text) {
	case "true", "t", "1", "yes", "y", "on", "wahr", "vrai", "verdadero", "verdadeiro", "vero", "waar", "prawda", "истина":
		return "true"
	case "false", "f", "0", "no", "n", "off", "falsch", "faux", "falso", "onwaar", "fałsz", "ложь":
		return "false"
	}
	return ""
}

// keyOf returns the key of a row.
func (t *Table) keyOf(cells []csvfile.Cell) ([]byte, error) {
	text, _ := t.textOf(t.key, cells)
	switch trimmed := strings.TrimSpace(text); {
	case trimmed == "":
		return nil, fmt.Errorf("the key's column %q is empty", t.key.name)
	case lacksDigits(trimmed): // whatever its type, it would be the key of several rows
		return nil, fmt.Errorf("%.40q in column %q %w", text, t.key.name, errRounded)
	case t.key.name == keyColumn && strings.HasPrefix(text, base64Prefix):
		return nil, errors.New("the exported key is not text: copy such records with quire consume --json")
	case t.options.Key == nil:
		return []byte(text), nil
	}
	value, err := t.key.appendValue(nil, text)
	return wrapKey(t.keyName, value), err
}

// wrapKey returns an object with one member, or only the value if the name is empty.
func wrapKey(name string, value []byte) []byte {
	if name == "" {
		return value
	}
	return slices.Concat([]byte("{"), orderedjson.AppendString(nil, name), []byte(":"), value, []byte("}"))
}

// KeyConverter returns a function that makes the JSON of a key from the text of a named field of other JSON.
func KeyConverter(schema serde.Column, name string) (func(text string) []byte, error) {
	key, err := keyField(schema, name)
	c := column{typ: key.typ, mark: decision[byte]{value: '.'}}
	if c.typ.Time != "" { // JSON has the encoder's own forms of a time
		c.typ.Time, c.typ.Number = "", true
	}
	return func(text string) []byte {
		value, err := c.appendTyped(nil, text)
		if err != nil || (c.typ.Number && strings.Contains(text, ",") && !c.takesAsJSON(text)) { // the encoder decides
			value = orderedjson.AppendString(nil, text)
		}
		return wrapKey(key.name, value)
	}, err
}

// describe names the column's type, and how its cells are read.
func (c *column) describe() string {
	typ := &c.typ
	var words []string
	add := func(applies bool, word string) {
		if applies {
			words = append(words, word)
		}
	}
	if typ.Text {
		return "text"
	}
	add(typ.Bytes, "bytes")
	add(typ.Symbols != nil, "enum")
	add(typ.Number && !typ.Fraction && typ.Symbols == nil, "integer")
	add(typ.Fraction && !typ.Float, "decimal")
	add(typ.Float, "float")
	add(typ.Boolean, "boolean")
	add(typ.Nested, "JSON")
	add(typ.Time != "", string(typ.Time))
	add(len(words) == 0, "text")
	words = []string{strings.Join(words, " or ")}
	add(typ.Number && c.mark.value == '.', "decimal point")
	add(typ.Number && c.mark.value == ',', "decimal comma")
	add(c.currency.value != 0, "without its "+string(c.currency.value))
	add(typ.Time != "" && c.format.value != "", string(c.format.value))
	return strings.Join(words, ", ")
}
