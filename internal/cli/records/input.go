package records

import (
	"bufio"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/pflag"
	"github.com/twmb/franz-go/pkg/kgo"
	"golang.org/x/text/encoding"

	"github.com/quire-log/quire/internal/base/textfile"
	"github.com/quire-log/quire/internal/client"
	"github.com/quire-log/quire/internal/command"
)

// A sink takes the records of an input, each with the line on which it begins. An error ends the reading.
type sink interface {
	// write takes a record that is ready for the topic, and owns it and its bytes from then on.
	write(r *kgo.Record, line int) error
	// refuse takes a record that its schema does not allow, before it is encoded. It returns nil if the rest is to go on.
	refuse(r *kgo.Record, line int, cause error) error
	// allOrNothing calls read with a sink whose records are only written if all of them pass their checks.
	allOrNothing(read func(to sink) error) error
}

// An input turns the standard input of `quire produce` into records.
type input struct {
	keyFlag, encodingFlag *string

	separator                string
	key                      []byte
	asJSON, whole, tombstone bool
	asCSV                    bool
	csv                      csvFlags
	encoding                 encoding.Encoding                 // nil: the bytes are not converted, unless they begin with a byte order mark
	dryRun                   bool                              // the sink checks the records and writes none
	writeJSON                func(text []byte, line int) error // takes the lines of --json in place of the sink
	encoder                  encoder
	fields                   fieldMapper

	stdout, stderr io.Writer
	warnedOfCR     bool
}

func (in *input) define(flags *pflag.FlagSet) {
	in.keyFlag = flags.StringP("key", "k", "", "give every record this `KEY`")
	flags.StringVarP(&in.separator, "key-separator", "K", "", "the key is what precedes `TEXT` in each line; \\t is a tab")
	flags.StringVar(&in.fields.keyField, "key-field", "", "the key is the field `NAME` of each CSV row or JSON line; a.b is nested")
	flags.BoolVar(&in.asCSV, "csv", false, "read CSV with a header, and write each row as a JSON object")
	in.csv.define(flags)
	in.encodingFlag = flags.String("encoding", "", "convert the input to UTF-8 from the encoding `NAME`, such as windows-1252")
	flags.BoolVar(&in.asJSON, "json", false, "read the lines of quire consume --json: keys, values, headers and timestamps")
	flags.BoolVar(&in.whole, "whole", false, "write all input as one record, byte for byte")
	flags.BoolVar(&in.tombstone, "tombstone", false, "write a null value for --key, or else for the key in each line")
	flags.BoolVar(&in.dryRun, "dry-run", false, "check the input, and write nothing; for CSV, show its columns and first records")
	in.encoder.define(flags)
}

// check returns a usage error.
func (in *input) check(flags *pflag.FlagSet) error {
	in.separator = strings.ReplaceAll(in.separator, `\t`, "\t")
	for _, exclusive := range [][]string{
		{"key", "key-separator", "json"}, {"key-separator", "json", "whole", "tombstone"},
		{"key-field", "key", "key-separator", "json"}, {"key-field", "whole", "tombstone"},
		{"csv", "key-separator", "json", "whole", "tombstone"}, {"encoding", "whole"},
	} {
		if given := slices.DeleteFunc(exclusive, func(name string) bool { return !flags.Changed(name) }); len(given) > 1 {
			return command.Usagef("give either --%s or --%s", given[0], given[1])
		}
	}
	switch {
	case flags.Changed("key-separator") && in.separator == "":
		return command.Usagef("--key-separator is empty")
	case flags.Changed("subject") && in.encoder.valueSubject == "", flags.Changed("key-subject") && in.encoder.keySubject == "":
		return command.Usagef("the subject is empty")
	case in.encoder.message != "" && in.encoder.valueSubject == "":
		return command.Usagef("--message needs --subject")
	case flags.Changed("key-field") && in.fields.keyField == "":
		return command.Usagef("--key-field is empty")
	}
	if flags.Changed("encoding") {
		var err error
		if in.encoding, err = textfile.FindEncoding(*in.encodingFlag); err != nil {
			return command.Usagef("--encoding: %v", err)
		}
	}
	if flags.Changed("key") {
		in.key = []byte(*in.keyFlag)
	}
	return in.csv.check(flags, in.asCSV)
}

