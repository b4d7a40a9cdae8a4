package records

import (
	"bufio"
	"bytes"
	"encoding/csv"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"golang.org/x/text/encoding/charmap"
)

// separators are those that a header is searched for. The first wins a tie, and a comma is the likeliest inside a name.
const separators = "\t;|,"

var errRowTooLong = errors.New("the row is too long for a record; a quotation mark may not be closed")

// A csvTable reads CSV with a header, as spreadsheets save it. It never waits for more input than the next row.
type csvTable struct {
	separator rune
	names     []string // of the columns; "" for one that must be empty

	reader       *csv.Reader
	input        *rowLimit
	linesSkipped int // before those that reader gets

	sawUTF8 bool // some cell had a character beyond ASCII, so the file is not in a code page
	// onCodePage is called with the first line that is read as Windows-1252.
	onCodePage func(line int)
	inCodePage bool
}

// A rowLimit bounds the input that one row takes. It can also turn the CR at the end of each line into LF.
type rowLimit struct {
	io.Reader
	left, limit int
	endsInCR    bool
}

func (r *rowLimit) Read(p []byte) (int, error) {
	if r.left <= 0 {
		return 0, errRowTooLong
	}
	n, err := r.Reader.Read(p)
	r.left -= n
	for i := 0; r.endsInCR && i < n; i++ {
		if p[i] == '\r' {
			p[i] = '\n'
		}
	}
	return n, err
}

// openCSV reads the header. A separator of 0 is taken from there. It returns io.EOF if the input has no rows at all.
func openCSV(in io.Reader, separator rune, rowBytesMax int, onCodePage func(line int)) (*csvTable, error) {
	t := &csvTable{separator: separator, onCodePage: onCodePage}
	text := bufio.NewReader(in)
	header, err := t.findHeader(text, rowBytesMax)
	if err != nil {
		return nil, err
	}
	if t.separator == 0 {
		t.separator = separatorOf(header)
	}
	t.input = &rowLimit{Reader: io.MultiReader(bytes.NewReader(header), text), limit: rowBytesMax, endsInCR: header[len(header)-1] == '\r'}
	t.reader = csv.NewReader(t.input)
	t.reader.Comma, t.reader.FieldsPerRecord = t.separator, -1
	names, line, err := t.read()
	if err != nil {
		return nil, err
	}
	for _, name := range names {
		if name = strings.TrimSpace(name); name != "" && slices.Contains(t.names, name) {
			return nil, fmt.Errorf("line %d: the header has two columns %q", line, name)
		}
		t.names = append(t.names, name)
	}
	return t, nil
}

// findHeader returns the first line that has a name, with its end. It passes over Excel's line "sep=;", and obeys it.
func (t *csvTable) findHeader(text *bufio.Reader, bytesMax int) ([]byte, error) {
	for ; ; t.linesSkipped++ {
		line, err := readLine(text, bytesMax)
		if err != nil && (len(line) == 0 || !errors.Is(err, io.EOF)) {
			return nil, err
		}
		named, isDirective := strings.CutPrefix(strings.Trim(string(line), "\"\r\n"), "sep=")
		switch {
		case bytes.ContainsFunc(line, func(r rune) bool { return r < ' ' && !unicode.IsSpace(r) }):
			return nil, errors.New("the input is not text: save it as CSV in UTF-8")
		case isDirective && named != "" && strings.Contains(separators, named[:1]):
			if t.separator == 0 {
				t.separator = rune(named[0])
			}
		case len(bytes.Trim(line, separators+"\" \r\n")) > 0:
			return line, nil
		}
	}
}

// readLine returns the text up to the first LF, CRLF or CR that is not in quotation marks.
func readLine(text *bufio.Reader, bytesMax int) (line []byte, _ error) {
	for quoted := false; len(line) < bytesMax; {
		b, err := text.ReadByte()
		if err != nil {
			return line, err
		}
		line = append(line, b)
		switch {
		case b == '"':
			quoted = !quoted
		case b == '\n' && !quoted:
			return line, nil
		case b == '\r' && !quoted:
			if next, err := text.Peek(1); err != nil || next[0] != '\n' {
				return line, nil
			}
		}
	}
	return nil, fmt.Errorf("the header: %w", errRowTooLong)
}

// separatorOf returns the separator that a header has most often outside quotation marks, or a comma.
func separatorOf(header []byte) rune {
	best, most := ',', 0
	parts := bytes.Split(header, []byte(`"`))
	for _, separator := range separators {
		n := 0
		for i := 0; i < len(parts); i += 2 {
			n += bytes.Count(parts[i], []byte{byte(separator)})
		}
		if n > most {
			best, most = separator, n
		}
	}
	return best
}

// next returns the next row that is not empty, with a cell for each name, and the line on which it begins.
func (t *csvTable) next() (cells []string, line int, err error) {
	hasText := func(cell string) bool { return strings.TrimSpace(cell) != "" }
	for !slices.ContainsFunc(cells, hasText) {
		if cells, line, err = t.read(); err != nil {
			return nil, 0, err
		}
	}
	for i, name := range t.names {
		if i >= len(cells) && name != "" {
			return nil, 0, fmt.Errorf("line %d: the row ends before the column %q", line, name)
		}
	}
	for i, cell := range cells {
		if unnamed := i >= len(t.names) || t.names[i] == ""; unnamed && hasText(cell) {
			return nil, 0, fmt.Errorf("line %d: cell %d has no column in the header; a cell with %q in it needs quotation marks",
				line, i+1, string(t.separator))
		}
	}
	return append(cells, make([]string, max(len(t.names)-len(cells), 0))...)[:len(t.names)], line, nil
}

// read returns a row as UTF-8.
func (t *csvTable) read() (cells []string, line int, _ error) {
	t.input.left = t.input.limit
	cells, err := t.reader.Read()
	if malformed, ok := errors.AsType[*csv.ParseError](err); ok {
		return nil, 0, fmt.Errorf(`line %d: a quotation mark is not closed, or is inside a cell; write such a cell as "a 5"" nail"`,
			t.linesSkipped+malformed.StartLine)
	}
	if len(cells) > 0 {
		line, _ = t.reader.FieldPos(0)
		line += t.linesSkipped
	}
	for i := 0; err == nil && i < len(cells); i++ {
		cells[i], err = t.decode(cells[i], line)
	}
	switch {
	case err == nil || errors.Is(err, io.EOF):
		return cells, line, err
	case line == 0:
		return nil, 0, fmt.Errorf("cannot read the input: %w", err)
	}
	return nil, 0, fmt.Errorf("line %d: %w", line, err)
}

// decode converts a cell from Windows-1252 once the input has turned out not to be UTF-8. Excel's plain "CSV" is that in the West.
func (t *csvTable) decode(cell string, line int) (string, error) {
	switch {
	case t.inCodePage:
	case utf8.ValidString(cell):
		t.sawUTF8 = t.sawUTF8 || utf8.RuneCountInString(cell) < len(cell)
		return cell, nil
	case t.sawUTF8:
		return "", errors.New("it is not UTF-8, unlike the text before it")
	default:
		t.inCodePage = true
		t.onCodePage(line)
	}
	return charmap.Windows1252.NewDecoder().String(cell)
}
