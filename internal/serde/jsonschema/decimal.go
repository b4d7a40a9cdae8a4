package jsonschema

import (
	"cmp"
	"errors"
	"math"
	"math/big"
	"strconv"
	"strings"
)

// A decimal is a number without rounding: sign * 0.digits * 10^exponent. Equal numbers have equal decimals.
type decimal struct {
	sign     int
	digits   string // without zeros at its ends
	exponent int64
}

// parseDecimal takes a JSON number. It caps an exponent at 32 bits. NaN and the infinities keep their letters as digits.
func parseDecimal(text string) decimal {
	unsigned, isNegative := strings.CutPrefix(text, "-")
	mantissa, exponentText, _ := strings.Cut(strings.ToUpper(unsigned), "E")
	whole, fraction, _ := strings.Cut(mantissa, ".")
	significant := strings.TrimLeft(whole+fraction, "0")
	exponent, err := strconv.ParseInt(cmp.Or(exponentText, "0"), 10, 32)
	if significant == "" || errors.Is(err, strconv.ErrSyntax) {
		return decimal{}
	}
	d := decimal{1, strings.TrimRight(significant, "0"), exponent + int64(len(significant)-len(fraction))}
	if isNegative {
		d.sign = -1
	}
	return d
}

// roundNumber returns the nearest float64, which may be infinite.
func roundNumber(text []byte) float64 {
	f, err := strconv.ParseFloat(string(text), 64)
	if errors.Is(err, strconv.ErrSyntax) {
		return math.NaN()
	}
	return f
}

func (d decimal) compare(other decimal) int {
	byMagnitude := cmp.Or(cmp.Compare(d.exponent, other.exponent), cmp.Compare(d.digits, other.digits))
	return cmp.Or(cmp.Compare(d.sign, other.sign), d.sign*byMagnitude)
}

// scale is the power of ten of the last digit.
func (d decimal) scale() int64 { return d.exponent - int64(len(d.digits)) }

// isDouble reports whether JavaScript or Python can have written the number for its nearest float64.
func (d decimal) isDouble(rounded float64) bool {
	return d == parseDecimal(strconv.FormatFloat(rounded, 'e', -1, 64))
}

// isMultipleOf takes time by the square of the digits.
func (d decimal) isMultipleOf(divisor decimal) bool {
	shift := d.scale() - divisor.scale()
	if d.sign == 0 || divisor.sign == 0 || shift < 0 { // the last digit is no zero, so ten does not divide the digits
		return d.sign == 0 && divisor.sign != 0
	}
	n, isNumber := new(big.Int).SetString(d.digits, 10)
	m, isDivisor := new(big.Int).SetString(divisor.digits, 10)
	if !isNumber || !isDivisor {
		return false
	}
	n.Mul(n, new(big.Int).Exp(big.NewInt(10), big.NewInt(shift), m))
	return n.Mod(n, m).Sign() == 0
}

func (d decimal) appendTo(dst []byte) []byte {
	dst = append(strconv.AppendInt(dst, int64(d.sign), 10), d.digits...)
	return strconv.AppendInt(append(dst, 'e'), d.exponent, 10)
}
