package config

import (
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
	"github.com/quire-log/quire/internal/base/textfile"
)

// The parser is our own because the Go libraries for this format differ from java.util.Properties on continued lines in CRLF
// files, empty keys and surrogate pairs.

const (
	propertiesBytesMax = 16 << 20
	blanks             = " \t\f"
)

// Properties is a parsed properties file.
type Properties struct {
	Values   map[string]string // the last value of a repeated key wins
	Lines    map[string]int    // where each key was last set, from 1
	Warnings []string          // legal but probably unintended entries, as "KEY: text"; they never quote a value
}

// ReadProperties returns the values of ParseProperties.
func ReadProperties(r io.Reader) (map[string]string, error) {
	p, err := ParseProperties(r)
	return p.Values, err
}

// ParseProperties parses as java.util.Properties does. The encoding is ISO 8859-1 unless the file has a byte order mark.
func ParseProperties(r io.Reader) (Properties, error) {
	raw, err := io.ReadAll(io.LimitReader(r, propertiesBytesMax+1))
	if err != nil {
		return Properties{}, err
	}
	if len(raw) > propertiesBytesMax {
		return Properties{}, errors.New("properties: larger than 16 MiB")
	}
	text, marked, err := textfile.Decode(raw)
	if err != nil {
		return Properties{}, err
	}
	return parseProperties(string(text), !marked)
}

var (
	inlineComment = lazy.Regexp(`[ \t]#`)
	// This matches a value from which the escaped backslashes were taken out. A path loses them even before t, n, r and f.
	droppedBackslash = lazy.Regexp(`\\[^tnrfu \t:=#!"']|(^|,\s*)([A-Za-z]\\?:|\.\.?)\\[tnrf]`)
	homeDirectory    = lazy.Regexp(`(^|,\s*|^file://)(~|\$HOME|%USERPROFILE%)([/\\,]|$)`)
)

func parseProperties(text string, latin1 bool) (Properties, error) {
	p := Properties{Values: map[string]string{}, Lines: map[string]int{}}
	var entry []byte // the lines of one entry, joined
	first := 0
	for n := 1; text != ""; n++ {
		line, ending := text, ""
		if i := strings.IndexAny(text, "\r\n"); i >= 0 {
			line, ending = text[:i], text[i:i+1]
			if strings.HasPrefix(text[i:], "\r\n") {
				ending = "\r\n"
			}
		}
		text = text[len(line)+len(ending):]
		line = strings.TrimLeft(line, blanks)
		if len(entry) == 0 {
			if line == "" || line[0] == '#' || line[0] == '!' {
				continue
			}
			first = n
		}
		entry = append(entry, line...)
		if endsInEscape(line) {
			entry = entry[:len(entry)-1]
			// Java makes an empty key of a lone backslash on the last line, unless CRLF follows it.
			if text != "" || len(entry) == 0 && ending == "\r\n" {
				continue
			}
		}
		if err := p.add(string(entry), first, latin1); err != nil {
			return Properties{}, fmt.Errorf("line %d: %w", first, err)
		}
		entry = entry[:0]
	}
	return p, nil
}

func endsInEscape(s string) bool { return (len(s)-len(strings.TrimRight(s, `\`)))%2 == 1 }

// add splits an entry at its first unescaped separator and stores it.
func (p *Properties) add(entry string, line int, latin1 bool) error {
	end := 0
	for ; end < len(entry) && strings.IndexByte("=:"+blanks, entry[end]) < 0; end++ {
		if entry[end] == '\\' && end+1 < len(entry) {
			end++
		}
	}
	raw := strings.TrimLeft(entry[end:], blanks)
	if raw != "" && (raw[0] == '=' || raw[0] == ':') {
		raw = strings.TrimLeft(raw[1:], blanks)
	}
	key, err := unescape(entry[:end], latin1)
	if err != nil {
		return err
	}
	if p.Values[key], err = unescape(raw, latin1); err != nil {
		return err
	}
	warn := func(applies bool, text string) {
		if applies && key != "" {
			p.Warnings = append(p.Warnings, printable(key)+": "+text)
		}
	}
	warn(p.Lines[key] > 0, fmt.Sprintf("set on line %d and again on line %d; the last value wins", p.Lines[key], line))
	warn(inlineComment().MatchString(raw), "the text after # is part of the value; put a comment on its own line")
	warn(endsInEscape(strings.TrimRight(raw, blanks)), "a space follows the backslash, so the value does not continue on the next line")
	warn(len(raw) > 1 && (raw[0] == '"' || raw[0] == '\'') && raw[len(raw)-1] == raw[0], "the quotes are part of the value")
	warn(droppedBackslash().MatchString(strings.ReplaceAll(raw, `\\`, "_")),
		`a single backslash is an escape and is not part of the value; write \\, or / in a path`)
	warn(homeDirectory().MatchString(raw), "the home directory is not expanded; write the absolute path")
	warn(latin1 && utf8.ValidString(raw) && utf8.RuneCountInString(raw) < len(raw),
		`the value looks like UTF-8 but is read as ISO 8859-1, as in Kafka; use \uXXXX escapes`)
	p.Lines[key] = line
	return nil
}

func unescape(s string, latin1 bool) (string, error) {
	var units []uint16 // UTF-16, so that two escapes can form a surrogate pair
	for s != "" {
		escaped := s[0] == '\\' && len(s) > 1
		if escaped {
			s = s[1:]
		}
		r, size := rune(s[0]), 1
		if !latin1 {
			r, size = utf8.DecodeRuneInString(s)
		}
		s = s[size:]
		if escaped && r == 'u' {
			n, err := strconv.ParseUint(s[:min(4, len(s))], 16, 16)
			if err != nil || len(s) < 4 {
				return "", errors.New(`malformed \uxxxx encoding; write a backslash as \\`)
			}
			units, s = append(units, uint16(n)), s[4:]
			continue
		}
		if i := strings.IndexRune("tnrf", r); escaped && i >= 0 {
			r = rune("\t\n\r\f"[i])
		}
		units = utf16.AppendRune(units, r)
	}
	return string(utf16.Decode(units)), nil
}

// printable quotes a key that has invisible or non-ASCII characters.
func printable(key string) string {
	if quoted := strconv.QuoteToASCII(key); len(quoted) != len(key)+2 {
		return quoted
	}
	return key
}

// FormatProperty returns a line of a properties file, in ASCII.
func FormatProperty(key, value string) string {
	return escape(key, `\=:#! `) + "=" + escape(value, `\`) + "\n"
}

func escape(text, special string) string {
	var out []byte
	for i, unit := range utf16.Encode([]rune(text)) {
		switch {
		case unit < ' ' || unit > '~':
			out = fmt.Appendf(out, `\u%04x`, unit)
		case strings.ContainsRune(special, rune(unit)) || i == 0 && unit == ' ':
			out = append(out, '\\', byte(unit))
		default:
			out = append(out, byte(unit))
		}
	}
	return string(out)
}
