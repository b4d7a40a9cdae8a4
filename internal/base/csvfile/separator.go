package csvfile

import (
	"strings"
	"unicode/utf8"
)

// Separators are those that FindSeparator tries. The later ones are likelier within a cell.
const Separators = "\t;|,"

// sampleRows is how many rows FindSeparator looks at.
const sampleRows = 200

// FindSeparator returns the separator that splits the most rows of a text into the same number of cells, or else a comma.
// rival is another that does so as well, or 0. The text may be the start of a longer one.
func FindSeparator(text string, d Dialect) (separator, rival rune) {
	if end := strings.IndexAny(text, "\r\n"); end >= 0 && hintedSeparator(text[:end]) != 0 {
		return hintedSeparator(text[:end]), 0
	}
	separator, d.RowBytesMax = ',', len(text)
	most := 0
	for _, d.Separator = range Separators {
		switch n := evenRows(text, d); {
		case n > most:
			separator, rival, most = d.Separator, 0, n
		case n == most && n > 0 && separator != '\t':
			rival = d.Separator
		}
	}
	return separator, rival
}

// evenRows counts the rows that have the most common number of cells, among those with several.
func evenRows(text string, d Dialect) (most int) {
	rowsByWidth, rows := map[int]int{}, 0
	for row, err := range NewReader(strings.NewReader(text), d).All() {
		if rows++; err != nil || rows > sampleRows {
			break
		}
		if width := len(row.Cells); width > 1 {
			rowsByWidth[width]++
			most = max(most, rowsByWidth[width])
		}
	}
	return most
}

// hintedSeparator returns the separator that a line such as "sep=;" names, or 0.
func hintedSeparator(line string) rune {
	named, isHint := strings.CutPrefix(strings.Trim(line, "\"\r\n"), "sep=")
	separator, size := utf8.DecodeRuneInString(named)
	if !isHint || size == 0 || strings.Trim(named[size:], Separators) != "" {
		return 0
	}
	return separator
}
