package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// sample returns the first rows.
func (t *Table) sample() (rows []csvfile.Row, _ error) {
	const rowsMax = 100
	size := 0
	for row, err := range t.rows(t.dialect.FirstLine) {
		if errors.Is(err, ErrPaused) && (len(rows) > 1 || (len(rows) > 0 && t.options.Names != nil)) { // it has a row below the header
			break
		}
		if err == nil {
			err = t.checkText(row)
		}
		if err != nil {
			return nil, err
		}
		row.Cells = slices.Clone(row.Cells)
		if rows, size = append(rows, row), size+len(row.Text); len(rows) == rowsMax || size > sampleBytes {
			break
		}
	}
	return rows, nil
}

// findHeader sets the names of the columns, and the line on which the records begin.
func (t *Table) findHeader(sample []csvfile.Row) (err error) {
	if t.options.Names != nil {
		t.names, t.dataLine = t.options.Names, sample[0].Line
		t.beginAt(sample[0])
		return t.checkHasNoHeader(sample)
	}
	at := 0
	if t.options.FirstLine == 0 {
		if at, err = t.headerIndex(sample); err != nil {
			return err
		}
	}
	header := sample[at]
	if at > 0 {
		t.Notes = append(t.Notes, fmt.Sprintf("The header is on line %d, and the lines above it are left out.", header.Line))
	}
	t.names, t.dataLine = namesIn(header), header.LastLine+1
	t.beginAt(header)
	return nil
}

func namesIn(row csvfile.Row) (names []string) {
	for _, cell := range row.Cells {
		names = append(names, strings.TrimSpace(restoreText(cell.Text)))
	}
	return names
}

// beginAt takes the style of the file from the table's first row.
func (t *Table) beginAt(first csvfile.Row) {
	t.firstLine = first.Line
	isBare := func(cell csvfile.Cell) bool { return !cell.Quoted && isFilled(cell) }
	lacksSpace := func(cell csvfile.Cell) bool { return isBare(cell) && cell.Text[0] != ' ' }
	t.quotesEmpty = slices.ContainsFunc(first.Cells, isBare)
	t.padded = slices.ContainsFunc(first.Cells[1:], isBare) && !slices.ContainsFunc(first.Cells[1:], lacksSpace)
}

// checkHasNoHeader refuses a file that seems to have a header, although the user has named its columns.
func (t *Table) checkHasNoHeader(sample []csvfile.Row) error {
	first := sample[0]
	repeatsName := slices.ContainsFunc(namesIn(first), func(name string) bool { return name != "" && slices.Contains(t.names, name) })
	if t.options.FirstLine == 0 && (repeatsName || isLabelRow(first, sample[1:])) {
		return fmt.Errorf("line %d looks like a header, although --csv-columns names the columns: "+
			"give --csv-lines %d- to leave it out, or --csv-lines %d- if it is a record", first.Line, first.LastLine+1, first.Line)
	}
	return nil
}

// headerIndex finds the header among the first rows. It passes over lines only if the schema or the cells below confirm the header.
func (t *Table) headerIndex(sample []csvfile.Row) (int, error) {
	for i, row := range sample {
		isAsWide := func(above csvfile.Row) bool { return filledCells(above) >= filledCells(row) }
		if !slices.ContainsFunc(sample[:i], isAsWide) && t.namesFields(row) {
			return i, nil
		}
	}
	at := tableStart(sample)
	header, below := sample[at], sample[at+1:]
	value := slices.IndexFunc(header.Cells, isValue)
	switch later := headerAfterGap(sample[at:]); {
	case later > 0:
		return 0, fmt.Errorf("line %d looks like a header below other lines: give --csv-lines %[1]d- if the table begins there, "+
			"or --csv-lines %d- if that line is a record", later, header.Line)
	case value >= 0:
		return 0, fmt.Errorf("line %d is no header, since it has the value %.40q: name the columns with --csv-columns a,b,c "+
			"and the first record's line with --csv-lines, or give --csv-lines %d- if it is the header",
			header.Line, header.Cells[value].Text, header.Line)
	case at > 0 && !isLabelRow(header, below):
		return 0, fmt.Errorf("line %d has fewer cells than line %d: if the header is the later one, give --csv-lines %d-; "+
			"if the table has one column, give a --csv-separator that it does not contain", sample[0].Line, header.Line, header.Line)
	case len(below) > 2 && isLabelRow(below[0], below[1:]):
		return 0, fmt.Errorf("lines %d and %d both look like a header: give --csv-lines %d- if the second is the header, "+
			"%s if it has units, or --csv-lines %d- if it is a record",
			header.Line, below[0].Line, below[0].Line, columnsAdvice(namesIn(header), below[1].Line), header.Line)
	}
	return at, nil
}

