package units

import (
	"math"
	"strings"
	"testing"
	"time"
)

func TestParseDuration(t *testing.T) {
	for text, want := range map[string]time.Duration{
		"0": 0, "7d": 7 * day, "1h30m": 90 * time.Minute, "1h 30m": 90 * time.Minute, "2w": 14 * day, "1.5h": 90 * time.Minute,
		"250ms": 250 * time.Millisecond, "PT1H": time.Hour, "P2DT3H": 51 * time.Hour, "010s": 10 * time.Second,
	} {
		if got, err := ParseDuration(text); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "7", "d", "-1h", "-PT1H", "1M", "1y", "1h30", "1,5h", "99999999w", "P1M"} {
		if got, err := ParseDuration(text); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
	for d, want := range map[time.Duration]string{0: "0s", 7 * day: "7d", 90 * time.Minute: "1h30m", -1500 * time.Millisecond: "-1s500ms", math.MinInt64: "-106751d23h47m16s854ms"} {
		if got := FormatDuration(d); got != want {
			t.Errorf("%v: %q, want %q", d, got, want)
		}
	}
}

func TestFormatAge(t *testing.T) {
	for ms, want := range map[int64]string{
		0: "0s", 7: "7ms", 1499: "1s", 59_600: "1m", 150_215: "2m30s", 3_600_000: "1h", 3_970_000: "1h6m", 216_000_000: "2d12h", math.MaxInt64: "106751991167d",
	} {
		if got := FormatAge(ms); got != want {
			t.Errorf("%d: %q, want %q", ms, got, want)
		}
	}
}

func TestParseSize(t *testing.T) {
	for text, want := range map[string]int64{"0": 0, "1024": 1024, "10GiB": 10 << 30, "500MB": 500e6, "1.5 kib": 1536, "9223372036854775807": math.MaxInt64} {
		if got, err := ParseSize(text); got != want || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "-1", "1.5", "1,5GB", "10G", "GiB", "1GB2MB", "9999PiB", "9223372036854775808"} {
		if got, err := ParseSize(text); err == nil {
			t.Errorf("%q was read as %v", text, got)
		}
	}
}

func TestParseTime(t *testing.T) {
	noon := time.Date(2026, 1, 31, 12, 0, 0, 0, time.UTC)
	for text, want := range map[string]time.Time{
		"2026-01-31": noon.Add(-12 * time.Hour), "2026-01-31T12:00:00Z": noon, "2026-01-31 12:00": noon, "2026-01-31T13:00+01:00": noon,
		"2026-01-31T12:00:00.250": noon.Add(250 * time.Millisecond), "2026-01-31T07:00:00.000-0500": noon, "2026-01-31T14:00:00.000+02": noon,
	} {
		if got, err := ParseTime(text); !got.Equal(want) || err != nil {
			t.Errorf("%q: %v, %v", text, got, err)
		}
	}
	for _, text := range []string{"", "31.01.2026", "2026-02-30", "12:00"} {
		if _, err := ParseTime(text); err == nil || !strings.Contains(err.Error(), "write it like") {
			t.Errorf("%q: %v", text, err)
		}
	}
}

func FuzzUnits(f *testing.F) {
	for _, seed := range []string{"1h30m", "PT1H", "1.5GiB", "2026-01-31T12:00Z"} {
		f.Add(seed)
	}
	f.Fuzz(func(t *testing.T, text string) {
		if d, err := ParseDuration(text); err == nil {
			if again, err := ParseDuration(FormatDuration(d)); d < 0 || err != nil || (again-d).Abs() > time.Millisecond {
				t.Errorf("%q is %v, and %v (%v) after formatting", text, d, again, err)
			}
		}
		if n, err := ParseSize(text); err == nil && n < 0 {
			t.Errorf("%q is %d bytes", text, n)
		}
		if at, err := ParseTime(text); err == nil && at.Year() > 9999 {
			t.Errorf("%q is %v", text, at)
		}
	})
}
