package records

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"strconv"
	"strings"
	_ "time/tzdata" // for --time-zone, since neither Windows nor the container image has these files

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/spool"
	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde/table"
)

// previewRecords is how many records a dry run shows.
const previewRecords = 5

// csvFlags are the flags that say what a CSV file cannot show.
type csvFlags struct {
	separator, quote, lines, decimalMark, zone string
	columns, dateFormats                       []string

	options table.Options
}

func (f *csvFlags) define(flags *pflag.FlagSet) {
	flags.StringVar(&f.separator, "csv-separator", "", "the `CHARACTER` between cells, if the file does not show it; \\t is a tab")
	flags.StringVar(&f.quote, "csv-quote", "", "the `CHARACTER` around cells, or none if quotation marks are plain text")
	flags.StringVar(&f.lines, "csv-lines", "", "the table is on the lines `FIRST-[LAST]`, with its header")
	flags.StringSliceVar(&f.columns, "csv-columns", nil, "the columns' `NAMES` in a table without a header; an empty one leaves it out")
	flags.StringVar(&f.decimalMark, "decimal-mark", "", "the `CHARACTER` before the decimals of CSV: a point or a comma")
	flags.StringArrayVar(&f.dateFormats, "date-format", nil,
		"read the dates of CSV as `[COLUMN=]FORMAT`: "+strings.Join(table.DateFormats, ", ")+"; may be repeated")
	flags.StringVar(&f.zone, "time-zone", "", "the `ZONE` of times in CSV that have no offset, such as UTC or Europe/Warsaw")
	command.Offer(flags, "date-format", table.DateFormats...)
}

// check sets the options, or returns a usage error.
func (f *csvFlags) check(flags *pflag.FlagSet, asCSV bool) error {
	for _, flag := range []struct {
		name  string
		parse func() error
	}{
		{"csv-separator", f.parseSeparator}, {"csv-quote", f.parseQuote}, {"csv-lines", f.parseLines}, {"csv-columns", f.parseColumns},
		{"decimal-mark", f.parseDecimalMark}, {"date-format", f.parseDateFormats},
		{"time-zone", func() error { return f.options.SetZone(f.zone) }},
	} {
		if !flags.Changed(flag.name) {
			continue
		}
		if !asCSV {
			return command.Usagef("--%s needs --csv", flag.name)
		}
		if err := flag.parse(); err != nil {
			return command.Usagef("--%s: %v", flag.name, err)
		}
	}
	return nil
}

func (f *csvFlags) parseSeparator() error {
	letters := []rune(strings.ReplaceAll(f.separator, `\t`, "\t"))
	if len(letters) != 1 || strings.ContainsRune("\"'\r\n\uFFFD", letters[0]) {
		return errors.New("expected one character")
	}
	f.options.Separator = letters[0]
	return nil
}

func (f *csvFlags) parseQuote() error {
	switch f.quote {
	case "none":
		f.options.NoQuotes = true
	case `"`, "'":
		f.options.Quote = f.quote[0]
	default:
		return errors.New(`expected ", ' or none`)
	}
	return nil
}

func (f *csvFlags) parseLines() error {
	from, to, isRange := strings.Cut(f.lines, "-")
	first, firstErr := strconv.Atoi(from)
	last, lastErr := strconv.Atoi(cmp.Or(to, "0"))
	if !isRange || firstErr != nil || lastErr != nil || first < 1 || (to != "" && last < first) {
		return errors.New("expected a range such as 3- or 3-120")
	}
	f.options.FirstLine, f.options.LastLine = first, last
	return nil
}

func (f *csvFlags) parseColumns() error {
	for _, name := range f.columns {
		f.options.Names = append(f.options.Names, strings.TrimSpace(name))
	}
	if strings.Join(f.options.Names, "") == "" {
		return errors.New("expected names such as id,name")
	}
	return nil
}

func (f *csvFlags) parseDecimalMark() error {
	if f.decimalMark != "." && f.decimalMark != "," {
		return errors.New("expected a point or a comma")
	}
	f.options.DecimalMark = f.decimalMark[0]
	return nil
}

func (f *csvFlags) parseDateFormats() error {
	for _, format := range f.dateFormats {
		if err := f.options.SetDateFormat(format); err != nil {
			return err
		}
	}
	return nil
}

