package table

import (
	"bytes"
	"cmp"
	"errors"
	"fmt"
	"io"
	"iter"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/base/textfile"
)

// A Table is a CSV file whose layout is known.
type Table struct {
	// Notes say which lines and columns are left out. keeps I3
	Notes []string

	options Options
	text    func() io.Reader
	dialect csvfile.Dialect

	names     []string // of the columns; "" for one without a name
	firstLine int      // of the header, or else of the first row
	dataLine  int      // the first that can have a record
	// padded means that a space follows each separator. quotesEmpty means that the file quotes only cells that need it,
	// so that "" is an empty text and not a missing one.
	padded, quotesEmpty bool

	// What the survey has seen. paused means that it has not reached the end.
	numbering    rowNumbers
	surveyedLine int
	paused       bool

	value    member
	key      *column   // nil without Options.KeyField
	keyName  string    // of the key's only field, if its schema is a record
	columns  []*column // of the value and the key
	exported []int     // the columns that an export has beside the fields
}

// Open reads a whole text in UTF-8, which each call of text must begin anew. See also ErrPaused.
func Open(text func() io.Reader, o Options) (*Table, error) {
	t := &Table{options: o, text: text, dialect: o.Dialect}
	if !o.NoQuotes {
		t.dialect.Quote = cmp.Or(o.Quote, '"')
	}
	if err := t.findSeparator(); err != nil {
		return nil, err
	}
	sample, err := t.sample()
	if err != nil || len(sample) == 0 {
		return t, err
	}
	if err := t.findHeader(sample); err != nil {
		return nil, err
	}
	if err := t.bindColumns(); err != nil {
		return nil, err
	}
	if err := t.survey(); err != nil {
		return nil, err
	}
	return t, nil
}

// sampleBytes is about how much of a file's start shows its layout.
const sampleBytes = 256 << 10

func (t *Table) findSeparator() error {
	start, err := io.ReadAll(io.LimitReader(t.text(), sampleBytes))
	if errors.Is(err, ErrPaused) {
		start = start[:bytes.LastIndexAny(start, "\r\n")+1]
	} else if err != nil && !errors.Is(err, textfile.ErrOtherEncoding) { // rows reports that one with its line
		return fmt.Errorf("cannot read the input: %w", err)
	}
	if err := checkIsText(string(start)); err != nil || t.dialect.Separator != 0 {
		return err
	}
	var rival rune
	if t.dialect.Separator, rival = csvfile.FindSeparator(string(start), t.dialect); rival != 0 {
		return fmt.Errorf("both %q and %q could separate the cells: give --csv-separator", t.dialect.Separator, rival)
	}
	return nil
}

// checkIsText refuses a file whose start shows that it is no CSV.
func checkIsText(start string) error {
	firstLine, _, _ := strings.Cut(strings.TrimSpace(start), "\n")
	firstLine, _, _ = strings.Cut(firstLine, "\r")
	switch {
	case strings.HasPrefix(start, "PK\x03\x04") || strings.HasPrefix(start, "\xd0\xcf\x11\xe0"):
		return errors.New("the input is not text, but a workbook or an archive: save it as CSV in UTF-8")
	case strings.Contains(firstLine, "\x00"):
		return errors.New("the input is not text, or is UTF-16 without a byte order mark: save it as CSV in UTF-8, " +
			"or give --encoding utf-16le or utf-16be")
	case strings.HasPrefix(firstLine, `{"`) || strings.HasPrefix(firstLine, `[{`):
		return errors.New("the input is JSON: leave out --csv")
	}
	return nil
}

// rows yields the rows from a line on that are not empty.
func (t *Table) rows(from int) iter.Seq2[csvfile.Row, error] {
	return func(yield func(csvfile.Row, error) bool) {
		dialect := t.dialect
		dialect.FirstLine = from
		for row, err := range csvfile.NewReader(t.text(), dialect).All() {
			if err != nil {
				yield(row, explain(err))
				return
			}
			if slices.ContainsFunc(row.Cells, t.hasContent) && !yield(row, nil) {
				return
			}
		}
	}
}

