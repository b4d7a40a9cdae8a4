package serde

import (
	"encoding/base64"
	"encoding/json"
	"fmt"
	"math"
	"math/big"
	"strconv"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

// IsText reports whether bytes are UTF-8 without control characters other than white space.
func IsText(b []byte) bool {
	for _, c := range b {
		if c < '\t' || (c > '\r' && c < ' ') {
			return false
		}
	}
	return utf8.Valid(b)
}

// appendString appends s as a JSON string. It replaces invalid UTF-8 and, unlike encoding/json, does not escape <, > and &.
func appendString(dst []byte, s string) []byte {
	const hex = "0123456789abcdef"
	plain := 0
	for plain < len(s) && s[plain] >= ' ' && s[plain] < utf8.RuneSelf && s[plain] != '"' && s[plain] != '\\' {
		plain++
	}
	dst = append(append(dst, '"'), s[:plain]...)
	for _, r := range s[plain:] {
		switch {
		case r == '"' || r == '\\':
			dst = append(dst, '\\', byte(r))
		case r == '\n':
			dst = append(dst, `\n`...)
		case r < ' ':
			dst = append(dst, '\\', 'u', '0', '0', hex[r>>4], hex[r&15])
		default:
			dst = utf8.AppendRune(dst, r)
		}
	}
	return append(dst, '"')
}

// appendBytes appends text as a string, and anything else as {"base64":"..."}.
func appendBytes(dst, b []byte) []byte {
	if IsText(b) {
		return appendString(dst, string(b))
	}
	return append(base64.StdEncoding.AppendEncode(append(dst, `{"base64":"`...), b), `"}`...)
}

// appendFloat appends NaN and the infinities as strings, since JSON has no such numbers.
func appendFloat(dst []byte, f float64, bits int) []byte {
	if math.IsNaN(f) || math.IsInf(f, 0) {
		return appendString(dst, strconv.FormatFloat(f, 'g', -1, bits))
	}
	if abs := math.Abs(f); abs != 0 && (abs < 1e-6 || abs >= 1e21) {
		return strconv.AppendFloat(dst, f, 'e', -1, bits)
	}
	return strconv.AppendFloat(dst, f, 'f', -1, bits)
}

// appendComma appends a comma, unless dst ends with the opening bracket of an array or an object.
func appendComma(dst []byte) []byte {
	if last := dst[len(dst)-1]; last == '[' || last == '{' {
		return dst
	}
	return append(dst, ',')
}

// appendName appends the name of an object's member and its colon, after a comma if one is needed.
func appendName(dst []byte, name string) []byte {
	return append(appendString(appendComma(dst), name), ':')
}

// looseToken matches a string, a comment, NaN or an infinity. It matches strings so that their content is left alone.
var looseToken = lazy.Regexp(`"(?:[^"\\]|\\.)*"|//[^\n]*|(?s:/\*.*?\*/)|-?Infinity|NaN`)

// standardJSON drops comments, and turns NaN and the infinities into strings.
func standardJSON(text []byte) []byte {
	if json.Valid(text) {
		return text
	}
	return looseToken().ReplaceAllFunc(text, func(token []byte) []byte {
		switch token[0] {
		case '"':
			return token
		case '/':
			return []byte(" ")
		}
		return appendString(nil, string(token))
	})
}

// shortNumber matches a decimal number whose exponent is small enough to compute with.
var shortNumber = lazy.Regexp(`^-?\d+(\.\d+)?([eE][-+]?0*\d{1,3})?$`)

func exactNumber(number json.Number) (*big.Rat, error) {
	if len(number) <= digitsMax && shortNumber().MatchString(string(number)) {
		if exact, ok := new(big.Rat).SetString(string(number)); ok {
			return exact, nil
		}
	}
	return nil, fmt.Errorf("%.40q is not a number of at most %d digits", number, digitsMax)
}
