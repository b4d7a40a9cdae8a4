package orderedjson

import (
	"fmt"
	"strings"
)

// String prints the value without white space. It is empty for nil.
func (v *Value) String() string { return string(v.Append(nil)) }

// Append appends what String returns.
func (v *Value) Append(dst []byte) []byte {
	switch v.Kind() {
	case String:
		return AppendString(dst, v.text)
	case Array:
		dst = append(dst, '[')
		for i, item := range v.items {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = item.Append(dst)
		}
		return append(dst, ']')
	case Object:
		dst = append(dst, '{')
		for i, name := range v.names {
			if i > 0 {
				dst = append(dst, ',')
			}
			dst = v.members[name].Append(append(AppendString(dst, name), ':'))
		}
		return append(dst, '}')
	}
	return append(dst, v.Text()...)
}

// AppendString appends s as a JSON string. It escapes only what JSON requires.
func AppendString(dst []byte, s string) []byte {
	const special, escaped = "\"\\\b\t\n\f\r", `"\btnfr`
	plain := 0
	for plain < len(s) && s[plain] >= ' ' && s[plain] != '"' && s[plain] != '\\' {
		plain++
	}
	dst = append(append(dst, '"'), s[:plain]...)
	for _, c := range []byte(s[plain:]) {
		if c >= ' ' && c != '"' && c != '\\' {
			dst = append(dst, c)
		} else if i := strings.IndexByte(special, c); i >= 0 {
			dst = append(dst, '\\', escaped[i])
		} else {
			dst = fmt.Appendf(dst, `\u%04X`, c)
		}
	}
	return append(dst, '"')
}
