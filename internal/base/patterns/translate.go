package patterns

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

const (
	// translationBytesMax allows about 200 classes as large as \p{L}.
	translationBytesMax = 1 << 20
	// namedRangesMax bounds the work for such classes, also where their union is small.
	namedRangesMax = 200_000
	nestingMax     = 500
)

var (
	errSyntax       = errors.New("the dialect refuses the pattern")
	errUnknownClass = errors.New("the pattern names an unknown class")
	errNotLinear    = errors.New("the pattern needs backtracking")
	errTooLarge     = errors.New("is too large")
)

type language int

const (
	javaScript language = iota // with the flag u, as Ajv sets it
	java
	python
)

type dialect struct {
	language language
	// unicodeBoundary is the meaning of \b before Java 19.
	unicodeBoundary bool
}

var dialects = [...]dialect{{language: javaScript}, {language: java}, {language: java, unicodeBoundary: true}, {language: python}}

type flags struct{ ignoreCase, multiline, dotAll, comments, unixLines, unicodeCase, unicodeClasses bool }

// A target is what a translation is for.
type target struct {
	// plain means a text of printable ASCII. The dialects nearly always agree on that, and the classes are small.
	plain bool
	// backtracks means the engine regexp2. Otherwise it is Go's.
	backtracks bool
}

// A translator rewrites a pattern of one dialect. It is lenient about syntax that has only one possible meaning.
type translator struct {
	dialect
	target
	flags  flags
	rest   string // of the pattern
	out    []byte
	groups []string // the names of those that capture
	depth  int
	ranges int // of all classes that escapes have named
	err    error
}

func translate(source string, d dialect, to target) (string, error) {
	return newTranslator(source, d, to).run()
}

func newTranslator(source string, d dialect, to target) *translator {
	t := &translator{dialect: d, target: to, rest: source}
	t.flags.unicodeCase, t.flags.unicodeClasses, t.flags.unixLines = d.language != java, d.language == python, d.language == python
	return t
}

func (t *translator) run() (string, error) {
	if t.sequence(); t.rest != "" {
		t.fail(errSyntax)
	}
	return string(t.out), t.err
}

// fail ends the translation.
func (t *translator) fail(err error) { t.err, t.rest = cmp.Or(t.err, err), "" }

func (t *translator) take(prefix string) (found bool) {
	t.rest, found = strings.CutPrefix(t.rest, prefix)
	return found
}

func (t *translator) next() rune {
	r, size := utf8.DecodeRuneInString(t.rest)
	if t.rest = t.rest[size:]; size == 0 {
		t.fail(errSyntax)
	}
	return r
}

// until consumes the text up to a delimiter, and that too.
func (t *translator) until(delimiter string) string {
	text, rest, found := strings.Cut(t.rest, delimiter)
	if t.rest = rest; !found {
		t.fail(errSyntax)
	}
	return text
}

func (t *translator) write(text string) { t.out = append(t.out, text...) }

func (t *translator) writeBacktracking(format string, args ...any) {
	if !t.backtracks {
		t.fail(errNotLinear)
	}
	t.out = fmt.Appendf(t.out, format, args...)
}

func (t *translator) writeSet(s runeSet) {
	if t.plain {
		s = s.within(printable)
	}
	if t.out = s.appendTo(t.out); len(t.out) > translationBytesMax {
		t.fail(errTooLarge)
	}
}

// cased applies the flag i.
func (t *translator) cased(s runeSet) runeSet {
	switch {
	case !t.flags.ignoreCase:
		return s
	case t.flags.unicodeCase:
		return s.folded(unicode.MaxRune)
	}
	return s.folded(unicode.MaxASCII)
}

// enter must be followed by a decrement of depth.
func (t *translator) enter() {
	if t.depth++; t.depth > nestingMax {
		t.fail(errTooLarge)
	}
}

func (t *translator) skipComments() {
	for t.flags.comments {
		if t.rest = strings.TrimLeft(t.rest, " \t\n\v\f\r"); !t.take("#") {
			return
		}
		_, t.rest, _ = strings.Cut(t.rest, "\n")
	}
}

// sequence translates up to the end of a group.
func (t *translator) sequence() {
	for t.skipComments(); t.rest != "" && t.rest[0] != ')'; t.skipComments() {
		if t.take("|") {
			t.write("|")
			continue
		}
		t.expandQuotation()
		start := len(t.out)
		t.atom()
		t.skipComments()
		t.quantifier(start)
	}
}