// headerAfterGap returns the line of a row that follows an empty one and looks like a header, as below a bank's details, or 0.
func headerAfterGap(rows []csvfile.Row) int {
	for i := 1; i < len(rows); i++ {
		if rows[i].Line > rows[i-1].LastLine+1 && isLabelRow(rows[i], rows[i+1:]) {
			return rows[i].Line
		}
	}
	return 0
}

// tableStart returns the index of the row that follows the narrow ones at the top, such as a title or the details of an export.
func tableStart(sample []csvfile.Row) int {
	widest := 0
	for _, row := range sample {
		widest = max(widest, filledCells(row))
	}
	isWide := func(row csvfile.Row) bool { return 2*filledCells(row) > widest }
	at := slices.IndexFunc(sample, isWide)
	isStray := at+1 == len(sample) || !isWide(sample[at+1])
	first := sample[0]
	lacksOnlyFirstName := !isFilled(first.Cells[0]) && filledCells(first) == widest-1
	if isStray || lacksOnlyFirstName {
		return 0
	}
	return at
}

func filledCells(row csvfile.Row) (n int) {
	for _, cell := range row.Cells {
		if isFilled(cell) {
			n++
		}
	}
	return n
}

var emailAddress = lazy.Regexp(`^[^\s@]+@[^\s@]+\.\w+$`)

// isValue reports whether a cell is hardly the name of a column.
func isValue(cell csvfile.Cell) bool {
	text := strings.TrimSpace(cell.Text)
	_, isTime := parseStamp(text)
	return isTime || isNumber(text) || emailAddress().MatchString(text)
}

// isLabelRow reports whether a row has no values, and has a word at the top of a column of values.
func isLabelRow(row csvfile.Row, below []csvfile.Row) bool {
	if slices.ContainsFunc(row.Cells, isValue) {
		return false
	}
	for i, label := range row.Cells {
		values, others := 0, 0
		for _, r := range below {
			switch {
			case i >= len(r.Cells) || isMissing(r.Cells[i]):
			case isValue(r.Cells[i]):
				values++
			default:
				others++
			}
		}
		if !isMissing(label) && values > 0 && others == 0 {
			return true
		}
	}
	return false
}

func isMissing(cell csvfile.Cell) bool {
	return !isFilled(cell) || meansNull(strings.TrimSpace(cell.Text))
}

// columnsAdvice returns the flags that replace a header with the same names, each made unique.
func columnsAdvice(names []string, dataLine int) string {
	const listBytesMax = 400
	var unique []string
	for i, name := range names {
		if name != "" && slices.Contains(unique, name) {
			name += "_" + strconv.Itoa(i+1)
		}
		unique = append(unique, name)
	}
	list := textfile.ShellQuote(strings.Join(unique, ","))
	if len(list) > listBytesMax || strings.ContainsAny(strings.Join(unique, ""), ",\"\r\n") {
		list = "NAME,NAME,..."
	}
	return fmt.Sprintf("--csv-columns %s --csv-lines %d-", list, dataLine)
}
