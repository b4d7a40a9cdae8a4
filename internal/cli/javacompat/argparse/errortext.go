package argparse

import (
	"regexp"
	"slices"
	"strings"
	"unicode/utf8"
)

// Scripts match error messages, so these keep argparse4j's line breaks and justification.
const errorWidth = 75

// errorPiece matches what stays on one line: opening brackets, a number or word, hyphens or closing punctuation, then blanks.
var errorPiece = regexp.MustCompile(`[(\[{"]*(?:'?-?\d+(?:[.,]\d+)*)?[^- \n()\[\]{}"!%.,:;?]*(?:-+|[)\]}"!%.,:;?']+)? *\n?`)

// wrapError wraps a message, and justifies every line that it ends itself.
func wrapError(message string) string {
	var out strings.Builder
	line := ""
	for _, piece := range errorPiece.FindAllString(message, -1) {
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

// justify widens a line without its blanks at both ends by the columns that are missing, which go between its words in
// equal shares. What cannot be shared goes to the gaps in the middle.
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

// Similar returns the candidates whose body is most like a word, if any is like enough. A body that begins with the word
// is as like as can be.
func Similar(word string, bodies, candidates []string) []string {
	best, found := likeEnough, []string(nil)
	for i, body := range bodies {
		d := 0
		if !strings.HasPrefix(body, word) {
			d = editDistance(word, body)
		}
		switch {
		case d < best:
			best, found = d, []string{candidates[i]}
		case d == best && best < likeEnough:
			found = append(found, candidates[i])
		}
	}
	slices.Sort(found)
	return found
}

const likeEnough = 7 // a distance of this or more is no likeness

// editDistance is how far a word is from what was typed: a letter left out costs 1, another letter 2, a letter too many
// 4, two letters swapped nothing.
func editDistance(typed, word string) int {
	const swapped, leftOut, other, tooMany = 0, 1, 2, 4
	a, b := []rune(typed), []rune(word)
	before, last := make([]int, len(b)+1), make([]int, len(b)+1)
	for j := range last {
		last[j] = j
	}
	for i := range a {
		row := make([]int, len(b)+1)
		row[0] = i + 1
		for j := range b {
			d := last[j]
			if a[i] != b[j] {
				d += other
				if i > 0 && j > 0 && a[i-1] == b[j] && a[i] == b[j-1] {
					d = min(d, before[j-1]+swapped)
				}
			}
			row[j+1] = min(d, last[j+1]+tooMany, row[j]+leftOut)
		}
		before, last = last, row
	}
	return last[len(b)]
}
