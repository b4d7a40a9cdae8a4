package table

import (
	"cmp"
	"errors"
	"fmt"
	"strconv"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/quire-log/quire/internal/base/lazy"
)

// A number is a cell that may be one, taken apart. Its value depends on the decimal mark.
type number struct {
	isNegative bool
	currency   rune
	digits     string // with their marks
	exponent   string // with its letter
}

// dashForDecimals finds the dash of a whole amount, as in 5,- or 20.–, which is no sign.
var dashForDecimals = lazy.Regexp(`(\d[.,]) ?[-−–—]{1,2}`)

// splitNumber knows the signs of accountants, (5) and 5-, and a currency symbol on either side.
func splitNumber(text string) (n number, ok bool) {
	if i := leadingDigits(text); i > 0 && (i == len(text) || (text[i] == '.' && isDigits(text[i+1:]))) { // as most are written
		return number{digits: text}, true
	}
	if strings.ContainsAny(text[min(len(text), 1):], "-−–—") {
		text = dashForDecimals().ReplaceAllString(text, "${1}00")
	}
	signs := 0
	if strings.HasPrefix(text, "(") && strings.HasSuffix(text, ")") {
		text, n.isNegative, signs = text[1:len(text)-1], true, 1
	}
	isAffix := func(r rune) bool {
		switch {
		case r == '-' || r == '−' || r == '+':
			n.isNegative = r != '+'
			signs++
		case r >= '0' && r <= '9':
			return false
		case n.currency == 0 && unicode.Is(unicode.Sc, r):
			n.currency = r
		default:
			return unicode.IsSpace(r)
		}
		return true
	}
	n.digits = strings.TrimRightFunc(strings.TrimLeftFunc(text, isAffix), isAffix)
	if i := max(strings.IndexByte(n.digits, 'e'), strings.IndexByte(n.digits, 'E')); i >= 0 {
		n.digits, n.exponent = n.digits[:i], n.digits[i:]
		if _, err := strconv.ParseInt(n.exponent[1:], 10, 32); err != nil {
			return n, false
		}
	}
	return n, signs <= 1
}

func leadingDigits(text string) (n int) {
	for n < len(text) && text[n] >= '0' && text[n] <= '9' {
		n++
	}
	return n
}

func isDigits(text string) bool { return leadingDigits(text) == len(text) }

// read returns the digits before and after a decimal mark. It reports false if the number cannot have that mark.
func (n number) read(mark byte) (whole, fraction string, ok bool) {
	whole = n.digits
	if i := strings.IndexByte(whole, mark); i >= 0 {
		whole, fraction = whole[:i], whole[i+1:]
	}
	if !isDigits(fraction) || len(whole)+len(fraction) == 0 {
		return "", "", false
	}
	if isDigits(whole) {
		return whole, fraction, true
	}
	whole, ok = ungroup(whole)
	return whole, fraction, ok && n.exponent == ""
}

// ungroup removes the marks between thousands. Groups have three digits, but in India all before the last have two.
func ungroup(text string) (digits string, ok bool) {
	first := leadingDigits(text)
	mark, _ := utf8.DecodeRuneInString(text[first:])
	if first == 0 || first > 3 || text[0] == '0' || !strings.ContainsRune(".,'’ \u00a0\u202f", mark) {
		return "", false
	}
	groups := strings.Split(text, string(mark))
	isIndian := mark == ',' && first <= 2 && len(groups[1]) == 2
	for i, group := range groups[1:] {
		size := 3
		if isIndian && i < len(groups)-2 {
			size = 2
		}
		if len(group) != size || !isDigits(group) {
			return "", false
		}
	}
	return strings.Join(groups, ""), true
}

func (n number) fits(mark byte) bool {
	_, _, ok := n.read(mark)
	return ok
}

func isNumber(text string) bool {
	n, ok := splitNumber(text)
	return ok && (n.fits('.') || n.fits(','))
}

// shownMark returns the only decimal mark with which a text is a number, or 0, and the symbol of that number's currency.
func shownMark(text string) (mark byte, currency rune) {
	n, ok := splitNumber(text)
	switch point, comma := ok && n.fits('.'), ok && n.fits(','); {
	case point && comma:
		return 0, n.currency
	case point:
		return '.', n.currency
	case comma:
		return ',', n.currency
	}
	return 0, 0
}

var (
	errNoNumber = errors.New("is not a number")
	errRounded  = errors.New("looks rounded by a spreadsheet: format the column as text or as a number with all its digits, " +
		"and export it again")
)

func (c *column) appendNumber(dst []byte, text string) ([]byte, error) {
	n, ok := splitNumber(text)
	if !ok {
		return nil, errNoNumber
	}
	mark := cmp.Or(c.mark.value, '.')
	whole, fraction, ok := n.read(mark)
	isUndecided := c.mark.value == 0 && (strings.Contains(n.digits, ",") || (!c.assumesPoint && strings.Contains(n.digits, ".")))
	switch {
	case !ok && c.mark.value != 0 && isNumber(text):
		return nil, fmt.Errorf("is not a number with the decimal mark %q", mark)
	case !ok:
		return nil, errNoNumber
	case isUndecided: // keeps I1
		return nil, errors.New("is ambiguous, since its mark may separate thousands: give --decimal-mark '.' or --decimal-mark ','")
	case n.exponent != "" && !c.typ.Float && lacksDigits(text):
		return nil, errRounded
	}
	c.usedAssumption = c.usedAssumption || (c.mark.value == 0 && fraction != "")
	if n.isNegative {
		dst = append(dst, '-')
	}
	dst = append(dst, cmp.Or(strings.TrimLeft(whole, "0"), "0")...)
	isWhole := !c.typ.Fraction && n.exponent == "" && strings.Trim(fraction, "0") == ""
	if fraction != "" && !isWhole {
		dst = append(append(dst, '.'), fraction...)
	}
	return append(dst, n.exponent...), nil
}

// lacksDigits reports whether a text is a number as spreadsheets shorten it, whose exponent stands for digits that are not written.
// Programs that write an exact number with an exponent use a small e, or no plus sign.
func lacksDigits(text string) bool {
	digits, exponent, isShortened := strings.Cut(text, "E+")
	if !isShortened || exponent == "" || !isDigits(exponent) || !isNumber(digits) {
		return false
	}
	decimals := 0
	if i := strings.LastIndexAny(digits, ".,"); i >= 0 {
		decimals = len(digits) - i - 1
	}
	n, err := strconv.Atoi(exponent)
	return err != nil || n > decimals
}

// nonFinite returns the name that the encoders have for NaN or an infinity, or "".
func nonFinite(text string) string {
	if text == "" || text[len(text)-1] <= '9' {
		return ""
	}
	switch strings.ToLower(text) {
	case "nan":
		return "NaN"
	case "inf", "+inf", "infinity", "+infinity":
		return "Infinity"
	case "-inf", "-infinity":
		return "-Infinity"
	}
	return ""
}
