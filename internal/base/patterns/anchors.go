package patterns

import "strings"

func (t *translator) lineEnds() runeSet {
	switch {
	case t.flags.unixLines:
		return only('\n')
	case t.language == java:
		return javaLineEnds
	}
	return ecmaLineEnds
}

func (t *translator) lineStart() {
	switch {
	case t.plain || !t.flags.multiline:
		t.write(`\A`)
	case t.flags.unixLines:
		t.write(`(?m:^)`)
	default:
		t.writeBacktracking(`(?<!%s)`, t.lineEnds().negated().appendTo(nil))
	}
}

func (t *translator) lineEnd() {
	switch {
	case t.plain || !t.flags.multiline:
		t.textEnd()
	case t.flags.unixLines:
		t.write(`(?m:$)`)
	default:
		t.writeBacktracking(`(?!%s)`, t.lineEnds().negated().appendTo(nil))
	}
}

// textEnd also matches before a last line end, except in JavaScript.
func (t *translator) textEnd() {
	if t.plain || t.language == javaScript {
		t.write(`\z`)
		return
	}
	last := string(t.lineEnds().appendTo(nil))
	if !t.flags.unixLines {
		last += `|\r\n`
	}
	// Go's engine cannot look ahead. It can consume the line end instead, if the pattern needs nothing after it.
	if after := strings.TrimLeft(t.rest, ")"); !t.backtracks && (after == "" || after[0] == '|') {
		t.write(`(?:` + last + `)?\z`)
	} else {
		t.writeBacktracking(`(?=(?:%s)?\z)`, last)
	}
}

// boundary translates \b or \B.
func (t *translator) boundary(letter rune) {
	word := t.shorthand('w')
	if t.unicodeBoundary && !t.flags.unicodeClasses {
		word = unicodeClasses()["javaboundary"]
	}
	if isASCII := !t.unicodeBoundary && !t.flags.unicodeClasses; t.plain || (isASCII && !t.backtracks) {
		t.write(`\` + string(letter))
		return
	}
	format := `(?:(?<=%s)(?!%[1]s)|(?<!%[1]s)(?=%[1]s))`
	if letter == 'B' {
		format = `(?:(?<=%s)(?=%[1]s)|(?<!%[1]s)(?!%[1]s))`
	}
	if t.writeBacktracking(format, word.appendTo(nil)); len(t.out) > translationBytesMax {
		t.fail(errTooLarge)
	}
}