// expandQuotation replaces Java's \Q...\E by escapes.
func (t *translator) expandQuotation() {
	if t.language != java || !t.take(`\Q`) {
		return
	}
	quoted, rest, _ := strings.Cut(t.rest, `\E`)
	var escaped []byte
	for _, r := range quoted {
		escaped = appendRune(escaped, r)
	}
	t.rest = string(escaped) + rest
}

func (t *translator) atom() {
	switch r := t.next(); r {
	case '(':
		t.group()
	case '[':
		t.writeSet(t.class())
	case '\\':
		t.escape()
	case '.':
		if t.flags.dotAll {
			t.writeSet(anyRune)
		} else {
			t.writeSet(t.lineEnds().negated())
		}
	case '^':
		t.lineStart()
	case '$':
		t.lineEnd()
	case '*', '+', '?':
		t.fail(errSyntax)
	default:
		if t.language == javaScript && strings.ContainsRune("]{}", r) {
			t.fail(errSyntax)
		}
		t.writeSet(t.cased(only(r)))
	}
}

var repetition = lazy.Regexp(`^(?:[*+?]|\{\d+(?:,\d*)?\})`)

// leadingZeros would make Go's engine read a repetition as text.
var leadingZeros = lazy.Regexp(`\b0+\B`)

// quantifier translates one, if it follows. The atom begins at start in the output.
func (t *translator) quantifier(start int) {
	count := repetition().FindString(t.rest)
	if count == "" {
		return
	}
	t.take(count)
	t.write(leadingZeros().ReplaceAllString(count, ""))
	switch {
	case t.take("?"):
		t.write("?")
	case t.language != javaScript && t.take("+"):
		t.out = slices.Insert(t.out, start, []byte("(?>")...)
		t.writeBacktracking(")")
	}
}

var groupStart = lazy.Regexp(`^\?(?:([=!>]|<[=!])|P?<([^>]+)>|([-a-zA-Z]*)([:)]))`)

func (t *translator) group() {
	outer := t.flags
	parts := groupStart().FindStringSubmatch(t.rest)
	if parts != nil {
		t.take(parts[0])
	}
	switch {
	case t.language == python && t.take("?P="):
		t.backReference(slices.Index(t.groups, t.until(")")) + 1)
		return
	case t.language == python && t.take("?#"):
		t.until(")")
		return
	case parts == nil:
		t.capture("")
	case parts[1] != "":
		t.writeBacktracking("(?%s", parts[1])
	case parts[2] != "":
		t.capture(parts[2])
	case parts[4] == ":":
		t.setFlags(parts[3])
		t.write("(?:")
	default: // the flags last to the end of the enclosing group
		if t.language == javaScript {
			t.fail(errSyntax)
		}
		t.setFlags(parts[3])
		return
	}
	t.enter()
	t.sequence()
	t.depth--
	if !t.take(")") {
		t.fail(errSyntax)
	}
	t.write(")")
	t.flags = outer
}

func (t *translator) capture(name string) {
	if t.groups = append(t.groups, name); t.backtracks {
		t.write("(")
	} else {
		t.write("(?:")
	}
}

func (t *translator) setFlags(letters string) {
	known := [...]string{javaScript: "-ims", java: "-imsxduU", python: "-imsxau"}[t.language]
	on := true
	for _, letter := range letters {
		if !strings.ContainsRune(known, letter) {
			t.fail(errSyntax)
		}
		switch f := &t.flags; letter {
		case '-':
			on = false
		case 'i':
			f.ignoreCase = on
		case 'm':
			f.multiline = on
		case 's':
			f.dotAll = on
		case 'x':
			f.comments = on
		case 'd':
			f.unixLines = on
		case 'u':
			f.unicodeCase = on
		case 'U':
			f.unicodeCase, f.unicodeClasses = on, on
		case 'a':
			f.unicodeCase, f.unicodeClasses = !on, !on
		}
	}
}

func (t *translator) backReference(group int) {
	switch {
	case group == 0:
		t.fail(errSyntax)
	case t.language == javaScript: // a group that has not matched is empty
		t.writeBacktracking(`(?(%d)\k<%[1]d>|)`, group)
	case t.flags.ignoreCase:
		t.writeBacktracking(`(?i:\k<%d>)`, group)
	default:
		t.writeBacktracking(`\k<%d>`, group)
	}
}
