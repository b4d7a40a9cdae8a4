package orderedjson

import (
	"cmp"
	"fmt"
	"math"
	"strconv"
	"strings"
)

// parseNumber converts a valid JSON number to the form in which Java prints it.
func parseNumber(literal string, asDecimal bool) (*Value, error) {
	var number *Value
	switch {
	case literal == "-0":
		number = NewNumber("0")
	case !strings.ContainsAny(literal, ".eE"):
		number = NewNumber(literal)
	case asDecimal:
		decimal, ok := formatDecimal(literal)
		if !ok {
			return nil, fmt.Errorf("the exponent of %.40s is out of range", literal)
		}
		number = NewNumber(decimal)
	default:
		f, err := strconv.ParseFloat(literal, 64)
		if err != nil && !math.IsInf(f, 0) {
			return nil, err
		}
		number = NewDouble(f)
	}
	if max(countDigits(literal), countDigits(number.text)) > NumberDigitsMax {
		return nil, fmt.Errorf("a number has more than %d digits", NumberDigitsMax)
	}
	return number, nil
}

func countDigits(literal string) (n int) {
	for _, c := range literal {
		if '0' <= c && c <= '9' {
			n++
		}
	}
	return n
}

// NewDouble returns a number that prints as Java's Double does. NaN and the infinities become strings, since JSON has no such numbers.
func NewDouble(f float64) *Value {
	switch {
	case math.IsNaN(f):
		return NewString("NaN")
	case math.IsInf(f, 1):
		return NewString("Infinity")
	case math.IsInf(f, -1):
		return NewString("-Infinity")
	}
	if abs := math.Abs(f); abs == 0 || (abs >= 1e-3 && abs < 1e7) {
		plain := strconv.FormatFloat(f, 'f', -1, 64)
		if !strings.Contains(plain, ".") {
			plain += ".0"
		}
		return NewNumber(plain)
	}
	scientific := strconv.FormatFloat(f, 'E', -1, 64)
	if !strings.Contains(scientific, ".") {
		scientific = strconv.FormatFloat(f, 'E', 1, 64)
	}
	return NewNumber(plainExponent.Replace(scientific))
}

var plainExponent = strings.NewReplacer("E+0", "E", "E+", "E", "E-0", "E-")

// formatDecimal prints a number as Java's BigDecimal does. It keeps trailing zeros. ok is false if the exponent is out of range.
func formatDecimal(literal string) (_ string, ok bool) {
	unsigned, isNegative := strings.CutPrefix(strings.ToUpper(literal), "-")
	mantissa, exponentText, _ := strings.Cut(unsigned, "E")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	exponent, err := strconv.ParseInt(cmp.Or(exponentText, "0"), 10, 32)
	if err != nil {
		return "", false
	}
	digits := cmp.Or(strings.TrimLeft(whole+fraction, "0"), "0")
	scale := int64(len(fraction)) - exponent // how many of the digits follow the point
	point := int64(len(digits)) - scale      // how many precede it
	if max(scale, point) > math.MaxInt32 {
		return "", false
	}
	sign := ""
	if isNegative && digits != "0" {
		sign = "-"
	}
	switch {
	case scale == 0:
		return sign + digits, true
	case scale > 0 && point > 0:
		return sign + digits[:point] + "." + digits[point:], true
	case scale > 0 && point > -6:
		return sign + "0." + strings.Repeat("0", int(-point)) + digits, true
	}
	return fmt.Sprintf("%s%sE%+d", sign, strings.TrimSuffix(digits[:1]+"."+digits[1:], "."), point-1), true
}
