package argparse

import (
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

// Scripts match error messages, so these keep argparse4j's line breaks and justification.
const errorWidth = 75

// errorPiece matches what stays on one line: opening brackets, a number or word, hyphens or closing punctuation, then blanks.
var errorPiece = lazy.Regexp(`[(\[{"]*(?:'?-?\d+(?:[.,]\d+)*)?[^- \n()\[\]{}"!%.,:;?]*(?:-+|[)\]}"!%.,:;?']+)? *\n?`)

// wrapError wraps a message, and justifies every line that it ends itself.
func wrapError(message string) string {
	var out strings.Builder
	line := ""
	for _, piece := range errorPiece().FindAllString(message, -1) {
		width := utf8.RuneCountInString(line)
		if width+utf8.RuneCountInString(piece) > errorWidth {
			out.WriteString(justify(line, errorWidth-width) + "\n")
			line = ""
		}
		line += piece
		if strings.HasSuffix(piece, "\n") {
			out.WriteString(line)
			line = ""
		}
	}
	return out.String() + line
}

// justify trims a line and pads it to the full width. The padding is spread evenly between the words, and the remainder goes to the
// middle gaps.
func justify(line string, missing int) string {
	trimmed := strings.Trim(line, " ")
	missing += len(line) - len(trimmed)
	words := strings.FieldsFunc(trimmed, func(c rune) bool { return c == ' ' })
	gaps := len(words) - 1
	if gaps < 1 {
		return trimmed
	}
	share, rest := missing/gaps, missing%gaps
	from := (gaps - rest + 1) / 2
	var out strings.Builder
	gap := -1
	for i, c := range trimmed {
		if c == ' ' && trimmed[i-1] != ' ' {
			gap++
			extra := share
			if from <= gap && gap < from+rest {
				extra++
			}
			out.WriteString(strings.Repeat(" ", extra))
		}
		out.WriteRune(c)
	}
	return out.String()
}
