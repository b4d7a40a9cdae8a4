package csvfile

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"iter"
	"strings"
)

// The causes of an Error that lie in the text.
var (
	ErrOpenQuote  = errors.New("a cell begins with a quotation mark that is never closed")
	ErrAfterQuote = errors.New("a cell begins with a quotation mark, and has text after the next one")
	ErrRowTooLong = errors.New("the row is too long")
)

// An Error says why a row cannot be read.
type Error struct {
	Line  int
	Cause error
}

func (e *Error) Error() string { return fmt.Sprintf("line %d: %v", e.Line, e.Cause) }
func (e *Error) Unwrap() error { return e.Cause }

// A Dialect says how a text is read.
type Dialect struct {
	Separator rune
	Quote     byte // 0 if no cell is quoted
	// FirstLine and LastLine bound the lines on which rows begin. 0 is no bound.
	FirstLine, LastLine int
	RowBytesMax         int
}

// A Cell is the text between two separators.
type Cell struct {
	Text   string
	Quoted bool
}

// A Row is a line, or several if a quoted cell has line breaks.
type Row struct {
	Line, LastLine int
	Cells          []Cell // valid until the next row is read
	Text           string // as it is written, without the last line end
}

// A Reader reads the rows of a text.
type Reader struct {
	dialect   Dialect
	separator string
	lines     *bufio.Scanner
	line      int // the last that was read
	cells     []Cell
}

// NewReader returns a Reader of a text in UTF-8.
func NewReader(text io.Reader, d Dialect) *Reader {
	const bufferBytes = 64 << 10
	r := &Reader{dialect: d, separator: string(d.Separator), lines: bufio.NewScanner(text)}
	r.lines.Buffer(make([]byte, min(bufferBytes, d.RowBytesMax+len("\r\n"))), d.RowBytesMax+len("\r\n"))
	r.lines.Split(scanLine)
	return r
}

// scanLine is a bufio.SplitFunc whose lines keep their end, which is LF, CR LF or CR.
func scanLine(data []byte, atEOF bool) (int, []byte, error) {
	end := bytes.IndexByte(data, '\n') + 1
	hasEnd := end > 0
	if !hasEnd {
		end = len(data)
	}
	if cr := bytes.IndexByte(data[:end], '\r'); cr >= 0 && cr+1 < end && data[cr+1] != '\n' {
		end, hasEnd = cr+1, true
	}
	if end == 0 || (!hasEnd && !atEOF) {
		return 0, nil, nil
	}
	return end, data[:end], nil
}

// All yields the rows, or ends with an *Error. It passes over empty lines, and over Excel's first line "sep=;".
func (r *Reader) All() iter.Seq2[Row, error] {
	return func(yield func(Row, error) bool) {
		for r.dialect.LastLine == 0 || r.line < r.dialect.LastLine {
			first := r.line + 1
			line, err := r.readLine()
			if errors.Is(err, io.EOF) {
				return
			}
			isHint := first == 1 && hintedSeparator(line) != 0
			if err == nil && (first < r.dialect.FirstLine || withoutEnd(line) == "" || isHint) {
				continue
			}
			if err == nil {
				line, err = r.split(line)
			}
			if err != nil {
				yield(Row{}, &Error{first, err})
				return
			}
			if !yield(Row{Line: first, LastLine: r.line, Cells: r.cells, Text: withoutEnd(line)}, nil) {
				return
			}
		}
	}
}

func (r *Reader) readLine() (string, error) {
	scanned := r.lines.Scan()
	line, err := r.lines.Text(), r.lines.Err()
	switch {
	case errors.Is(err, bufio.ErrTooLong):
		return "", ErrRowTooLong
	case err != nil && withoutEnd(line) == line: // a failed read has cut this line off
		return "", err
	case !scanned:
		return "", io.EOF
	}
	r.line++
	return line, nil
}

func withoutEnd(line string) string {
	return strings.TrimSuffix(strings.TrimSuffix(line, "\n"), "\r")
}

// split sets r.cells to those of the row that begins with a line, and returns all lines of that row. keeps I1
func (r *Reader) split(line string) (string, error) {
	r.cells = r.cells[:0]
	row := rowText{first: line}
	for rest, more := line, true; more; {
		var cell Cell
		if opened := r.skipSpaces(rest); r.dialect.Quote != 0 && opened != "" && opened[0] == r.dialect.Quote {
			text, after, err := r.readQuoted(opened[1:], &row)
			if err != nil {
				return "", err
			}
			cell = Cell{Text: text, Quoted: true}
			if rest, more = strings.CutPrefix(r.skipSpaces(after), r.separator); !more && withoutEnd(rest) != "" {
				return "", ErrAfterQuote
			}
		} else if cell.Text, rest, more = strings.Cut(rest, r.separator); !more {
			cell.Text = withoutEnd(cell.Text)
		}
		r.cells = append(r.cells, cell)
	}
	return row.first + string(row.others), nil
}

// A rowText collects the lines of a row.
type rowText struct {
	first  string
	others []byte
}

func (r *Reader) skipSpaces(text string) string {
	for r.dialect.Separator != ' ' && text != "" && text[0] == ' ' {
		text = text[1:]
	}
	return text
}

// readQuoted returns a cell whose opening quotation mark precedes rest, and what follows the closing one in its line.
func (r *Reader) readQuoted(rest string, row *rowText) (cell, after string, err error) {
	var text []byte
	for {
		i := strings.IndexByte(rest, r.dialect.Quote)
		switch {
		case i < 0:
			text = append(text, rest...)
			rest, err = r.readLine()
			row.others = append(row.others, rest...)
			if errors.Is(err, io.EOF) || len(row.first)+len(row.others) > r.dialect.RowBytesMax { // keeps I2
				return "", "", ErrOpenQuote
			} else if err != nil {
				return "", "", err
			}
		case i+1 < len(rest) && rest[i+1] == r.dialect.Quote:
			text, rest = append(text, rest[:i+1]...), rest[i+2:]
		default:
			return string(text) + rest[:i], rest[i+1:], nil
		}
	}
}