// readCSV gives a sink the records of a whole file, or none if it would stop at one of them.
// A pipe counts as a file if it ends soon. Otherwise the sink gets each row as it comes.
func (in *input) readCSV(stdin io.Reader, limit int, to sink) (err error) {
	o := in.csv.options
	o.RowBytesMax, o.KeyField, o.HasOtherKey = limit+bufio.MaxScanTokenSize, in.fields.keyField, in.key != nil
	if o.Key, o.Value, err = in.encoder.columns(); err != nil {
		return err
	}
	if in.dryRun || isRegularFile(stdin) {
		return in.readCSVFile(stdin, o, to)
	}
	return in.readCSVPipe(stdin, o, to)
}

func (in *input) readCSVFile(stdin io.Reader, o table.Options, to sink) (err error) {
	var kept spool.Spool
	defer func() { err = errors.Join(err, kept.Close()) }()
	open, err := kept.Keep(stdin)
	if err != nil {
		return fmt.Errorf("cannot read the input: %w", err)
	}
	t, err := in.openTable(open, o)
	if err != nil {
		return err
	}
	if in.dryRun {
		if err := preview(in.stdout, t); err != nil {
			return err
		}
	}
	return to.allOrNothing(func(to sink) error { return in.sendRows(t, to) })
}

func (in *input) readCSVPipe(stdin io.Reader, o table.Options, to sink) (err error) {
	p := newPipe(stdin)
	defer func() { err = errors.Join(err, p.close()) }()
	var t *table.Table
	for t == nil {
		if err := p.readAhead(); err != nil {
			return fmt.Errorf("cannot read the input: %w", err)
		}
		if t, err = in.openTable(p.fromStart, o); err != nil && !errors.Is(err, table.ErrPaused) {
			return err
		}
	}
	if p.ended {
		return to.allOrNothing(func(to sink) error { return in.sendRows(t, to) })
	}
	fmt.Fprintln(in.stderr, "The input has not ended, so its rows are checked and written as they come.")
	p.follows = true
	return in.sendRows(t, to)
}

// openTable also prints the table's notes.
func (in *input) openTable(open func() io.Reader, o table.Options) (*table.Table, error) {
	t, err := table.Open(func() io.Reader { return textfile.NewReader(open(), in.encoding) }, o)
	if err != nil {
		return nil, client.NewError(err, "%s", command.Printable(err.Error()))
	}
	for _, note := range t.Notes {
		fmt.Fprintln(in.stderr, note)
	}
	return t, nil
}

func (in *input) sendRows(t *table.Table, to sink) error {
	for row, err := range t.Records() {
		if err != nil {
			return errors.New(command.Printable(err.Error()))
		}
		r := &kgo.Record{Key: row.Key, Value: row.Value}
		if in.key != nil {
			r.Key = in.key
		}
		if row.Refusal != nil {
			err = refuseRow(to, row)
		} else {
			err = in.send(to, r, row.Line)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// refuseRow gives the rejects a line without a value, so that quire produce --json does not take the row's text for one.
func refuseRow(to sink, row table.Record) error {
	line, err := json.Marshal(map[string]string{"row": string(row.Value)})
	if err != nil {
		return err
	}
	return to.refuse(&kgo.Record{Value: line}, row.Line, unusableLine{row.Refusal})
}

// preview prints how the columns are read, and the first records before they are encoded.
func preview(stdout io.Writer, t *table.Table) error {
	var out bytes.Buffer
	var rows [][]string
	for _, d := range t.Describe() {
		rows = append(rows, []string{d.Column, d.Field, d.Type})
	}
	command.WriteTable(&out, []string{"COLUMN", "FIELD", "TYPE"}, rows)
	out.WriteByte('\n')
	shown := 0
	for r, err := range t.Records() {
		if shown++; err != nil || r.Refusal != nil || shown > previewRecords { // the check that follows reports a failure
			break
		}
		if r.Key != nil {
			fmt.Fprint(&out, command.Printable(string(r.Key)), "\t")
		}
		fmt.Fprintln(&out, command.Printable(string(r.Value)))
	}
	_, err := out.WriteTo(stdout)
	return err
}
