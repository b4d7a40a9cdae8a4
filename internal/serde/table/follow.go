package table

import (
	"errors"
	"fmt"
	"iter"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/csvfile"
)

// ErrPaused, in place of io.EOF, is how a text tells Open that its rest is still to come. Open then decides by the rows so far, or
// returns ErrPaused if those are too few. Table.Records needs the whole text, and can then be called only once.
var ErrPaused = errors.New("the rest of the input has not come yet")

// follow yields the rows of a text that had paused, and surveys those that Open has not seen. It fails at a row that shows the
// earlier ones to be misread. A row that looks like a total waits for the next, because it is refused if it is the last. keeps I2
func (t *Table) follow() iter.Seq2[csvfile.Row, error] {
	return func(yield func(csvfile.Row, error) bool) {
		var held csvfile.Row
		var total error // about held
		for row, err := range t.rows(t.dataLine) {
			if total != nil && !yield(held, nil) {
				return
			}
			if err == nil && row.Line > t.surveyedLine {
				err = t.surveyLate(row)
			}
			if total = nil; err == nil && t.numbering.rows > 1 {
				total = t.checkTotal(row)
			}
			if total != nil {
				held = row
				held.Cells = slices.Clone(row.Cells)
			} else if !yield(row, err) || err != nil {
				return
			}
		}
		if total != nil {
			yield(held, total)
		}
	}
}

// surveyLate takes a row that has come after the first records were converted.
func (t *Table) surveyLate(row csvfile.Row) error {
	if err := t.surveyRow(row); err != nil {
		return err
	}
	isSplit := func(cell csvfile.Cell) bool {
		return !cell.Quoted && strings.ContainsAny(cell.Text, csvfile.Separators)
	}
	if len(t.names) == 1 && t.options.Separator == 0 && slices.ContainsFunc(row.Cells, isSplit) {
		return fmt.Errorf("line %d seems to have several cells, and the lines above it had one: give --csv-lines %[1]d- if the table "+
			"begins there, or a --csv-separator that its only column does not contain", row.Line)
	}
	t.assumeDecimalPoint()
	for _, c := range t.columns {
		if c.usedAssumption && !c.assumesPoint && c.mark.value != '.' {
			return fmt.Errorf("line %d has a decimal comma, and earlier cells of column %q were read with a decimal point: "+
				"check their records, and give --decimal-mark", row.Line, c.name)
		}
	}
	return nil
}
