package table

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/quire-log/quire/internal/base/csvfile"
	"github.com/quire-log/quire/internal/serde"
)

// Options say what a file cannot show. Only RowBytesMax must be set.
type Options struct {
	// Dialect has 0 for a separator or a quotation mark that the file is to show. With FirstLine, the table begins exactly there.
	csvfile.Dialect
	NoQuotes bool
	// Names are those of the columns of a file without a header. A column with an empty name is left out.
	Names       []string
	DecimalMark byte
	DateFormats map[string]DateFormat // by the column's name; "" is for all others
	Zone        *time.Location        // of the times that have no offset

	KeyField    string // the column that has the key
	HasOtherKey bool   // the caller gives each record a key
	// Key and Value are the types of the schemas. Without one, cells are strings: a guess would turn the postcode 01234 into a number.
	Key, Value *serde.Column
}

// A DateFormat is the order of a date's parts, or what a number in place of a date counts.
type DateFormat string

const (
	dayFirst   DateFormat = "dmy"
	monthFirst DateFormat = "mdy"
	yearFirst  DateFormat = "ymd"
	serialDays DateFormat = "spreadsheet" // days since the end of 1899
)

// epochUnits has the formats that count from 1970, or from midnight for a time of day.
var epochUnits = map[DateFormat]time.Duration{
	"days": day, "seconds": time.Second, "millis": time.Millisecond, "micros": time.Microsecond, "nanos": time.Nanosecond,
}

// DateFormats lists the names of the formats.
var DateFormats = []string{"dmy", "mdy", "ymd", "spreadsheet", "days", "seconds", "millis", "micros", "nanos"}

// SetDateFormat parses FORMAT or COLUMN=FORMAT.
func (o *Options) SetDateFormat(text string) error {
	column, format := "", text
	if i := strings.LastIndexByte(text, '='); i >= 0 {
		column, format = text[:i], text[i+1:]
	}
	if !slices.Contains(DateFormats, format) {
		return fmt.Errorf("no format %q: expected one of %s", format, strings.Join(DateFormats, ", "))
	}
	if o.DateFormats == nil {
		o.DateFormats = map[string]DateFormat{}
	}
	o.DateFormats[column] = DateFormat(format)
	return nil
}

// SetZone parses the name of a time zone, or an offset.
func (o *Options) SetZone(name string) (err error) {
	if at, err := time.Parse("-07:00", name); err == nil {
		_, offset := at.Zone()
		o.Zone = time.FixedZone(name, offset)
		return nil
	}
	if o.Zone, err = time.LoadLocation(name); err != nil || name == "" {
		return fmt.Errorf("no time zone %q: give one such as UTC, Europe/Warsaw or +05:30", name)
	}
	return nil
}
