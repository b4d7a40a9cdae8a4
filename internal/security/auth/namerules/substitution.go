package namerules

import (
	"strings"

	"golang.org/x/text/cases"
	"golang.org/x/text/language"

	"github.com/quire-log/quire/internal/base/patterns"
)

// A substitution is a Java pattern with its replacement.
type substitution struct {
	pattern     *patterns.Java
	replacement string
}

func newSubstitution(pattern, replacement string) (*substitution, error) {
	compiled, err := patterns.CompileJava(pattern)
	if err != nil {
		return nil, err
	}
	return &substitution{compiled, replacement}, nil
}

// apply replaces count matches, or all if count is -1.
func (s *substitution) apply(text string, count int) (string, error) {
	return s.pattern.Replace(text, count, s.expand)
}

// expand reads Java's replacement syntax: $1, ${name} and backslash escapes. A reference to no group stays as it is.
func (s *substitution) expand(groups patterns.Groups) string {
	var b strings.Builder
	for rest := s.replacement; rest != ""; {
		text, used := rest[:1], 1
		switch {
		case rest[0] == '\\' && len(rest) > 1:
			text, used = rest[1:2], 2
		case strings.HasPrefix(rest, "${"):
			if name, _, closed := strings.Cut(rest[2:], "}"); closed && s.pattern.GroupNumber(name) >= 0 {
				text, used = groups[s.pattern.GroupNumber(name)], len(name)+3
			}
		case rest[0] == '$': // the longest number that names a group
			for n := 0; used < len(rest) && isDigit(rest[used]); used++ {
				if n = 10*n + int(rest[used]-'0'); n >= len(groups) {
					break
				}
				text = groups[n]
			}
		}
		b.WriteString(text)
		rest = rest[used:]
	}
	return b.String()
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// changeCase applies a rule's suffix L or U. As in Java, one letter can become two.
func changeCase(name, suffix string) string {
	switch suffix {
	case "L":
		return cases.Lower(language.English).String(name)
	case "U":
		return cases.Upper(language.English).String(name)
	}
	return name
}
