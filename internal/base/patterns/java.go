package patterns

import (
	"errors"
	"fmt"
	"slices"

	"github.com/dlclark/regexp2/v2"
)

// A Java is a pattern of a setting, with the meaning that java.util.regex gives it. It is safe for concurrent use.
type Java struct {
	anywhere, whole *regexp2.Regexp
	groups          []string // the names of the capturing groups, "" for one without
}

// CompileJava fails for a pattern that it cannot match exactly as Java does.
func CompileJava(source string) (*Java, error) {
	t := newTranslator(source, dialect{language: java}, target{backtracks: true})
	translation, err := t.run()
	switch {
	case errors.Is(err, errSyntax):
		return nil, fmt.Errorf("%#q is not a valid regular expression", source)
	case errors.Is(err, errUnknownClass):
		return nil, fmt.Errorf("%#q names a class of characters that Quire does not know", source)
	case err != nil:
		return nil, fmt.Errorf("%#q %w", source, err)
	}
	p := &Java{groups: t.groups}
	if p.anywhere, err = compileBounded(translation); err == nil {
		p.whole, err = compileBounded(`\A(?:` + translation + `)\z`)
	}
	if err != nil {
		return nil, fmt.Errorf("%#q is not a valid regular expression", source)
	}
	return p, nil
}

// Matches reports whether the whole text matches, as Matcher.matches does.
func (p *Java) Matches(text string) (bool, error) { return p.whole.MatchString(text) }

// Groups are the texts of one match: all of it, and then each capturing group.
type Groups []string

// GroupNumber returns the index in Groups of a named group, or -1.
func (p *Java) GroupNumber(name string) int {
	if at := slices.Index(p.groups, name); at >= 0 && name != "" {
		return at + 1
	}
	return -1
}

// Replace replaces count matches, or all if count is -1.
func (p *Java) Replace(text string, count int, replacement func(Groups) string) (string, error) {
	return p.anywhere.ReplaceFunc(text, func(m regexp2.Match) string {
		groups := make(Groups, len(p.groups)+1)
		for n := range groups {
			groups[n] = m.GroupByNumber(n).String()
		}
		return replacement(groups)
	}, -1, count)
}
