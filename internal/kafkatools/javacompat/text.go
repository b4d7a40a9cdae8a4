package javacompat

import (
	"regexp"
	"unicode/utf8"
)

func OrNull(text *string) string {
	if text == nil {
		return "null"
	}
	return *text
}

// AppendUTF8 appends text decoded as Java's UTF-8 decoder does: the longest begin of a character that does not go on
// becomes one U+FFFD, every other stray byte one of its own.
func AppendUTF8(dst, b []byte) []byte {
	for len(b) > 0 {
		r, size := utf8.DecodeRune(b)
		if r == utf8.RuneError && size <= 1 {
			size = brokenLength(b)
		}
		if r == utf8.RuneError {
			dst = append(dst, "\uFFFD"...)
		} else {
			dst = append(dst, b[:size]...)
		}
		b = b[size:]
	}
	return dst
}

// brokenLength is how many bytes of b, which does not begin with a character, could have been the begin of one.
func brokenLength(b []byte) int {
	low, high, want := byte(0x80), byte(0xBF), 0
	switch c := b[0]; {
	case c >= 0xC2 && c <= 0xDF:
		want = 2
	case c == 0xE0:
		want, low = 3, 0xA0
	case c == 0xED:
		want, high = 3, 0x9F
	case c >= 0xE1 && c <= 0xEF:
		want = 3
	case c == 0xF0:
		want, low = 4, 0x90
	case c >= 0xF1 && c <= 0xF3:
		want = 4
	case c == 0xF4:
		want, high = 4, 0x8F
	}
	n := 1
	for n < want && n < len(b) && b[n] >= low && b[n] <= high {
		low, high = 0x80, 0xBF
		n++
	}
	return n
}

// DecodeUTF8 decodes UTF-8 as Java does: each longest beginning of a character that does not go on becomes one U+FFFD.
func DecodeUTF8(b []byte) string { return string(AppendUTF8(nil, b)) }

// CompilePattern compiles a regular expression of Java's to match a whole text. RE2 has neither look-around, back references nor
// possessive quantifiers, and says so; what both have means the same, but for Java's \Z and \h.
func CompilePattern(pattern string) (*regexp.Regexp, error) {
	// Compiled alone first: "a)(b" must not become valid between the brackets.
	if _, err := regexp.Compile(pattern); err != nil {
		return nil, err
	}
	return regexp.Compile(`^(?:` + pattern + `)$`)
}
