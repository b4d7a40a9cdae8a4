package table

import (
	"cmp"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/orderedjson"
)

const day = 24 * time.Hour

// layouts are the forms in which the encoders take times.
var layouts = map[serde.TimeKind]string{
	serde.Date: time.DateOnly, serde.TimeOfDay: "15:04:05.999999999",
	serde.LocalTimestamp: "2006-01-02T15:04:05.999999999", serde.Timestamp: time.RFC3339Nano,
}

var (
	errNumberAsTime = errors.New("is a number, so say what it counts with --date-format: spreadsheet for a spreadsheet's serial days; " +
		"days, seconds, millis, micros or nanos since 1970; or ymd, dmy or mdy for the digits of a date")
	errOrder     = errors.New("is ambiguous, since either the day or the month may come first: give --date-format dmy or mdy")
	errShortYear = fmt.Errorf("has a year of two digits: give --date-format dmy, mdy or ymd, if all years are from %d to %d",
		firstShortYear, firstShortYear+99)
	errNoZone = errors.New("has no time zone: give --time-zone, such as UTC or Europe/Warsaw")
)

func (c *column) appendTime(dst []byte, text string) ([]byte, error) {
	if c.isInEncodersForm(text) {
		return orderedjson.AppendString(dst, text), nil
	}
	at, hasZone, err := c.readTime(text)
	if err != nil {
		return nil, err
	}
	_, offset := at.Zone()
	isMidnight := at.Equal(time.Date(at.Year(), at.Month(), at.Day(), 0, 0, 0, 0, at.Location()))
	switch kind := c.typ.Time; {
	case at.Year() < 1 || at.Year() > 9999:
		return nil, errors.New("is not within the years 1 to 9999: check --date-format")
	case kind == serde.Date && !isMidnight:
		return nil, errors.New("has a time of day, but its field is a date")
	case kind != serde.Timestamp && offset != 0:
		return nil, fmt.Errorf("has a time zone, but its field is a %s", kind)
	case kind == serde.Timestamp && !hasZone:
		if at, err = inZone(at, c.zone); err != nil {
			return nil, err
		}
	}
	return append(at.AppendFormat(append(dst, '"'), layouts[c.typ.Time]), '"'), nil
}

func startsLikeISO(text string) bool {
	return len(text) >= len(time.DateOnly) && leadingDigits(text) == 4 && text[4] == '-' && text[7] == '-'
}

// isInEncodersForm reports whether a text is a time as records are decoded. It then stays as it is, since a JSON Schema keeps the text.
func (c *column) isInEncodersForm(text string) bool {
	if c.typ.Time == serde.TimeOfDay {
		_, err := time.ParseDuration(text)
		return err == nil && strings.HasSuffix(text, "s")
	}
	if c.typ.Time == serde.Date && len(text) == len(time.DateOnly) && startsLikeISO(text) {
		s, isDate := parseDate(text)
		_, exists := s.wallClock(yearFirst)
		return isDate && exists && s.rest == "" && isDigits(text[5:7]) && isDigits(text[8:])
	}
	isRFC3339 := len(text) > len(time.DateTime) && text[10] == 'T' && text[13] == ':' && text[19] != ','
	if c.typ.Time != serde.Timestamp || !isRFC3339 {
		return false
	}
	_, err := time.Parse(time.RFC3339, text)
	return err == nil
}

// readTime returns a time without a zone as if it were in UTC. keeps I1
func (c *column) readTime(text string) (_ time.Time, hasZone bool, _ error) {
	isTimeOfDay := c.typ.Time == serde.TimeOfDay
	format, order := c.format.value, DateFormat("")
	if format == dayFirst || format == monthFirst || format == yearFirst {
		order = format
	}
	s, ok := parseStamp(text)
	if !ok && isNumber(text) {
		if format != "" && order == "" {
			return c.readCount(text)
		}
		if s, ok = c.readDigits(text, order); !ok {
			return time.Time{}, false, errNumberAsTime
		}
	}
	if !ok || s.hasDate == isTimeOfDay {
		return time.Time{}, false, c.errNoTime()
	}
	at := time.Unix(0, int64(s.clock)).UTC()
	if s.hasDate {
		isOrderGiven := order != "" && c.format.line == 0
		switch order = cmp.Or(s.order, order); {
		case s.shortYear && !isOrderGiven:
			return at, false, errShortYear
		case order == "":
			return at, false, errOrder
		case order == yearFirst && s.order == "" && !s.shortYear:
			return at, false, errors.New("does not begin with its year: check --date-format")
		}
		if at, ok = s.wallClock(order); !ok {
			return at, false, fmt.Errorf("is no day of the calendar in the order %s", order)
		}
	}
	if s.offset != 0 {
		at = at.Add(-time.Duration(s.offset) * time.Second).In(time.FixedZone("", s.offset))
	}
	return at, s.hasOffset, nil
}

func (c *column) errNoTime() error {
	example := time.Date(2026, time.March, 25, 14, 30, 0, 0, time.UTC).Format(layouts[c.typ.Time])
	return fmt.Errorf("is not a %s: write it like %s", c.typ.Time, example)
}

// readDigits reads a date without marks. Unless an option gives the order, only a date such as 20260315 has no other likely reading.
func (c *column) readDigits(text string, order DateFormat) (_ stamp, ok bool) {
	if order != "" && c.format.line == 0 {
		return parseCompact(text, order)
	}
	const firstYear, lastYear = 1900, 2199 // in another order, these digits would be a year before 1300
	s, ok := parseCompact(text, yearFirst)
	return s, ok && c.typ.Time == serde.Date && s.date[0] >= firstYear && s.date[0] <= lastYear
}

func (c *column) readCount(text string) (_ time.Time, hasZone bool, _ error) {
	isTimeOfDay := c.typ.Time == serde.TimeOfDay
	at, ok := parseCount(text, c.format.value, isTimeOfDay)
	if isWithinDay := at.Unix() >= 0 && at.Before(time.Unix(0, int64(day))); !ok || (isTimeOfDay && !isWithinDay) {
		return at, false, fmt.Errorf("is not a %s with --date-format %s", c.typ.Time, c.format.value)
	}
	return at, c.format.value != serialDays, nil
}

// inZone returns the one moment at which the clocks of a zone show a time. keeps I1
func inZone(wall time.Time, zone *time.Location) (time.Time, error) {
	if zone == nil {
		return wall, errNoZone
	}
	var found time.Time
	isFound := false
	for _, near := range []time.Duration{-day, day} {
		_, offset := wall.Add(near).In(zone).Zone()
		at := wall.Add(-time.Duration(offset) * time.Second)
		if _, actual := at.In(zone).Zone(); actual != offset {
			continue
		}
		if isFound && !at.Equal(found) {
			return wall, fmt.Errorf("occurs twice in %s, when the clocks go back: add its offset, such as +01:00", zone)
		}
		found, isFound = at, true
	}
	if !isFound {
		return wall, fmt.Errorf("does not occur in %s, because the clocks go forward then: check --time-zone", zone)
	}
	return found, nil
}
