package table

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// A stamp is a date, a time of day or both, as a cell has it.
type stamp struct {
	date      [3]int     // in the order of the text
	order     DateFormat // "" unless the text excludes all others
	hasDate   bool
	shortYear bool
	rest      string // what parseDate has left

	clock     time.Duration
	hasClock  bool
	offset    int // in seconds east of UTC
	hasOffset bool
}

// parseDate parses the start of a text: three numbers, of which the month may be an English name.
func parseDate(text string) (s stamp, ok bool) {
	var digits [3]int
	named := -1
	s.rest, s.hasDate = text, true
	for i := range s.date {
		if i > 0 && !s.skipAny("-/., ") {
			return s, false
		}
		if s.date[i], digits[i] = s.number(4); digits[i] > 0 {
			continue
		}
		if s.date[i] = s.monthName(); s.date[i] == 0 || named >= 0 || i == 2 {
			return s, false
		}
		named = i
	}
	switch {
	case digits[0] == 4 && digits[1] <= 2 && digits[2] <= 2:
		s.order = yearFirst
	case digits[0] > 2 || digits[1] > 2 || digits[2] == 3:
		return s, false
	case digits[2] <= 2:
		s.shortYear = true
	case named == 0:
		s.order = monthFirst
	case named == 1 || s.date[0] == s.date[1]:
		s.order = dayFirst
	}
	return s, true
}

// shownOrder returns the order of day and month that a date of only numbers needs, or "".
func (s *stamp) shownOrder() DateFormat {
	const months, daysMax = 12, 31
	switch first, second := s.date[0], s.date[1]; {
	case s.order != "" || s.shortYear || max(first, second) > daysMax || min(first, second) > months:
		return ""
	case first > months:
		return dayFirst
	case second > months:
		return monthFirst
	}
	return ""
}

// parseStamp parses a whole text.
func parseStamp(text string) (s stamp, ok bool) {
	if s, ok = parseDate(text); !ok {
		s = stamp{rest: text}
	} else if s.rest == "" {
		return s, true
	} else if !s.skip("T") && !s.skipAny(", ") {
		return s, false
	}
	return s, s.parseClock() && s.parseOffset() && s.rest == ""
}

func (s *stamp) skip(prefix string) (found bool) {
	s.rest, found = strings.CutPrefix(s.rest, prefix)
	return found
}

func (s *stamp) skipAny(marks string) (found bool) {
	for s.rest != "" && strings.IndexByte(marks, s.rest[0]) >= 0 {
		s.rest, found = s.rest[1:], true
	}
	return found
}

// number takes up to so many digits.
func (s *stamp) number(digitsMax int) (n, digits int) {
	digits = min(leadingDigits(s.rest), digitsMax)
	for _, digit := range []byte(s.rest[:digits]) {
		n = 10*n + int(digit-'0')
	}
	s.rest = s.rest[digits:]
	return n, digits
}

// sixtieths takes the two digits of minutes or seconds.
func (s *stamp) sixtieths() (n int, ok bool) {
	n, digits := s.number(2)
	return n, digits == 2 && n < 60
}

// monthName takes the name of a month, or at least three of its letters. It returns 0 if there is none.
func (s *stamp) monthName() int {
	end := strings.IndexAny(s.rest, "-/., ")
	for month := time.January; end >= 3 && month <= time.December; month++ {
		if name := month.String(); end <= len(name) && strings.EqualFold(name[:end], s.rest[:end]) {
			s.rest = s.rest[end:]
			return int(month)
		}
	}
	return 0
}

// parseClock takes hours and minutes, and any seconds, fraction, AM and PM.
func (s *stamp) parseClock() bool {
	hours, digits := s.number(2)
	if digits == 0 || !s.skip(":") {
		return false
	}
	minutes, ok := s.sixtieths()
	seconds, nanos := 0, 0
	if ok && s.skip(":") {
		if seconds, ok = s.sixtieths(); ok && (s.skip(".") || s.skip(",")) {
			nanos, ok = s.fraction()
		}
	}
	s.skipAny(" ")
	s.skip("\u202f")
	if isPM := s.skip("PM") || s.skip("pm"); isPM || s.skip("AM") || s.skip("am") {
		ok = ok && hours >= 1 && hours <= 12
		if hours %= 12; isPM {
			hours += 12
		}
	}
	s.clock, s.hasClock = time.Duration((hours*60+minutes)*60+seconds)*time.Second+time.Duration(nanos), true
	return ok && hours < 24
}

