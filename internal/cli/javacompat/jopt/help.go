package jopt

import (
	"cmp"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/cli/command"
	"github.com/quire-log/quire/internal/cli/javacompat"
)

const (
	joptWidth  = 80 // of the whole table
	joptGap    = 2  // blanks between the two columns
	joptIndent = 2  // of the lines that continue a cell
)

// table draws the options, sorted by name, in two columns. A column is as wide as its widest line, but the first has at
// most half of the width. Every cell is filled up with blanks, to the last column's end too.
func (p *Parser) table() string {
	rows := make([][2]string, 0, len(p.Options)+2)
	head := "Option"
	if slices.ContainsFunc(p.Options, func(o Option) bool { return o.Required }) {
		head = "Option (* = required)"
	}
	rows = append(rows, [2]string{head, "Description"}, [2]string{strings.Repeat("-", len(head)), strings.Repeat("-", len("Description"))})
	sorted := slices.Clone(p.Options)
	slices.SortFunc(sorted, func(a, b Option) int { return cmp.Compare(a.Name, b.Name) })
	for i := range sorted {
		rows = append(rows, [2]string{sorted[i].leader(), sorted[i].description()})
	}

	left := min((joptWidth-joptGap)/2, widest(rows, 0))
	right := min(joptWidth-left-joptGap, widest(rows, 1))
	var lines [][2]string
	for _, row := range rows {
		a, b := joptWrap(row[0], left), joptWrap(row[1], right)
		for i := range max(len(a), len(b)) {
			var line [2]string
			if i < len(a) {
				line[0] = a[i]
			}
			if i < len(b) {
				line[1] = b[i]
			}
			lines = append(lines, line)
		}
	}
	// Wrapping may have left both columns narrower than they might be.
	left = min((joptWidth-joptGap)/2, widest(lines, 0))
	right = min(joptWidth-left-joptGap, widest(lines, 1))
	var out strings.Builder
	for _, line := range lines {
		command.Pad(&out, line[0], left+joptGap)
		command.Pad(&out, line[1], right)
		out.WriteByte('\n')
	}
	return out.String()
}

// leader is an option's first column, such as "* --topic <String: topic>".
func (o *Option) leader() string {
	text := "--" + o.Name
	if o.Required {
		text = "* " + text
	}
	typ := cmp.Or(o.Type, "String")
	if o.ArgName != "" {
		typ += ": " + o.ArgName
	}
	switch o.Arg {
	case RequiredArg:
		text += " <" + typ + ">"
	case OptionalArg:
		text += " [" + typ + "]"
	}
	return text
}

func (o *Option) description() string {
	if o.Default == "" {
		return o.Help
	}
	return strings.TrimSpace(o.Help + " (default: " + o.Default + ")")
}

// joptWrap cuts a cell into lines of at most width. Lines that the text itself ends keep their own leading blanks.
func joptWrap(text string, width int) []string {
	var lines []string
	for line := range strings.SplitSeq(strings.TrimSpace(text), "\n") {
		piece := ""
		for _, word := range javacompat.BreakLine(line) {
			if utf8.RuneCountInString(piece)+utf8.RuneCountInString(word) > width {
				lines = append(lines, strings.TrimRight(piece, " \t"))
				piece = strings.Repeat(" ", joptIndent)
			}
			piece += word
		}
		if piece != "" {
			lines = append(lines, piece)
		}
	}
	return lines
}

func widest(rows [][2]string, column int) int {
	width := 0
	for _, row := range rows {
		width = max(width, utf8.RuneCountInString(row[column]))
	}
	return width
}
