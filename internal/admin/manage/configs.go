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

// WithoutUnit turns a value such as 3d or 10GiB into the plain number that a broker expects for the key.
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

// Meaning formats a value with its unit, such as 7d. It returns "" if the key has no unit, or the value is not a positive number.
func Meaning(key, value string) string {
	switch n, err := strconv.ParseInt(value, 10, 64); {
	case err != nil:
	case n == math.MaxInt64, n == -1 && hasNoLimit(key):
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
	Own   bool // the topic sets the value itself, and does not inherit it
}

func items(list string) []string {
	return slices.DeleteFunc(config.SplitList(list), func(item string) bool { return item == "" })
}

// CanDelete reports whether a change of a topic config can delete records that would otherwise be kept.
// old is nil if the present value is not known. value is nil if the config is reset to its default.
func CanDelete(key string, old *Setting, value *string) bool {
	enables := value != nil && strings.EqualFold(*value, "true")
	switch key {
	case "remote.log.delete.on.disable":
		return enables
	case "retention.exact":
		return enables && (old == nil || old.Value != "true")
	case "remote.storage.enable": // remote.log.delete.on.disable may have been set long ago
		return !enables && old != nil && strings.EqualFold(old.Value, "true")
	case "retention.hold.groups":
		return old != nil && (value == nil || hasOtherItems(old.Value, *value))
	case "min.compaction.lag.ms", "retention.hold.max.ms", "retention.hold.max.bytes": // holds are described only where they are set
		return old != nil && value != nil && lowersLimit(old, value)
	case "retention.ms", "retention.bytes", "cleanup.policy":
		switch {
		case old == nil:
			return true
		case value == nil:
			return old.Own
		case key == "cleanup.policy":
			return hasOtherItems(*value, old.Value)
		}
		return lowersLimit(old, value)
	}
	return false
}

// hasOtherItems reports whether a comma-separated list has an item that the other list lacks.
func hasOtherItems(list, other string) bool {
	return slices.ContainsFunc(items(list), func(item string) bool { return !slices.Contains(items(other), item) })
}

// lowersLimit reports whether a new limit is lower than the old one. A negative value means no limit. Neither may be nil.
func lowersLimit(old *Setting, value *string) bool {
	was, _ := strconv.ParseInt(old.Value, 10, 64) // both were validated
	will, _ := strconv.ParseInt(*value, 10, 64)
	return will >= 0 && (was < 0 || will < was)
}