// fraction takes the digits after the point of seconds.
func (s *stamp) fraction() (nanos int, ok bool) {
	const nanosDigits = 9
	nanos, digits := s.number(nanosDigits)
	for range nanosDigits - digits {
		nanos *= 10
	}
	return nanos, digits > 0
}

// parseOffset takes Z, UTC, +01, +0100 or +01:00, if there is any.
func (s *stamp) parseOffset() bool {
	s.skipAny(" ")
	s.hasOffset = s.skip("Z") || s.skip("UTC") || s.skip("GMT")
	isWest := s.skip("-")
	if !isWest && !s.skip("+") {
		return true
	}
	hours, digits := s.number(2)
	minutes, ok := 0, true
	if s.skip(":") || s.rest != "" {
		minutes, ok = s.sixtieths()
	}
	if s.offset, s.hasOffset = (hours*60+minutes)*60, true; isWest {
		s.offset = -s.offset
	}
	return ok && digits == 2 && hours < 24
}

// parseCompact parses a date of six or eight digits.
func parseCompact(digits string, order DateFormat) (s stamp, ok bool) {
	if (len(digits) != 6 && len(digits) != 8) || !isDigits(digits) {
		return s, false
	}
	s = stamp{rest: digits, order: order, hasDate: true, shortYear: len(digits) == 6}
	sizes := [3]int{2, 2, len(digits) - 4}
	if order == yearFirst {
		sizes[0], sizes[2] = sizes[2], sizes[0]
	}
	for i, size := range sizes {
		s.date[i], _ = s.number(size)
	}
	return s, true
}

// wallClock returns the stamp's date and time as if they were in UTC. It reports false if the calendar has no such day.
func (s *stamp) wallClock(order DateFormat) (_ time.Time, ok bool) {
	year, month, dayOfMonth := s.date[0], s.date[1], s.date[2]
	switch order {
	case dayFirst:
		year, dayOfMonth = dayOfMonth, year
	case monthFirst:
		month, dayOfMonth, year = year, month, dayOfMonth
	}
	if s.shortYear {
		year = firstShortYear + (year-firstShortYear%100+100)%100
	}
	midnight := time.Date(year, time.Month(month), dayOfMonth, 0, 0, 0, 0, time.UTC)
	return midnight.Add(s.clock), year >= 1 && month >= 1 && month <= 12 && midnight.Day() == dayOfMonth
}

// firstShortYear begins the hundred years that a year of two digits can be, as in POSIX.
const firstShortYear = 1969

// parseCount parses a number of units since 1970, or a spreadsheet's number of days.
func parseCount(text string, format DateFormat, isTimeOfDay bool) (_ time.Time, ok bool) {
	const daysBefore1970, firstTrueSerial = 25569, 61 // spreadsheets have a 29 February 1900
	const secondsMax = 1e12                           // beyond the year 9999
	unit, precision := epochUnits[format], time.Nanosecond
	if format == serialDays {
		text, unit, precision = strings.Replace(text, ",", ".", 1), day, time.Millisecond
	}
	whole, fraction, _ := strings.Cut(text, ".")
	n, err := strconv.ParseInt(whole, 10, 64)
	part, partErr := strconv.ParseFloat("0."+fraction, 64)
	if err != nil || partErr != nil || !isDigits(fraction) || max(float64(n), -float64(n))*unit.Seconds() > secondsMax {
		return time.Time{}, false
	}
	if whole[0] == '-' {
		part = -part
	}
	if format == serialDays && !isTimeOfDay {
		if n < firstTrueSerial {
			return time.Time{}, false
		}
		n -= daysBefore1970
	}
	at := time.Unix(n*int64(unit/time.Second), 0)
	if perSecond := int64(time.Second / unit); perSecond > 0 {
		at = time.Unix(n/perSecond, n%perSecond*int64(unit))
	}
	return at.Add(time.Duration(math.Round(part * float64(unit))).Round(precision)).UTC(), true
}
