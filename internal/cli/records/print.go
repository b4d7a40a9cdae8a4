package records

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/serde/table"
)

// recordFields are the words of --show.
var recordFields = []string{"topic", "partition", "offset", "time", "headers", "key", "value"}

// A printer is the receiver of `quire consume`.
type printer struct {
	fields        []string
	asJSON, asCSV bool
	valueFields   []string // the columns of CSV
	withMark      bool

	decoder *decoder
	escape  bool // escape control characters in values, for a terminal
	out     *bufio.Writer
	encoder *json.Encoder
	export  *table.Export // nil without --csv
}

func (p *printer) define(flags *pflag.FlagSet) {
	flags.StringSliceVar(&p.fields, "show", []string{"value"}, "print these `FIELDS` with tabs between: "+strings.Join(recordFields, ","))
	flags.BoolVar(&p.asJSON, "json", false, "print one JSON object for each record")
	flags.BoolVar(&p.asCSV, "csv", false, "print a table with a column for each field of the values, after those of --show")
	flags.StringSliceVar(&p.valueFields, "fields", nil, "with --csv, print only the fields `NAMES` of the values; a.b is nested")
	flags.BoolVar(&p.withMark, "bom", false, "with --csv, begin with a byte order mark, without which Excel misreads UTF-8")
	command.Offer(flags, "show", recordFields...)
}

// check returns a usage error.
func (p *printer) check(flags *pflag.FlagSet) error {
	for _, field := range p.fields {
		if !slices.Contains(recordFields, field) {
			return command.Usagef("--show has no field %q%s", field, command.DidYouMean(recordFields, field))
		}
	}
	switch {
	case p.asJSON && flags.Changed("show"):
		return command.Usagef("give either --json or --show")
	case p.asJSON && p.asCSV:
		return command.Usagef("give either --json or --csv")
	case !p.asCSV && (flags.Changed("fields") || p.withMark):
		return command.Usagef("--fields and --bom need --csv")
	case flags.Changed("fields") && (len(p.valueFields) == 0 || slices.Contains(p.valueFields, "")):
		return command.Usagef("--fields has an empty name")
	case p.asCSV && !slices.Contains(p.fields, "value"):
		p.fields = append(p.fields, "value")
	}
	return nil
}

// printsAtEnd reports whether the output needs all records first.
func (p *printer) printsAtEnd() bool {
	return p.asCSV && p.valueFields == nil && slices.Contains(p.fields, "value")
}

func (p *printer) open(stdout io.Writer, d *decoder) (err error) {
	p.decoder, p.escape, p.out = d, command.IsTerminal(stdout), bufio.NewWriterSize(stdout, 64<<10)
	p.encoder = json.NewEncoder(p.out)
	if p.escape {
		p.encoder = json.NewEncoder(command.TerminalJSON{Writer: p.out})
	}
	p.encoder.SetEscapeHTML(false)
	if !p.asCSV {
		return nil
	}
	if p.withMark {
		if _, err := p.out.WriteString(textfile.Mark); err != nil {
			return err
		}
	}
	p.export, err = table.NewExport(p.writeLine, p.fields, p.valueFields)
	return err
}

func (p *printer) writeLine(line string) error {
	if p.escape {
		line = command.Printable(line)
	}
	_, err := p.out.WriteString(line + "\n")
	return err
}

// finish prints what is left.
func (p *printer) finish(stderr io.Writer) error {
	if p.export == nil {
		return p.out.Flush()
	}
	if unknown := p.export.Unknown(); len(unknown) > 0 {
		fmt.Fprintf(stderr, "Warning: no record has a field %s.\n", command.Printable(strings.Join(unknown, " or ")))
	}
	return cmp.Or(p.export.Finish(), p.out.Flush())
}

func (p *printer) take(ctx context.Context, r *kgo.Record, decoded *serde.Decoded) error {
	key, value := p.decoder.show(ctx, r, decoded)
	if err := ctx.Err(); err != nil { // a signal may have interrupted the wait for a schema
		return err
	}
	if p.asCSV {
		return p.addRow(r, key, value)
	}
	if !p.asJSON {
		return p.writeFields(r, key, value)
	}
	j := serde.ToJSON(r)
	j.DecodedKey, j.DecodedValue = key, value
	return p.encoder.Encode(j)
}

func (p *printer) flush(context.Context) error { return p.out.Flush() }

func (p *printer) addRow(r *kgo.Record, key, value []byte) error {
	s := table.Source{
		Topic: r.Topic, Partition: r.Partition, Offset: r.Offset, Time: r.Timestamp,
		Key: table.Data{Bytes: r.Key, JSON: key}, Value: table.Data{Bytes: r.Value, JSON: value},
	}
	for _, h := range r.Headers {
		s.Headers = append(s.Headers, table.Header(h))
	}
	return p.export.Add(&s)
}

// writeFields prints the fields of a record, with the JSON of its key and value unless that is nil.
func (p *printer) writeFields(r *kgo.Record, key, value []byte) error {
	line := p.out.AvailableBuffer()
	for i, field := range p.fields {
		if i > 0 {
			line = append(line, '\t')
		}
		switch field {
		case "topic":
			line = append(line, r.Topic...)
		case "partition":
			line = strconv.AppendInt(line, int64(r.Partition), 10)
		case "offset":
			line = strconv.AppendInt(line, r.Offset, 10)
		case "time":
			line = r.Timestamp.UTC().AppendFormat(line, "2006-01-02T15:04:05.000Z")
		case "headers":
			var pairs []string
			for _, h := range r.Headers {
				pairs = append(pairs, h.Key+"="+string(h.Value))
			}
			line = append(line, command.Printable(strings.Join(pairs, ","))...)
		case "key":
			line = p.appendBytes(line, key, r.Key)
		case "value":
			line = p.appendBytes(line, value, r.Value)
		}
	}
	_, err := p.out.Write(append(line, '\n'))
	return err
}

func (p *printer) appendBytes(line, decoded, b []byte) []byte {
	if decoded != nil {
		b = decoded
	}
	switch {
	case b == nil:
		return append(line, "null"...)
	case len(p.fields) > 1: // a record stays on its line, and a field in its column
		return append(line, command.Printable(string(b))...)
	case p.escape:
		return append(line, command.PrintableExcept(string(b), "\n\t")...)
	}
	return append(line, b...)
}
