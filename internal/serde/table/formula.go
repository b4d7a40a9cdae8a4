package table

import (
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

// negativeNumber matches text that a spreadsheet does not run. Protobuf's JSON has 64-bit integers as strings.
var negativeNumber = lazy.Regexp(`^-\d+(\.\d+)?$`)

// needsApostrophe reports whether a spreadsheet would run a text, quoted or not, or would if it had no apostrophes at its start.
// The second case lets restoreText tell an apostrophe of defuse from one of the text.
func needsApostrophe(text string) bool {
	text = strings.TrimLeft(text, "'")
	if text != "" && strings.IndexByte("\t\r\n", text[0]) >= 0 {
		return true
	}
	first, _ := utf8.DecodeRuneInString(strings.TrimLeftFunc(text, func(r rune) bool { return unicode.IsSpace(r) || r == '\ufeff' }))
	return strings.ContainsRune("=+-@＝＋－＠", first) && !negativeNumber().MatchString(text)
}

// defuse keeps a spreadsheet from running a text as a formula. keeps I5
func defuse(text string) string {
	if needsApostrophe(text) {
		return "'" + text
	}
	return text
}

// restoreText is the inverse of defuse. It also unwraps ="007", with which other exports protect digits. keeps I5
func restoreText(cell string) string {
	switch {
	case strings.HasPrefix(cell, "'") && needsApostrophe(cell):
		return cell[1:]
	case strings.HasPrefix(cell, `="`) && strings.IndexByte(cell[2:], '"') == len(cell)-3 && len(cell) > 2:
		return cell[2 : len(cell)-1]
	}
	return cell
}
