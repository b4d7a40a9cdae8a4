package serde

import (
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"math/big"
	"math/bits"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lazy"
)

// An avroTimeType is a logical type for dates or times. It counts units since 1970 or, if it has no layout, since midnight.
type avroTimeType struct {
	unit   time.Duration
	layout string
}

const (
	day         = 24 * time.Hour
	localLayout = "2006-01-02T15:04:05.999999999"
	// digitsMax bounds a decimal's digits and its scale. Without a bound, a few bytes of scale could expand to very many digits.
	digitsMax = 1000
	// firstSecond and lastSecond bound the years 1 to 9999.
	firstSecond, lastSecond = -62135596800, 253402300799
)

var avroTimeTypes = map[string]avroTimeType{
	"date":                   {day, time.DateOnly},
	"time-millis":            {time.Millisecond, ""},
	"time-micros":            {time.Microsecond, ""},
	"timestamp-millis":       {time.Millisecond, time.RFC3339Nano},
	"timestamp-micros":       {time.Microsecond, time.RFC3339Nano},
	"timestamp-nanos":        {time.Nanosecond, time.RFC3339Nano},
	"local-timestamp-millis": {time.Millisecond, localLayout},
	"local-timestamp-micros": {time.Microsecond, localLayout},
	"local-timestamp-nanos":  {time.Nanosecond, localLayout},
}

// format returns the text for a count of n units. It reports false for a time outside a day, or a year outside 1 to 9999.
func (c avroTimeType) format(n int64) (string, bool) {
	if c.layout == "" {
		return (time.Duration(n) * c.unit).String(), n >= 0 && n <= int64(day/c.unit)
	}
	seconds, nanos := n*int64(day/time.Second), int64(0)
	if c.unit != day {
		perSecond := int64(time.Second / c.unit)
		seconds, nanos = n/perSecond, n%perSecond*int64(c.unit)
	}
	at := time.Unix(seconds, nanos).UTC()
	return at.Format(c.layout), at.Unix() >= firstSecond && at.Unix() <= lastSecond
}

// parse is the inverse of format. It refuses a time that is more precise than the unit.
func (c avroTimeType) parse(text string) (int64, error) {
	at, err := c.parseTime(text)
	if err != nil {
		return 0, err
	}
	const secondsPerDay = int64(day / time.Second)
	seconds, nanos := at.Unix(), int64(at.Nanosecond())
	if nanos%int64(c.unit) != 0 || (c.unit == day && seconds%secondsPerDay != 0) {
		return 0, fmt.Errorf("%.40q is more precise than the type, which counts in steps of %v", text, c.unit)
	}
	if c.unit == day {
		return seconds / secondsPerDay, nil
	}
	if c.unit == time.Nanosecond && !time.Unix(0, at.UnixNano()).Equal(at) {
		return 0, fmt.Errorf("%.40q in nanoseconds is not of the type long", text)
	}
	return seconds*int64(time.Second/c.unit) + nanos/int64(c.unit), nil
}

// parseTime returns a time of day as one on the first day of 1970.
func (c avroTimeType) parseTime(text string) (time.Time, error) {
	if c.layout == "" {
		since, err := time.ParseDuration(text)
		if clock, clockErr := time.Parse(time.TimeOnly, text); clockErr == nil {
			since = clock.Sub(time.Date(0, 1, 1, 0, 0, 0, 0, time.UTC))
			err = nil
		}
		if err != nil || since < 0 || since > day {
			return time.Time{}, fmt.Errorf("%.40q is not a time of day: write it like 12:34:56", text)
		}
		return time.Unix(0, int64(since)), nil
	}
	at, err := time.Parse(c.layout, text)
	if err != nil && strings.HasSuffix(text, "Z") {
		at, err = time.Parse(time.RFC3339Nano, text)
	}
	if err != nil {
		return at, fmt.Errorf("%.40q is not a time of this type: write it like %s", text, time.Unix(0, 0).UTC().Format(c.layout))
	}
	return at, nil
}

var durationParts = []string{"months", "days", "milliseconds"}

// appendLogical appends the readable form of a logical type's value, such as a date or a decimal. It reports false if v has none.
func (t *avroType) appendLogical(dst []byte, v any) (_ []byte, ok bool) {
	var count int64
	switch v := v.(type) {
	case int32:
		count = int64(v)
	case int64:
		count = v
	case []byte:
		return t.appendLogicalBytes(dst, v)
	}
	text, ok := avroTimeTypes[t.logical].format(count)
	return appendString(dst, text), ok
}

func (t *avroType) appendLogicalBytes(dst, b []byte) (_ []byte, ok bool) {
	switch t.logical {
	case "uuid":
		return appendString(dst, uuidText(b)), true
	case "duration":
		dst = append(dst, '{')
		for i, name := range durationParts {
			dst = strconv.AppendUint(appendName(dst, name), uint64(binary.LittleEndian.Uint32(b[4*i:])), 10)
		}
		return append(dst, '}'), true
	case "big-decimal": // the digits as Avro bytes, followed by the scale as an Avro int
		size, n := binary.Varint(b)
		if n <= 0 || size < 0 || size >= int64(len(b)-n) {
			return nil, false
		}
		scale, m := binary.Varint(b[n+int(size):])
		if n+int(size)+m != len(b) {
			return nil, false
		}
		return appendDecimal(dst, b[n:n+int(size)], scale)
	}
	return appendDecimal(dst, b, int64(t.scale))
}

