package rest

import (
	"bytes"
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/serde"
)

// A needle is the text that a search looks for in keys, values or headers.
type needle struct {
	text       []byte
	ignoreCase bool
	// member is set if the text is a line of the JSON view, which has other white space than the stored JSON.
	member *regexp.Regexp
}

var jsonViewLine = lazy.Regexp(`^\s*("(?:[^"\\]|\\.)*")\s*:\s+("(?:[^"\\]|\\.)*"|[-+.\w]{1,100}|\{\}?|\[\]?),?\s*$`)

func newNeedle(text string, ignoreCase bool) needle {
	if ignoreCase {
		text = strings.ToLower(text)
	}
	n := needle{text: []byte(text), ignoreCase: ignoreCase}
	if m := jsonViewLine().FindStringSubmatch(strings.ToValidUTF8(text, "\uFFFD")); m != nil {
		end := `\s*[,}]`
		if m[2] == "{" || m[2] == "[" {
			end = ""
		}
		n.member = regexp.MustCompile(regexp.QuoteMeta(m[1]) + `\s*:\s*` + regexp.QuoteMeta(m[2]) + end)
	}
	return n
}

func (n needle) empty() bool { return len(n.text) == 0 }

func (n needle) is(data []byte) bool {
	if n.ignoreCase {
		data = bytes.ToLower(data)
	}
	return bytes.Equal(data, n.text)
}

func (n needle) in(data []byte) bool {
	if n.ignoreCase {
		data = bytes.ToLower(data)
	}
	return bytes.Contains(data, n.text) || (n.member != nil && n.member.Match(data))
}

// A textSearch looks for a text in every part of a record, in the forms in which the console shows it.
type textSearch struct {
	needles []needle // the text, and the same with its escapes undone
	hex     string   // the text, if it may be the beginning of a binary key
}

var (
	// escapes are how the console shows invisible characters.
	escapes  = lazy.Regexp(`(\\u[0-9a-f]{4})+`)
	hexBytes = lazy.Regexp(`^[0-9a-f]{2}( [0-9a-f]{2})*$`)
)

// newTextSearch returns nil for an empty text.
func newTextSearch(text string, ignoreCase bool) *textSearch {
	if text == "" {
		return nil
	}
	s := &textSearch{needles: []needle{newNeedle(text, ignoreCase)}}
	if plain := escapes().ReplaceAllStringFunc(text, unescape); plain != text {
		s.needles = append(s.needles, newNeedle(plain, ignoreCase))
	}
	if hexBytes().MatchString(text) {
		s.hex = text
	}
	return s
}

func unescape(escaped string) (plain string) {
	if err := json.Unmarshal([]byte(`"`+escaped+`"`), &plain); err != nil {
		return escaped
	}
	return plain
}

func (s *textSearch) in(r *record.Record, key, value *lazyField) bool {
	for _, n := range s.needles {
		// A key that looks like text is shown as JSON too, if it is read as a number.
		if n.in(r.Key) || n.in(key.get().JSON) || n.inHeaders(r) || value.contains(r.Value, n) {
			return true
		}
	}
	if s.hex == "" {
		return false
	}
	shownAsHex := !serde.IsText(r.Key) || len(bytes.TrimSpace(r.Key)) == 0
	return shownAsHex && strings.HasPrefix(fmt.Sprintf("% x", r.Key[:min(len(r.Key), len(s.hex))]), s.hex)
}

// inHeaders looks at each header as name=value.
func (n needle) inHeaders(r *record.Record) bool {
	return slices.ContainsFunc(r.Headers, func(h record.Header) bool { return n.in(append([]byte(h.Key+"="), h.Value...)) })
}
