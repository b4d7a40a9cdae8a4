package textfile

import (
	"regexp"
	"strings"
)

// ShellQuote returns a word as it must be written in a command that a user pastes into a shell.
func ShellQuote(word string) string {
	if regexp.MustCompile(`^[\w./:-]+$`).MatchString(word) {
		return word
	}
	return "'" + strings.ReplaceAll(word, "'", `'\''`) + "'"
}
