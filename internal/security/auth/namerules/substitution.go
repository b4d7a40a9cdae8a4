package namerules

import (
	"strings"

	"github.com/dlclark/regexp2/v2"

	"github.com/quire-log/quire/internal/base/lazy"
)

// A substitution is a Java pattern with its replacement.
type substitution struct {
	pattern     *regexp2.Regexp
	replacement string
}

// inlineFlags also matches escapes and character classes, so that what only looks like flags in them is left alone.
var inlineFlags = lazy.Regexp(`(?s)\\.|\[(?:\\.|[^\]\\])*\]|\(\?[a-zA-Z-]+[:)]`)

func compile(pattern string) (*regexp2.Regexp, error) {
	// Java's flag U selects Unicode. The library calls that u, and its U would make lazy quantifiers greedy.
	pattern = inlineFlags().ReplaceAllStringFunc(pattern, func(token string) string {
		if token[0] != '(' {
			return token
		}
		return strings.ReplaceAll(token, "U", "u")
	})
	return regexp2.Compile(pattern, regexp2.RE2, regexp2.OptionMaintainCaptureOrder())
}

// compileWhole is for Java's Matcher.matches.
func compileWhole(pattern string) (*regexp2.Regexp, error) { return compile(`\A(?:` + pattern + `)\z`) }

func newSubstitution(pattern, replacement string) (*substitution, error) {
	re, err := compile(pattern)
	if err != nil {
		return nil, err
	}
	return &substitution{re, replacement}, nil
}

// apply replaces count matches, or all if count is -1.
func (s *substitution) apply(text string, count int) (string, error) {
	return s.pattern.ReplaceFunc(text, s.expand, -1, count)
}

// expand reads Java's replacement syntax: $1, ${name} and backslash escapes. A reference to no group stays as it is.
func (s *substitution) expand(m regexp2.Match) string {
	var b strings.Builder
	for rest := s.replacement; rest != ""; {
		text, used := rest[:1], 1
		switch {
		case rest[0] == '\\' && len(rest) > 1:
			text, used = rest[1:2], 2
		case strings.HasPrefix(rest, "${"):
			if name, _, closed := strings.Cut(rest[2:], "}"); closed && m.GroupByName(name) != nil {
				text, used = m.GroupByName(name).String(), len(name)+3
			}
		case rest[0] == '$': // the longest number that names a group
			for n := 0; used < len(rest) && isDigit(rest[used]); used++ {
				if n = 10*n + int(rest[used]-'0'); m.GroupByNumber(n) == nil {
					break
				}
				text = m.GroupByNumber(n).String()
			}
		}
		b.WriteString(text)
		rest = rest[used:]
	}
	return b.String()
}

func isDigit(c byte) bool { return '0' <= c && c <= '9' }

// changeCase applies a rule's suffix L or U.
func changeCase(name, suffix string) string {
	switch suffix {
	case "L":
		return strings.ToLower(name)
	case "U":
		return strings.ToUpper(name)
	}
	return name
}
