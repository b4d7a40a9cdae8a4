package table

import (
	"errors"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// survey reads all rows. It refuses what concerns more than one of them, and decides how each column is read. keeps I1 and I2
func (t *Table) survey() error {
	var last csvfile.Row
	for row, err := range t.rows(t.dataLine) {
		if t.paused = errors.Is(err, ErrPaused); t.paused && t.numbering.rows > 0 {
			break
		}
		if err == nil {
			err = t.surveyRow(row)
		}
		if err != nil {
			return err
		}
		last = csvfile.Row{Line: row.Line, Cells: append(last.Cells[:0], row.Cells...)}
	}
	if t.numbering.numbered > 0 {
		t.Notes = append(t.Notes, "The first column has no name and only numbers the rows, so it is left out.")
	}
	t.assumeDecimalPoint()
	if t.numbering.rows > 1 && !t.paused {
		return t.checkTotal(last)
	}
	return nil
}

func (t *Table) surveyRow(row csvfile.Row) error {
	if err := t.checkRow(row); err != nil {
		return err
	}
	t.numbering.rows, t.surveyedLine = t.numbering.rows+1, row.Line
	if t.checkWidth(row) != nil { // its cells may be in the wrong columns
		return nil
	}
	for _, c := range t.columns {
		if err := c.observe(row.Cells[c.index].Text, row.Line); err != nil {
			return err
		}
	}
	return nil
}

// checkText refuses a row that is not text in UTF-8.
func (t *Table) checkText(row csvfile.Row) error {
	hasBareZero := func(cell csvfile.Cell) bool { return !cell.Quoted && strings.Contains(cell.Text, "\x00") }
	switch {
	case !utf8.ValidString(row.Text):
		return fmt.Errorf("line %d is not UTF-8: name the file's encoding, such as --encoding windows-1252 for Western Europe "+
			"and the Americas, windows-1250 for Central Europe or windows-1251 for Cyrillic", row.Line)
	case strings.HasPrefix(row.Text, textfile.Mark):
		return fmt.Errorf("line %d begins with a byte order mark, as when files are joined: import each file by itself", row.Line)
	case strings.Contains(row.Text, "\x00") && slices.ContainsFunc(row.Cells, hasBareZero):
		return fmt.Errorf("line %d has a zero byte: remove it, or quote its cell if it is part of the text", row.Line)
	}
	return nil
}

// rowNumbers follows a first column without a name, in which pandas and R count the rows.
type rowNumbers struct {
	rows, numbered int
	first          int // 0 or 1
}

func (n *rowNumbers) continues(cell string) bool {
	if n.rows == 0 && cell == "1" {
		n.first = 1
	}
	if n.numbered != n.rows || cell != strconv.Itoa(n.first+n.rows) {
		return false
	}
	n.numbered++
	return true
}

func (t *Table) checkRow(row csvfile.Row) error {
	if err := t.checkText(row); err != nil {
		return err
	}
	if t.mayBeSeveralRows(row) {
		return fmt.Errorf(`lines %d to %d are either one row with a line break in a quoted cell, or several with a ditto or inch mark: `+
			`give --csv-quote '"' for one row, or --csv-quote none for several`, row.Line, row.LastLine)
	}
	if t.options.Names != nil {
		return nil
	}
	if len(t.names) > 1 && strings.TrimSpace(row.Cells[0].Text) == t.names[0] && slices.Equal(namesIn(row), t.names) {
		return fmt.Errorf("line %d repeats the header, as when files are joined: import each part by itself, as with --csv-lines %d-%d",
			row.Line, t.firstLine, row.Line-1)
	}
	for i, cell := range row.Cells[:min(len(row.Cells), len(t.names))] {
		if t.names[i] != "" || !isFilled(cell) || (i == 0 && t.numbering.continues(cell.Text)) {
			continue
		}
		return fmt.Errorf("column %d has no name in the header, but has %.40q on line %d: give %s to leave it out, or add its name there",
			i+1, cell.Text, row.Line, columnsAdvice(t.names, t.dataLine))
	}
	for _, i := range t.exported {
		if t.names[i] == transactionColumn && i < len(row.Cells) && isFilled(row.Cells[i]) {
			return fmt.Errorf("line %d is of a transaction that is %.40s: export committed records only", row.Line, row.Cells[i].Text)
		}
	}
	return nil
}

// mayBeSeveralRows reports whether each line of a row is a whole row if quotation marks are text. That is likely in a file with tabs,
// which often quotes nothing. In another file it is likely only if both marks stand alone in their cells.
func (t *Table) mayBeSeveralRows(row csvfile.Row) bool {
	if row.LastLine == row.Line || t.options.Quote != 0 {
		return false
	}
	separator := string(t.dialect.Separator)
	for line := range strings.FieldsFuncSeq(row.Text, func(r rune) bool { return r == '\r' || r == '\n' }) {
		if strings.Count(line, separator) != len(t.names)-1 {
			return false
		}
	}
	return separator == "\t" || slices.ContainsFunc(row.Cells, func(cell csvfile.Cell) bool {
		borders := separator + "\r\n"
		return strings.TrimLeft(cell.Text, borders) != cell.Text && strings.TrimRight(cell.Text, borders) != cell.Text
	})
}

var totalLabel = lazy.Regexp(`(?i)^((grand |sub)?totals?|totale|totaal|sum|summe?|summa|suma|gesamt(summe|ergebnis)?|razem|итого|合计|合計):?$`)

// checkTotal refuses a last row that seems to add up the others.
func (t *Table) checkTotal(last csvfile.Row) error {
	i := slices.IndexFunc(last.Cells, isFilled)
	if i < 0 || t.options.LastLine != 0 {
		return nil
	}
	if !totalLabel().MatchString(strings.TrimSpace(last.Cells[i].Text)) || !slices.ContainsFunc(last.Cells, isValue) {
		return nil
	}
	return fmt.Errorf("line %d looks like the total of the others: give --csv-lines %d-%d to leave it out, or %d-%d if it is a record",
		last.Line, t.firstLine, last.Line-1, t.firstLine, last.Line)
}

// assumeDecimalPoint reads 1.234 as a fraction where the file has the form that programs write: commas separate its cells,
// none of its numbers has a decimal comma, and the field takes fractions.
func (t *Table) assumeDecimalPoint() {
	showsComma := func(c *column) bool { return c.mark.value == ',' }
	isLikely := t.dialect.Separator == ',' && !slices.ContainsFunc(t.columns, showsComma)
	for _, c := range t.columns {
		c.assumesPoint = isLikely && c.typ.Fraction
	}
}