// appendDecimal appends a decimal whose unscaled value is digits, in big-endian two's complement. It reports false beyond digitsMax.
func appendDecimal(dst, digits []byte, scale int64) (_ []byte, ok bool) {
	const plainScaleMax = 40 // a larger scale is written as an exponent, which keeps the text short
	if len(digits) == 0 || len(digits) > digitsMax/2 || scale > digitsMax || scale < -digitsMax {
		return nil, false
	}
	n := fromTwosComplement(digits)
	if scale < 0 || scale > plainScaleMax {
		return fmt.Appendf(dst, "%de%d", n, -scale), true
	}
	exact := new(big.Rat).SetFrac(n, powerOfTen(int(scale)))
	places, _ := exact.FloatPrec()
	return append(dst, exact.FloatString(places)...), true
}

func powerOfTen(n int) *big.Int { return new(big.Int).Exp(big.NewInt(10), big.NewInt(int64(n)), nil) }

func uuidText(b []byte) string {
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:16])
}

var uuidPattern = lazy.Regexp(`^[[:xdigit:]]{8}(-[[:xdigit:]]{4}){3}-[[:xdigit:]]{12}$`)

func (t *avroType) isDecimal() bool { return t.logical == "decimal" || t.logical == "big-decimal" }

// durationBytes is the inverse of appendLogicalBytes for a duration.
func durationBytes(object []byte) (b []byte, _ error) {
	var members map[string]*uint32
	err := json.Unmarshal(object, &members)
	for _, name := range durationParts {
		if err != nil || len(members) != len(durationParts) || members[name] == nil {
			return nil, errors.New(`write a duration like {"months":0,"days":1,"milliseconds":0}`)
		}
		b = binary.LittleEndian.AppendUint32(b, *members[name])
	}
	return b, nil
}

// smallDecimalBytes is decimalBytes without big numbers, for a decimal of a few digits that fits. Otherwise it returns nil.
func (t *avroType) smallDecimalBytes(number string) []byte {
	const int64Bytes, int64Digits = 8, 18
	unsigned, isNegative := strings.CutPrefix(number, "-")
	whole, fraction, hasPoint := strings.Cut(unsigned, ".")
	isComplete := whole != "" && hasPoint == (fraction != "")
	fits := len(fraction) <= t.scale && len(whole)+t.scale <= min(t.precision, int64Digits) && t.Size <= int64Bytes
	if t.logical != "decimal" || !isComplete || !fits {
		return nil
	}
	magnitude, err := strconv.ParseUint(whole+fraction, 10, 64)
	if err != nil {
		return nil
	}
	n := int64(magnitude)
	for range t.scale - len(fraction) {
		n *= 10
	}
	if isNegative {
		n = -n
	}
	size := max(t.Size, bits.Len64(uint64(max(n, ^n)))/8+1)
	return binary.BigEndian.AppendUint64(nil, uint64(n))[int64Bytes-size:]
}

// decimalBytes encodes a number as a decimal or a big-decimal. It refuses a number that the type would round.
func (t *avroType) decimalBytes(number json.Number) ([]byte, error) {
	if small := t.smallDecimalBytes(string(number)); small != nil {
		return small, nil
	}
	return t.bigDecimalBytes(number)
}

func (t *avroType) bigDecimalBytes(number json.Number) ([]byte, error) {
	exact, err := exactNumber(number)
	if err != nil {
		return nil, err
	}
	scale := t.scale
	if t.logical == "big-decimal" {
		scale, _ = exact.FloatPrec()
	}
	if scale > digitsMax || t.Size > digitsMax {
		return nil, fmt.Errorf("a decimal may have %d digits", digitsMax)
	}
	if !exact.Mul(exact, new(big.Rat).SetInt(powerOfTen(scale))).IsInt() {
		return nil, fmt.Errorf("%.40s has more than %d digits after the point", number, scale)
	}
	n := exact.Num()
	if t.logical == "decimal" && len(new(big.Int).Abs(n).String()) > t.precision {
		return nil, fmt.Errorf("%.40s has more than %d digits before the point", number, t.precision-scale)
	}
	magnitude := n
	if n.Sign() < 0 {
		magnitude = new(big.Int).Not(n)
	}
	digits := make([]byte, max(t.Size, magnitude.BitLen()/8+1))
	new(big.Int).Mod(n, new(big.Int).Lsh(big.NewInt(1), uint(8*len(digits)))).FillBytes(digits)
	if t.logical == "decimal" {
		return digits, nil
	}
	encoded := binary.AppendVarint(nil, int64(len(digits)))
	encoded = append(encoded, digits...)
	return binary.AppendVarint(encoded, int64(scale)), nil
}
