package command

import (
	"encoding/json"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/oserror"
)

// WriteTable writes the table of one of quire's own commands: columns aligned with spaces, cells escaped by Printable.
// head may be nil. Package cli reports a failed write to standard output.
func WriteTable(w io.Writer, head []string, rows [][]string) {
	if head != nil {
		rows = append([][]string{head}, rows...)
	}
	var widths []int
	for _, row := range rows {
		for i, cell := range row {
			if i == len(widths) {
				widths = append(widths, 0)
			}
			widths[i] = max(widths[i], utf8.RuneCountInString(Printable(cell)))
		}
	}
	for _, row := range rows {
		var line strings.Builder
		for i, cell := range row {
			Pad(&line, Printable(cell), widths[i]+2)
		}
		fmt.Fprintln(w, strings.TrimRight(line.String(), " "))
	}
}

// Cell is a number in a table, or "-" if it is not known.
func Cell(n *int64) string {
	if n == nil {
		return "-"
	}
	return strconv.FormatInt(*n, 10)
}

// WriteJSON writes a value as indented JSON. A closed pipe, as after `| head`, is no error.
func WriteJSON(w io.Writer, v any) error {
	if IsTerminal(w) {
		w = TerminalJSON{w}
	}
	e := json.NewEncoder(w)
	e.SetEscapeHTML(false)
	e.SetIndent("", "  ")
	if err := e.Encode(v); !oserror.BrokenPipe(err) {
		return err
	}
	return nil
}

// A TerminalJSON escapes the control characters that JSON may hold as they are. It takes whole lines.
type TerminalJSON struct{ io.Writer }

func (w TerminalJSON) Write(line []byte) (int, error) {
	var escaped []byte
	for _, r := range string(line) {
		if r > ' ' && (unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)) {
			escaped = fmt.Appendf(escaped, `\u%04x`, r)
		} else {
			escaped = utf8.AppendRune(escaped, r)
		}
	}
	_, err := w.Writer.Write(escaped)
	return len(line), err
}

// Printable escapes what a terminal would act on or cannot show: control characters, marks that change the direction of
// text, and bytes that are not UTF-8.
func Printable(text string) string { return PrintableExcept(text, "") }

// PrintableExcept is Printable, but leaves the characters of keep as they are.
func PrintableExcept(text, keep string) string {
	var out strings.Builder
	for text != "" {
		r, size := utf8.DecodeRuneInString(text)
		char := text[:size]
		invalid := r == utf8.RuneError && size == 1
		needsEscape := invalid || unicode.IsControl(r) || unicode.Is(unicode.Bidi_Control, r)
		if needsEscape && !strings.Contains(keep, char) {
			char = strings.Trim(strconv.QuoteToASCII(char), `"`)
		}
		out.WriteString(char)
		text = text[size:]
	}
	return out.String()
}