// open fetches the schemas of the subjects.
func (in *input) open(ctx context.Context, a *client.Admin) error {
	if err := in.encoder.open(ctx, a); err != nil {
		return err
	}
	return in.fields.open(&in.encoder)
}

// readsStdin is false if the flags alone make the record.
func (in *input) readsStdin() bool { return !in.tombstone || in.key == nil }

// read gives the records of the input to a sink. limit is the size of the largest record that the topic takes.
func (in *input) read(stdin io.Reader, limit int, to sink) error {
	if !in.readsStdin() {
		return in.send(to, &kgo.Record{Key: in.key}, 1)
	}
	if in.whole {
		value, err := io.ReadAll(io.LimitReader(stdin, int64(limit)+1))
		if err != nil {
			return fmt.Errorf("cannot read the input: %w", err)
		}
		return in.send(to, &kgo.Record{Key: in.key, Value: value}, 1)
	}
	if in.asCSV {
		return in.readCSV(stdin, limit, to)
	}
	longest := limit
	if in.asJSON {
		longest = min(limit, recordBytesMax/6) * 6 // an escaped byte takes up to six
	}
	lines := bufio.NewScanner(textfile.NewReader(stdin, in.encoding))
	lines.Buffer(nil, longest+bufio.MaxScanTokenSize)
	line := 1
	lines.Split(func(data []byte, atEOF bool) (int, []byte, error) {
		if line == 1 {
			in.warnOfCR(data)
		}
		return bufio.ScanLines(data, atEOF && lines.Err() == nil) // a line that a failure has cut off is no record
	})
	for ; lines.Scan(); line++ {
		if in.skips(lines.Bytes()) {
			continue
		}
		if in.asJSON {
			if err := in.writeJSON(lines.Bytes(), line); err != nil {
				return err
			}
			continue
		}
		r, err := in.record(bytes.Clone(lines.Bytes()))
		if err != nil {
			return fmt.Errorf("line %d: %w", line, err)
		}
		if err := in.send(to, r, line); err != nil {
			return err
		}
	}
	if err := lines.Err(); errors.Is(err, bufio.ErrTooLong) {
		return tooLarge(limit, line)
	} else if err != nil {
		return fmt.Errorf("cannot read line %d of the input: %w", line, err)
	}
	return nil
}

// skips reports whether a line is empty, or is blank where that cannot be a record.
func (in *input) skips(line []byte) bool {
	if len(bytes.TrimSpace(line)) > 0 {
		return false
	}
	lacksSeparator := !bytes.Contains(line, []byte(in.separator))
	return len(line) == 0 || in.asJSON || in.encoder.valueSubject != "" || in.fields.keyField != "" || lacksSeparator
}

// warnOfCR warns once if the first line of the input has a carriage return inside it, as a file with CR line endings does.
func (in *input) warnOfCR(input []byte) {
	first, _, _ := bytes.Cut(input, []byte("\n"))
	if !in.warnedOfCR && bytes.ContainsRune(bytes.TrimRight(first, "\r"), '\r') {
		in.warnedOfCR = true
		fmt.Fprintln(in.stderr, `Warning: line 1 contains a carriage return (CR), which does not end a record. `+
			`If the lines end in CR only, convert them with tr '\r' '\n'.`)
	}
}

func (in *input) record(line []byte) (*kgo.Record, error) {
	switch {
	case in.tombstone:
		return &kgo.Record{Key: line}, nil
	case in.fields.keyField != "":
		return in.fields.fromLine(line)
	case in.separator == "":
		return &kgo.Record{Key: in.key, Value: line}, nil
	}
	key, value, ok := bytes.Cut(line, []byte(in.separator))
	if !ok {
		return nil, fmt.Errorf("the key separator %q is missing", in.separator)
	}
	return &kgo.Record{Key: key, Value: value}, nil
}

func (in *input) send(to sink, r *kgo.Record, line int) error {
	key, value := r.Key, r.Value
	if err := in.encoder.encode(r); err != nil {
		r.Key, r.Value = key, value
		return to.refuse(r, line, err)
	}
	return to.write(r, line)
}
