package command

import (
	"fmt"
	"io"
	"strings"
	"unicode/utf8"
)

// PrintTable prints a table as kafka-metadata-quorum and kafka-transactions have it: each cell is filled up to the widest of
// its column and followed by a tab, the last too.
func PrintTable(w io.Writer, head []string, rows [][]string) {
	all := append([][]string{head}, rows...)
	widths := make([]int, len(head))
	for _, row := range all {
		for i, cell := range row {
			widths[i] = max(widths[i], utf8.RuneCountInString(cell))
		}
	}
	for _, row := range all {
		var line strings.Builder
		for i, cell := range row {
			Pad(&line, cell, widths[i])
			line.WriteByte('\t')
		}
		fmt.Fprintln(w, line.String())
	}
}