const quoteAdvice = "if quotation marks are plain text in this file, give --csv-quote none"

// explain adds the remedy to an error of the reader.
func explain(err error) error {
	switch {
	case errors.Is(err, csvfile.ErrOpenQuote), errors.Is(err, csvfile.ErrAfterQuote):
		return fmt.Errorf(`%w: write such a cell as "a 5"" nail", or, %s`, err, quoteAdvice)
	case errors.Is(err, csvfile.ErrRowTooLong):
		return fmt.Errorf("%w for a record of this topic", err)
	}
	return err
}

func isFilled(cell csvfile.Cell) bool { return strings.TrimSpace(cell.Text) != "" }

func (t *Table) hasContent(cell csvfile.Cell) bool {
	return isFilled(cell) || (cell.Quoted && t.quotesEmpty)
}

// A Record is the JSON of a row. Its key is plain text unless it has a schema.
type Record struct {
	Line       int
	Key, Value []byte
	// Refusal says why the row gives no record. Value is then the row as it is written.
	Refusal error
}

// Records reads the file again, and yields a Record for each row. The caller owns its bytes. An error ends the reading.
func (t *Table) Records() iter.Seq2[Record, error] {
	return func(yield func(Record, error) bool) {
		if t.names == nil {
			return
		}
		var scratch []byte
		rows := t.rows(t.dataLine)
		if t.paused {
			rows = t.follow()
		}
		for row, err := range rows {
			r := Record{Line: row.Line}
			if err == nil {
				scratch, r.Refusal = t.convert(row, &r, scratch[:0])
			}
			if r.Refusal != nil {
				r.Key, r.Value = nil, []byte(row.Text)
			}
			if !yield(r, err) {
				return
			}
		}
	}
}

// convert sets the key and the value of r. It returns scratch, which may have grown.
func (t *Table) convert(row csvfile.Row, r *Record, scratch []byte) ([]byte, error) {
	if err := t.checkWidth(row); err != nil {
		return scratch, err
	}
	isEmptyObject := func(i int) bool { return t.names[i] == valueColumn && row.Cells[i].Text == "{}" }
	if len(t.exported) > 0 && t.isEmpty(&t.value, row.Cells) && !slices.ContainsFunc(t.exported, isEmptyObject) {
		return scratch, errors.New("the row has no fields, so it stands for a tombstone or for a value that is no object: " +
			"copy such records with quire consume --json")
	}
	value, err := t.appendObject(scratch, &t.value, row.Cells)
	if err != nil {
		return scratch, err
	}
	r.Value = slices.Clone(value)
	if t.key != nil {
		r.Key, err = t.keyOf(row.Cells)
	}
	return value, err
}

// checkWidth refuses a row that lacks a cell for a named column, or has text beyond the last column.
func (t *Table) checkWidth(row csvfile.Row) error {
	if len(row.Cells) > len(t.names) && slices.ContainsFunc(row.Cells[len(t.names):], isFilled) {
		return fmt.Errorf("the row has %d cells, but the table has only %d columns: a cell with %q in it needs quotation marks; "+
			"otherwise name the header's line with --csv-lines, or the columns with --csv-columns",
			len(row.Cells), len(t.names), t.dialect.Separator)
	}
	for _, name := range t.names[min(len(row.Cells), len(t.names)):] {
		if name == "" {
			continue
		}
		advice := fmt.Sprintf("if the table ends above it, give --csv-lines %d-%d", t.firstLine, row.Line-1)
		if slices.ContainsFunc(row.Cells, t.hidesSeparator) {
			advice = quoteAdvice
		}
		return fmt.Errorf("the row ends before the column %q; %s", name, advice)
	}
	return nil
}

func (t *Table) hidesSeparator(cell csvfile.Cell) bool {
	return cell.Quoted && strings.HasPrefix(cell.Text, string(t.dialect.Separator))
}

// A Description says how a column is read.
type Description struct {
	Column, Field, Type string
}

// Describe lists the columns of the value, and then that of the key.
func (t *Table) Describe() (all []Description) {
	for _, c := range t.columns {
		all = append(all, Description{c.name, c.field, c.describe()})
	}
	return all
}
