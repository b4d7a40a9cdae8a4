// Package units reads and writes durations, sizes and times as people do. Commands, pages and messages all use it, so that
// they write them in one way. The console's lib/format.js follows the same rules.
package units

import (
	"fmt"
	"math/big"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lazy"
)

const day = 24 * time.Hour

var (
	durationUnits = map[string]time.Duration{
		"ns": time.Nanosecond, "us": time.Microsecond, "ms": time.Millisecond, "s": time.Second, "m": time.Minute, "h": time.Hour, "d": day, "w": 7 * day,
	}
	sizeUnits = map[string]int64{
		"": 1, "b": 1, "kb": 1e3, "mb": 1e6, "gb": 1e9, "tb": 1e12, "pb": 1e15, "kib": 1 << 10, "mib": 1 << 20, "gib": 1 << 30, "tib": 1 << 40, "pib": 1 << 50,
	}
	quantity = lazy.Regexp(`^([0-9]{1,19}(?:\.[0-9]{1,19})?) ?([A-Za-z]*) ?`)
)

// scale multiplies a decimal number that quantity matched by its unit, exactly, and drops the fraction.
func scale(number string, unit int64) *big.Int {
	r, _ := new(big.Rat).SetString(number)
	r.Mul(r, new(big.Rat).SetInt64(unit))
	return new(big.Int).Quo(r.Num(), r.Denom())
}

// ParseDuration reads a duration that is not negative: 7d, 1h30m, 2w, 0, or ISO 8601's PT1H.
// Units are in lower case, because 1M may mean a month.
func ParseDuration(text string) (time.Duration, error) {
	refused := fmt.Errorf("%q is not a duration: write it like 500ms, 90s, 1h30m, 7d or 2w", text)
	rest := strings.TrimSpace(text)
	if rest == "0" {
		return 0, nil
	}
	if d, ok := ParseISODuration(rest); ok && d >= 0 {
		return d, nil
	}
	sum := new(big.Int)
	for first := true; first || rest != ""; first = false {
		m := quantity().FindStringSubmatch(rest)
		if m == nil || durationUnits[m[2]] == 0 {
			return 0, refused
		}
		sum.Add(sum, scale(m[1], int64(durationUnits[m[2]])))
		rest = rest[len(m[0]):]
	}
	if !sum.IsInt64() {
		return 0, fmt.Errorf("%q is longer than 292 years", text)
	}
	return time.Duration(sum.Int64()), nil
}

// FormatDuration writes a duration as ParseDuration reads it, rounded to milliseconds: 7d, 1h30m, 1s500ms.
func FormatDuration(d time.Duration) string {
	var sign, out string
	if d = d.Round(time.Millisecond); d < 0 {
		sign, d = "-", max(-d, -(d+1))
	}
	for _, name := range []string{"d", "h", "m", "s", "ms"} {
		if unit := durationUnits[name]; d >= unit {
			out += fmt.Sprintf("%d%s", d/unit, name)
			d %= unit
		}
	}
	if out == "" {
		return "0s"
	}
	return sign + out
}

// FormatAge writes milliseconds as FormatDuration does, rounded to the two largest units: 1h6m, 2d12h, 5s.
func FormatAge(ms int64) string {
	if days := ms / day.Milliseconds(); days >= 1000 || days <= -1000 { // a time.Duration ends at 292 years
		return fmt.Sprintf("%dd", days)
	}
	d := time.Duration(ms) * time.Millisecond
	for _, step := range [][2]time.Duration{{day, time.Hour}, {time.Hour, time.Minute}, {time.Second, time.Second}} {
		if d.Abs() >= step[0] {
			return FormatDuration(d.Round(step[1]))
		}
	}
	return FormatDuration(d)
}

// ParseSize reads a number of bytes that is not negative: 10GiB, 500MB or 1024. A MB is 1,000,000 bytes.
func ParseSize(text string) (int64, error) {
	trimmed := strings.TrimSpace(text)
	m := quantity().FindStringSubmatch(trimmed)
	if m == nil || m[0] != trimmed {
		m = []string{"", "", "?"}
	}
	unit := sizeUnits[strings.ToLower(m[2])]
	if unit == 0 || unit == 1 && strings.Contains(m[1], ".") {
		return 0, fmt.Errorf("%q is not a size: write it like 1024, 500MB or 10GiB", text)
	}
	n := scale(m[1], unit)
	if !n.IsInt64() {
		return 0, fmt.Errorf("%q is larger than 8 EiB", text)
	}
	return n.Int64(), nil
}

// FormatSize writes a number of bytes: 812 B, 1.5 KiB, 20.0 GiB.
func FormatSize(n int64) string {
	const unit = 1024
	if n < unit {
		return fmt.Sprintf("%d B", n)
	}
	value, names := float64(n)/unit, []string{"KiB", "MiB", "GiB", "TiB"}
	for len(names) > 1 && value >= unit-0.05 { // or it would be rounded to 1024.0
		value, names = value/unit, names[1:]
	}
	return fmt.Sprintf("%.1f %s", value, names[0])
}

// ParseTime reads an ISO 8601 date, or a date and a time. Without a zone it is in UTC, as in Kafka's tools.
func ParseTime(text string) (time.Time, error) {
	iso := strings.Replace(strings.ToUpper(strings.TrimSpace(text)), " ", "T", 1)
	layouts := []string{time.DateOnly}
	for _, clock := range []string{"T15:04:05", "T15:04"} {
		for _, zone := range []string{"", "Z07:00", "Z0700", "Z07"} {
			layouts = append(layouts, time.DateOnly+clock+zone)
		}
	}
	for _, layout := range layouts {
		if t, err := time.Parse(layout, iso); err == nil {
			return t, nil
		}
	}
	return time.Time{}, fmt.Errorf("%q is not a time: write it like 2026-01-31, 2026-01-31T12:00:00Z or 2026-01-31T13:00+01:00", text)
}
