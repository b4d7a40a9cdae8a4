package jsontape

import (
	"bytes"
	"errors"
	"fmt"
	"hash/maphash"
	"math"
	"slices"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/serde/orderedjson"
)

// DepthMax bounds the arrays and objects inside each other.
const DepthMax = orderedjson.DepthMax

// ErrTooDeep says that a text is deeper than DepthMax.
var ErrTooDeep = fmt.Errorf("the JSON is nested more than %d levels deep", DepthMax)

var errTooLong = errors.New("the text has 2 GiB or more")

// Parse replaces the tape's content. The tape refers to the text, whose UTF-8 is not checked. keeps I1
func (t *Tape) Parse(text []byte) error {
	if len(text) >= math.MaxInt32 {
		return errTooLong
	}
	t.text, t.tokens, t.unescaped = text, t.tokens[:0], t.unescaped[:0]
	end, err := t.value(0, 1)
	if end = t.skipSpace(end); err == nil && end < len(text) {
		return t.unexpected(end)
	}
	return err
}

func (t *Tape) unexpected(pos int) error {
	before := t.text[:pos]
	line, column := bytes.Count(before, []byte("\n"))+1, utf8.RuneCount(before[bytes.LastIndexByte(before, '\n')+1:])+1
	if pos == len(t.text) {
		return fmt.Errorf("line %d, column %d: the JSON ends too early", line, column)
	}
	r, _ := utf8.DecodeRune(t.text[pos:])
	return fmt.Errorf("line %d, column %d: unexpected character %q", line, column, r)
}

// at returns 0 after the end, which no JSON has outside its strings either.
func (t *Tape) at(pos int) byte {
	if pos < len(t.text) {
		return t.text[pos]
	}
	return 0
}

func (t *Tape) skipSpace(pos int) int {
	for c := t.at(pos); c <= ' ' && (c == ' ' || c == '\n' || c == '\t' || c == '\r'); c = t.at(pos) {
		pos++
	}
	return pos
}

func (t *Tape) add(kind orderedjson.Kind, start, end int) {
	t.tokens = append(t.tokens, token{}) // filling it in place is faster than copying it there
	k := &t.tokens[len(t.tokens)-1]
	k.kind, k.start, k.end, k.next = uint8(kind), int32(start), int32(end), Value(len(t.tokens))
}

// value parses one that begins at or after pos. Like the methods below, it returns where that ends.
func (t *Tape) value(pos, depth int) (int, error) {
	switch pos = t.skipSpace(pos); t.at(pos) {
	case '"':
		return t.string(pos)
	case '{':
		return t.container(orderedjson.Object, '}', pos, depth)
	case '[':
		return t.container(orderedjson.Array, ']', pos, depth)
	case 't':
		return t.word(orderedjson.Bool, "true", pos)
	case 'f':
		return t.word(orderedjson.Bool, "false", pos)
	case 'n':
		return t.word(orderedjson.Null, "null", pos)
	case 'N':
		return t.word(orderedjson.Number, "NaN", pos)
	case 'I':
		return t.word(orderedjson.Number, "Infinity", pos)
	case '-':
		if t.at(pos+1) == 'I' {
			return t.word(orderedjson.Number, "-Infinity", pos)
		}
	}
	return t.number(pos)
}

func (t *Tape) word(kind orderedjson.Kind, word string, pos int) (int, error) {
	for i := range len(word) {
		if t.at(pos+i) != word[i] {
			return pos, t.unexpected(pos + i)
		}
	}
	t.add(kind, pos, pos+len(word))
	return pos + len(word), nil
}

func (t *Tape) number(start int) (pos int, err error) {
	if pos = start; t.at(pos) == '-' {
		pos++
	}
	if t.at(pos) == '0' {
		pos++
	} else {
		pos, err = t.digits(pos)
	}
	if err == nil && t.at(pos) == '.' {
		pos, err = t.digits(pos + 1)
	}
	if err == nil && (t.at(pos) == 'e' || t.at(pos) == 'E') {
		if pos++; t.at(pos) == '+' || t.at(pos) == '-' {
			pos++
		}
		pos, err = t.digits(pos)
	}
	t.add(orderedjson.Number, start, pos)
	return pos, err
}

func (t *Tape) digits(start int) (int, error) {
	pos := start
	for t.at(pos)-'0' <= 9 {
		pos++
	}
	if pos == start {
		return pos, t.unexpected(pos)
	}
	return pos, nil
}

