package manage

import (
	"math"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/units"
	"github.com/quire-log/quire/internal/config"
)

// hasNoLimit reports whether -1 means "unlimited" for a key.
func hasNoLimit(key string) bool {
	key = strings.TrimPrefix(key, "log.")
	return key == "retention.ms" || key == "retention.bytes"
}

// WithoutUnit turns a value such as 3d or 10GiB into the number that a broker takes for the key.
func WithoutUnit(key, value string) (string, error) {
	switch _, err := strconv.ParseInt(value, 10, 64); {
	case err == nil:
	case value == "unlimited" && hasNoLimit(key):
		return "-1", nil
	case strings.HasSuffix(key, ".ms"):
		d, err := units.ParseDuration(value)
		return strconv.FormatInt(d.Milliseconds(), 10), err
	case strings.HasSuffix(key, ".bytes"), strings.HasSuffix(key, ".bytes.per.second"):
		n, err := units.ParseSize(value)
		return strconv.FormatInt(n, 10), err
	}
	return value, nil
}

// Meaning writes a value with its unit, such as 7d. It is empty if the key or the value has none.
func Meaning(key, value string) string {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
	case n == -1 && hasNoLimit(key) || n == math.MaxInt64:
		return "unlimited"
	case strings.HasSuffix(key, ".ms") && n > 0 && n <= math.MaxInt64/int64(time.Millisecond):
		return units.FormatDuration(time.Duration(n) * time.Millisecond)
	case strings.HasSuffix(key, ".bytes") && n > 0:
		return units.FormatSize(n)
	}
	return ""
}

// A Setting is the present value of a topic's config.
type Setting struct {
	Value string
	Own   bool // it is not inherited
}

func items(list string) []string {
	return slices.DeleteFunc(config.SplitList(list), func(item string) bool { return item == "" })
}

// CanDelete reports whether a change can delete records that would have been kept. old is nil if it is not known, and value
// is nil for a reset.
func CanDelete(key string, old *Setting, value *string) bool {
	switch {
	case key == "remote.log.delete.on.disable", key == "retention.exact" && (old == nil || old.Value != "true"):
		return value != nil && strings.EqualFold(*value, "true")
	case key == "remote.storage.enable": // remote.log.delete.on.disable may have been set long ago
		return old != nil && strings.EqualFold(old.Value, "true") && (value == nil || !strings.EqualFold(*value, "true"))
	case key == "retention.hold.groups":
		return old != nil && (value == nil || slices.ContainsFunc(items(old.Value), func(g string) bool { return !slices.Contains(items(*value), g) }))
	case key == "retention.hold.max.ms", key == "retention.hold.max.bytes":
		if old == nil || value == nil { // they are described only where they are set
			return false
		}
	case key != "retention.ms" && key != "retention.bytes" && key != "cleanup.policy":
		return false
	case old == nil:
		return true
	case value == nil:
		return old.Own
	case key == "cleanup.policy":
		return slices.ContainsFunc(items(*value), func(p string) bool { return !slices.Contains(items(old.Value), p) })
	}
	was, _ := strconv.ParseInt(old.Value, 10, 64) // both were validated
	will, _ := strconv.ParseInt(*value, 10, 64)
	return will >= 0 && (was < 0 || will < was)
}
