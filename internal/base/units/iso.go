package units

import (
	"math"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/lazy"
)

var durationPattern = lazy.Regexp(`(?i)^([-+]?)P(?:([-+]?[0-9]+)D)?` +
	`(T(?:([-+]?[0-9]+)H)?(?:([-+]?[0-9]+)M)?(?:([-+]?[0-9]+)(?:[.,]([0-9]{0,9}))?S)?)?$`)

// ParseISODuration reads an ISO 8601 duration such as PT1H or -P2DT3H, as Java's Duration.parse does.
func ParseISODuration(text string) (time.Duration, bool) {
	m := durationPattern().FindStringSubmatch(text)
	if m == nil || strings.EqualFold(m[3], "T") || m[2] == "" && m[3] == "" {
		return 0, false
	}
	seconds := 0.0
	for i, unit := range map[int]float64{2: 24 * 3600, 4: 3600, 5: 60, 6: 1} {
		if m[i] == "" {
			continue
		}
		n, err := strconv.ParseInt(m[i], 10, 64)
		if err != nil {
			return 0, false
		}
		seconds += float64(n) * unit
	}
	if m[7] != "" {
		fraction, err := strconv.ParseFloat("0."+m[7], 64)
		if err != nil {
			return 0, false
		}
		seconds += math.Copysign(fraction, map[bool]float64{true: -1, false: 1}[strings.HasPrefix(m[6], "-")])
	}
	if m[1] == "-" {
		seconds = -seconds
	}
	if math.Abs(seconds) > math.MaxInt64/1e9 {
		return 0, false
	}
	return time.Duration(seconds * 1e9), true
}