// skipPlain returns the place of the next byte that does not stand for itself in a string.
func (t *Tape) skipPlain(pos int) int {
	for i, c := range t.text[pos:] {
		if c == '"' || c == '\\' || c < ' ' {
			return pos + i
		}
	}
	return len(t.text)
}

func (t *Tape) string(quote int) (_ int, err error) {
	pos := t.skipPlain(quote + 1)
	if t.at(pos) == '"' {
		t.add(orderedjson.String, quote+1, pos)
		return pos + 1, nil
	}
	start := len(t.unescaped)
	for plain := quote + 1; ; pos = t.skipPlain(plain) {
		t.unescaped = append(t.unescaped, t.text[plain:pos]...)
		if t.at(pos) == '"' {
			break
		}
		if plain, err = t.escape(pos); err != nil {
			return pos, err
		}
	}
	t.add(orderedjson.String, start, len(t.unescaped))
	t.tokens[len(t.tokens)-1].isEscaped = true
	return pos + 1, nil
}

// escape turns half a pair of surrogates into U+FFFD.
func (t *Tape) escape(pos int) (int, error) {
	if t.at(pos) != '\\' {
		return pos, t.unexpected(pos)
	}
	if i := strings.IndexByte(`"\/bfnrt`, t.at(pos+1)); i >= 0 {
		t.unescaped = append(t.unescaped, "\"\\/\b\f\n\r\t"[i])
		return pos + 2, nil
	}
	r, ok := t.codeUnit(pos)
	if !ok {
		return pos, t.unexpected(pos + 1)
	}
	pos += codeUnitBytes
	if utf16.IsSurrogate(r) {
		second, _ := t.codeUnit(pos)
		if r = utf16.DecodeRune(r, second); r != utf8.RuneError {
			pos += codeUnitBytes
		}
	}
	t.unescaped = utf8.AppendRune(t.unescaped, r)
	return pos, nil
}

const codeUnitBytes = len(`\u0000`)

func (t *Tape) codeUnit(pos int) (_ rune, ok bool) {
	if pos+codeUnitBytes > len(t.text) || t.text[pos] != '\\' || t.text[pos+1] != 'u' {
		return 0, false
	}
	unit, err := strconv.ParseUint(string(t.text[pos+2:pos+codeUnitBytes]), 16, 16)
	return rune(unit), err == nil
}

func (t *Tape) container(kind orderedjson.Kind, closing byte, start, depth int) (pos int, err error) {
	if depth > DepthMax { // keeps I3
		return start, ErrTooDeep
	}
	v, count := Value(len(t.tokens)), int32(0)
	t.add(kind, start, start)
	for pos = t.skipSpace(start + 1); t.at(pos) != closing; count++ {
		if count > 0 {
			if t.at(pos) != ',' {
				return pos, t.unexpected(pos)
			}
			pos++
		}
		if kind == orderedjson.Object {
			if pos, err = t.name(pos); err != nil {
				return pos, err
			}
		}
		if pos, err = t.value(pos, depth+1); err != nil {
			return pos, err
		}
		pos = t.skipSpace(pos)
	}
	k := &t.tokens[v]
	k.end, k.next, k.count = int32(pos+1), Value(len(t.tokens)), count
	if kind == orderedjson.Object && count > 1 && t.mayRepeatNames(v) {
		t.hideRepeatedNames(v)
	}
	return pos + 1, nil
}

// name parses that of a member, with its colon.
func (t *Tape) name(pos int) (_ int, err error) {
	if pos = t.skipSpace(pos); t.at(pos) != '"' {
		return pos, t.unexpected(pos)
	}
	if pos, err = t.string(pos); err != nil {
		return pos, err
	}
	if pos = t.skipSpace(pos); t.at(pos) != ':' {
		return pos, t.unexpected(pos)
	}
	return pos + 1, nil
}

var seed = maphash.MakeSeed()

func (t *Tape) mayRepeatNames(object Value) bool {
	t.hashes = t.hashes[:0]
	for _, member := range t.Parts(object) {
		t.hashes = append(t.hashes, maphash.Bytes(seed, t.Text(NameOf(member))))
	}
	slices.Sort(t.hashes)
	return len(slices.Compact(t.hashes)) < t.Len(object)
}

// keeps I2
func (t *Tape) hideRepeatedNames(object Value) {
	last := map[string]Value{}
	for _, member := range t.Parts(object) {
		name := string(t.Text(NameOf(member)))
		if earlier, repeats := last[name]; repeats {
			t.tokens[earlier].isHidden = true
			t.tokens[object].count--
			t.tokens[object].hidden++
		}
		last[name] = NameOf(member)
	}
}
