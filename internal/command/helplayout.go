package command

import (
	"strings"
	"unicode/utf8"
)

// The layout of the help of Kafka's tools, in columns.
const (
	HelpWidth  = 80 // of a line
	HelpColumn = 30 // where the text beside an option begins
)

// FillLines joins words into lines of at most width columns. A longer word has a line to itself.
func FillLines(words []string, width int) []string {
	lines := []string{""}
	for _, word := range words {
		last := &lines[len(lines)-1]
		switch {
		case *last == "":
			*last = word
		case utf8.RuneCountInString(*last+" "+word) <= width:
			*last += " " + word
		default:
			lines = append(lines, word)
		}
	}
	return lines
}

// wrap breaks text at blanks, and keeps the line breaks that it has.
func wrap(text string, width int) []string {
	var lines []string
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, FillLines(strings.Fields(line), width)...)
	}
	return lines
}

// HelpParagraph wraps text to the width of help, without a final newline.
func HelpParagraph(text string) string { return strings.Join(wrap(text, HelpWidth), "\n") }

// HelpRow is a title with its text wrapped beside it, or below it if the title is long.
func HelpRow(title, text string) string {
	const gap = 2
	var out strings.Builder
	if utf8.RuneCountInString(title)+gap > HelpColumn {
		out.WriteString(title + "\n")
		title = ""
	}
	for _, line := range wrap(text, HelpWidth-HelpColumn) {
		if line == "" {
			out.WriteString(title)
		} else {
			Pad(&out, title, HelpColumn)
		}
		out.WriteString(line + "\n")
		title = ""
	}
	return out.String()
}
