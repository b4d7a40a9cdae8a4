package serde

import (
	"bytes"
	"fmt"
	"slices"
	"strings"

	"github.com/twmb/franz-go/pkg/kgo"
)

// A Matcher filters records by their keys, headers and substrings. A record must pass all filters that are given.
type Matcher struct {
	Keys               []string // of which it must have one
	Headers            []string // NAME or NAME=VALUE
	KeyPart, ValuePart string
	IgnoreCase         bool
	// The formats are "" unless the user has named one.
	KeyFormat, ValueFormat Format
}

// A DecodeFunc decodes a key or a value. Its format may be "".
type DecodeFunc func(Field, Format) Decoded

// CheckFormats refuses a format that does not exist.
func (m *Matcher) CheckFormats() error {
	for _, format := range []Format{m.ValueFormat, m.KeyFormat} {
		if format != "" && !slices.Contains(Formats, string(format)) {
			return fmt.Errorf("no format %q: expected one of %s", format, strings.Join(Formats, ", "))
		}
	}
	return nil
}

// Matches reports whether a record passes. It fails if it needs a registry that does not answer.
func (m *Matcher) Matches(r *kgo.Record, decode DecodeFunc) (bool, error) {
	for _, wanted := range m.Headers {
		name, value, hasValue := strings.Cut(wanted, "=")
		isWanted := func(h kgo.RecordHeader) bool {
			return m.equal([]byte(h.Key), name) && (!hasValue || m.equal(h.Value, value))
		}
		if !slices.ContainsFunc(r.Headers, isWanted) {
			return false, nil
		}
	}
	if ok, err := m.MatchesKey(r, decode); !ok || m.ValuePart == "" {
		return ok, err
	}
	return testField(FieldOf(r, false), m.ValueFormat, decode, func(text []byte) bool { return m.contains(text, m.ValuePart) })
}

// MatchesKey is Matches with only the filters of keys.
func (m *Matcher) MatchesKey(r *kgo.Record, decode DecodeFunc) (bool, error) {
	key := FieldOf(r, true)
	if m.Keys != nil {
		isWanted := func(text []byte) bool {
			return slices.ContainsFunc(m.Keys, func(wanted string) bool { return m.equal(text, wanted) })
		}
		if ok, err := testField(key, m.KeyFormat, decode, isWanted); !ok {
			return false, err
		}
	}
	if m.KeyPart != "" {
		return testField(key, m.KeyFormat, decode, func(text []byte) bool { return m.contains(text, m.KeyPart) })
	}
	return true, nil
}

// testField tries the bytes of a key or a value. If those are not text, or a format is given, it also tries their decoded form.
func testField(f Field, format Format, decode DecodeFunc, passes func([]byte) bool) (bool, error) {
	switch {
	case f.Data == nil:
		return false, nil
	case passes(f.Data):
		return true, nil
	case format == "" && IsText(f.Data):
		return false, nil
	}
	decoded := decode(f, format)
	if decoded.Unavailable() {
		return false, decoded.Err
	}
	return slices.ContainsFunc(decoded.Texts(), passes), nil
}

func (m *Matcher) equal(text []byte, wanted string) bool {
	return string(text) == wanted || (m.IgnoreCase && strings.EqualFold(string(text), wanted))
}

func (m *Matcher) contains(text []byte, part string) bool {
	if m.IgnoreCase {
		text, part = bytes.ToLower(text), strings.ToLower(part)
	}
	return bytes.Contains(text, []byte(part))
}
