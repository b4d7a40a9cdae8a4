package table

import (
	"encoding/base64"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/jsontape"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// The columns of an export that are no fields of the value are named by recordPrefix and a part of the record.
const (
	recordPrefix      = "kafka."
	keyColumn         = recordPrefix + "key"
	valueColumn       = recordPrefix + "value" // for a value that is no object
	transactionColumn = recordPrefix + "transaction"
)

var recordParts = []string{"topic", "partition", "offset", "time", "headers", "key", "value", "transaction"}

func isRecordColumn(name string) bool {
	part, ok := strings.CutPrefix(name, recordPrefix)
	return ok && slices.Contains(recordParts, part)
}

// A Source is a record that is exported.
type Source struct {
	Topic       string
	Partition   int32
	Offset      int64
	Time        time.Time // before 1970 if it has none
	Headers     []Header
	Key, Value  Data
	Transaction string // open or aborted, or ""
}

// A Header is one of a record.
type Header struct {
	Key   string
	Value []byte
}

// Data is a key or a value.
type Data struct {
	Bytes []byte
	JSON  []byte // nil if the bytes are not decoded
}

// A Cell is a cell of a row with the name of its column. Both are written as they stand in the file.
type Cell struct {
	Column string `json:"column"`
	Text   string `json:"text"`
}

// A Formatter makes the cells of records. Its zero value is ready, and is not safe for concurrent use.
type Formatter struct {
	tape jsontape.Tape
}

// Cells returns the named parts of a record that it has. The part "value" gives a cell for each member of an object.
func (f *Formatter) Cells(s *Source, parts []string) (cells []Cell) {
	for _, part := range parts {
		if part == "value" && f.parseValue(s) && f.tape.Kind(jsontape.Root) == orderedjson.Object {
			before := len(cells)
			if cells = f.appendMembers(cells); !slices.ContainsFunc(cells[before:], func(c Cell) bool { return c.Text != "" }) {
				cells = append(cells, Cell{valueColumn, "{}"}) // an import would skip an empty row
			}
		} else if text := f.part(s, part); text != "" {
			cells = append(cells, Cell{recordPrefix + part, text})
		}
	}
	return cells
}

// parseValue reports whether the value is JSON, and leaves that in the tape.
func (f *Formatter) parseValue(s *Source) bool {
	text := s.Value.JSON
	if text == nil && serde.IsText(s.Value.Bytes) {
		text = s.Value.Bytes
	}
	return len(text) > 0 && f.tape.Parse(text) == nil
}

func (f *Formatter) appendMembers(cells []Cell) []Cell {
	for _, member := range f.tape.Parts(jsontape.Root) {
		name := string(f.tape.Text(jsontape.NameOf(member)))
		if isRecordColumn(name) {
			name = "value." + name
		}
		cells = append(cells, Cell{textCell(name), f.jsonCell(member)})
	}
	return cells
}

func (f *Formatter) part(s *Source, part string) string {
	switch {
	case part == "topic":
		return textCell(s.Topic)
	case part == "partition":
		return strconv.Itoa(int(s.Partition))
	case part == "offset":
		return strconv.FormatInt(s.Offset, 10)
	case part == "time" && s.Time.UnixMilli() >= 0:
		return s.Time.UTC().Format("2006-01-02T15:04:05.000Z")
	case part == "headers" && len(s.Headers) > 0:
		var lines []string
		for _, h := range s.Headers {
			lines = append(lines, readable([]byte(h.Key))+"="+readable(h.Value))
		}
		return textCell(strings.Join(lines, "\n"))
	case part == "key":
		return f.dataCell(s.Key)
	case part == "value":
		return f.dataCell(s.Value)
	case part == "transaction":
		return s.Transaction
	}
	return ""
}

var jsonNumber = lazy.Regexp(`^-?\d+(\.\d+)?([eE][-+]?\d+)?$`)

func (f *Formatter) dataCell(d Data) string {
	switch {
	case d.Bytes == nil:
		return ""
	case d.JSON != nil && string(d.JSON) != string(d.Bytes) && f.tape.Parse(d.JSON) == nil:
		return f.jsonCell(jsontape.Root)
	case jsonNumber().Match(d.Bytes):
		return string(d.Bytes)
	}
	return textCell(readable(d.Bytes))
}

// base64Prefix begins the cell of bytes that are no text.
const base64Prefix = "base64:"

func readable(b []byte) string {
	if serde.IsText(b) {
		return string(b)
	}
	return base64Prefix + base64.StdEncoding.EncodeToString(b)
}

func textCell(text string) string { return string(csvfile.AppendCell(nil, defuse(text))) }

// jsonCell writes a number with the digits that it has, and an object or an array as JSON.
func (f *Formatter) jsonCell(v jsontape.Value) string {
	switch text := string(f.tape.Text(v)); {
	case f.tape.Kind(v) == orderedjson.Null:
		return ""
	case f.tape.Kind(v) == orderedjson.Number && text != "-Infinity":
		return text
	default:
		return textCell(text)
	}
}

// find returns the value at a path below v. A name with dots that is no member's leads into objects, and a number into an array.
func (f *Formatter) find(v jsontape.Value, path string) (_ jsontape.Value, ok bool) {
	if found, ok := f.child(v, path); ok {
		return found, true
	}
	outer, rest, isPath := strings.Cut(path, ".")
	if v, ok = f.child(v, outer); !ok || !isPath {
		return 0, false
	}
	return f.find(v, rest)
}

func (f *Formatter) child(v jsontape.Value, name string) (_ jsontape.Value, ok bool) {
	isObject := f.tape.Kind(v) == orderedjson.Object
	for i, part := range f.tape.Parts(v) {
		if (isObject && string(f.tape.Text(jsontape.NameOf(part))) == name) || (!isObject && strconv.Itoa(i) == name) {
			return part, true
		}
	}
	return 0, false
}
