package groups

import (
	"slices"
	"time"

	"github.com/quire-log/quire/internal/admin/manage"
	"github.com/quire-log/quire/internal/kafkatools/javacompat"
	"github.com/quire-log/quire/internal/kafkatools/javacompat/jopt"
)

// sideOfLog says, in Kafka's words, on which side of the log an offset was before it was clamped.
func sideOfLog(wanted, nearest int64) string {
	if wanted > nearest {
		return "higher than latest"
	}
	return "lower than earliest"
}

// resetByTime reads the options that name a time, or an end of the log. ok is false if none of them is given.
func resetByTime(set *jopt.OptionSet, now time.Time) (reset manage.Reset, ok bool, err error) {
	switch {
	case set.Has("to-earliest"):
		return manage.Reset{Kind: manage.ResetToEarliest}, true, nil
	case set.Has("to-latest"):
		return manage.Reset{Kind: manage.ResetToLatest}, true, nil
	case set.Has("to-datetime"):
		text, err := resetValue(set, "to-datetime")
		if err != nil {
			return reset, false, err
		}
		when, err := javacompat.ParseDateTime(text)
		return manage.Reset{Kind: manage.ResetToTime, Value: when}, true, err
	case set.Has("by-duration"):
		text, err := resetValue(set, "by-duration")
		if err != nil {
			return reset, false, err
		}
		d, err := javacompat.ParseDuration(text)
		return manage.Reset{Kind: manage.ResetToTime, Value: now.Add(-d).UnixMilli()}, true, err
	}
	return reset, false, nil
}

// resetValue returns the value of a reset option. If it is repeated, some options take the first value, and the others fail.
func resetValue(s *jopt.OptionSet, way string) (string, error) {
	given := s.All(way)
	if !slices.Contains([]string{"to-offset", "to-datetime", "from-file"}, way) || len(given) == 0 {
		text, _, err := s.Text(way)
		return text, err
	}
	for _, value := range given {
		if !s.Parser.Lookup(way).Accepts(value) {
			return "", jopt.CannotParse(value, way)
		}
	}
	return given[0], nil
}
