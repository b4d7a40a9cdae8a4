// Package lazy compiles the regular expressions of package variables at their first use. Otherwise every command would compile them all
// at its start.
package lazy

import (
	"regexp"
	"sync"
)

// Regexp is regexp.MustCompile at the first call of its result.
func Regexp(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

// Matcher returns a function that reports whether a text has a match of the pattern.
func Matcher(pattern string) func(string) bool {
	compiled := Regexp(pattern)
	return func(text string) bool { return compiled().MatchString(text) }
}
