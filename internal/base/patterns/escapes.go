package patterns

import (
	"slices"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf16"
)

// escape translates what follows a backslash outside a class.
func (t *translator) escape() {
	start := t.rest
	switch r := t.next(); {
	case r == 'b' || r == 'B':
		t.boundary(r)
	case (r == 'A' || r == 'G') && t.language != javaScript:
		t.write(`\A`)
	case r == 'Z' && t.language == java:
		t.textEnd()
	case (r == 'z' || r == 'Z') && t.language != javaScript:
		t.write(`\z`)
	case r == 'R' && t.language == java:
		t.write(`(?:\r\n|` + string(javaVertical.appendTo(nil)) + `)`)
	case r == 'k' && t.take("<"):
		t.backReference(slices.Index(t.groups, t.until(">")) + 1)
	case '1' <= r && r <= '9' && !t.isPythonOctal(start):
		group := int(r - '0')
		if t.rest != "" && unicode.IsDigit(rune(t.rest[0])) && 10*group+int(t.rest[0]-'0') <= len(t.groups) {
			group = 10*group + int(t.next()-'0')
		}
		t.backReference(group)
	case t.err == nil:
		t.rest = start
		set, _ := t.escapedSet()
		t.writeSet(set)
	}
}

func (t *translator) isPythonOctal(text string) bool {
	return t.language == python && len(text) >= 3 && strings.Trim(text[:3], "01234567") == ""
}

// escapedSet reads an escape that stands for a class, or else for the character single. single is -1 for a class.
func (t *translator) escapedSet() (_ runeSet, single rune) {
	var set runeSet
	start := t.rest
	r := t.next()
	switch letter := unicode.ToLower(r); {
	case r > unicode.MaxASCII:
		return t.cased(only(r)), r
	case letter == 'd' || letter == 's' || letter == 'w':
		set = t.shorthand(letter)
	case letter == 'p' && t.language != python:
		set = t.cased(t.namedClass())
	case letter == 'h' && t.language == java:
		set = javaBlank
	case letter == 'v' && t.language == java:
		set = javaVertical
	default:
		t.rest = start
		single = t.escapedRune()
		return t.cased(only(single)), single
	}
	if t.ranges += len(set); t.ranges > namedRangesMax {
		t.fail(errTooLarge)
	}
	if unicode.IsUpper(r) {
		set = set.negated()
	}
	return set, -1
}

func (t *translator) namedClass() runeSet {
	var name string
	if t.take("{") {
		name = t.until("}")
	} else if name = string(t.next()); t.language == javaScript {
		t.fail(errSyntax)
	}
	if t.language == javaScript && isOnlyJavas(name) {
		t.fail(errSyntax)
	}
	set, known := t.property(name)
	if !known {
		t.fail(errUnknownClass)
	}
	return set
}

var controlEscapes = map[rune]rune{'a': '\a', 'b': '\b', 'e': '\x1b', 'f': '\f', 'n': '\n', 'r': '\r', 't': '\t', 'v': '\v'}

func (t *translator) escapedRune() rune {
	start := t.rest
	switch r := t.next(); {
	case controlEscapes[r] != 0:
		return controlEscapes[r]
	case r == 'c' && t.language == java:
		return t.next() ^ 0x40
	case r == 'c':
		return t.next() % 0x20
	case (r == 'x' || r == 'u') && t.take("{"):
		return t.code(t.until("}"), 16)
	case r == 'x':
		return t.hexCode(2)
	case r == 'u':
		return t.codeUnits()
	case r == 'U' && t.language == python:
		return t.hexCode(8)
	case r == '0' && t.language == java:
		return t.octalCode()
	case '0' <= r && r <= '7':
		t.rest = start
		return t.octalCode()
	case (r == 'N' || r == 'X') && t.language != javaScript: // a character by its name, and a grapheme
		t.fail(errUnknownClass)
	case isAlphanumeric(r):
		t.fail(errSyntax)
	default:
		return r
	}
	return 0
}

// codeUnits reads the digits of \u, and joins a pair of surrogates.
func (t *translator) codeUnits() rune {
	first := t.hexCode(4)
	if afterFirst := t.rest; utf16.IsSurrogate(first) && t.take(`\u`) {
		if r := utf16.DecodeRune(first, t.hexCode(4)); r != unicode.ReplacementChar || t.err != nil {
			return r
		}
		t.rest = afterFirst
	}
	return first
}

func (t *translator) hexCode(length int) rune {
	if len(t.rest) < length {
		t.fail(errSyntax)
		return 0
	}
	digits := t.rest[:length]
	t.take(digits)
	return t.code(digits, 16)
}

func (t *translator) octalCode() rune {
	digits := t.rest[:min(len(t.rest)-len(strings.TrimLeft(t.rest, "01234567")), 3)]
	t.take(digits)
	return t.code(digits, 8)
}

func (t *translator) code(digits string, base int) rune {
	code, err := strconv.ParseUint(digits, base, 32)
	if err != nil || code > unicode.MaxRune {
		t.fail(errSyntax)
		return 0
	}
	return rune(code)
}

// class reads a character class after its opening bracket. Only Java nests and intersects them.
func (t *translator) class() runeSet {
	t.enter()
	defer func() { t.depth-- }()
	negates := t.take("^")
	var members runeSet
	allowed := anyRune // by the operands before the last &&
	mayEnd := t.language == javaScript
	for ; t.err == nil; mayEnd = true {
		if t.language == java {
			t.skipComments()
			t.expandQuotation()
		}
		switch {
		case mayEnd && t.take("]"):
			if members = members.within(allowed); negates {
				return members.negated()
			}
			return members
		case t.language == java && t.take("&&"):
			allowed, members = members.within(allowed), nil
		case t.language == java && t.take("["):
			members = union(members, t.class())
		default:
			members = union(members, t.classRange())
		}
	}
	return nil
}

func (t *translator) classRange() runeSet {
	set, first := t.classMember()
	endsHere := strings.HasPrefix(t.rest, "-]") || (t.language == java && strings.HasPrefix(t.rest, "-["))
	if first < 0 || endsHere || !t.take("-") {
		return set
	}
	_, last := t.classMember()
	if last < first {
		t.fail(errSyntax)
		return nil
	}
	return t.cased(runeSet{{first, last}})
}

func (t *translator) classMember() (_ runeSet, single rune) {
	if t.take(`\`) {
		return t.escapedSet()
	}
	single = t.next()
	return t.cased(only(single)), single
}
