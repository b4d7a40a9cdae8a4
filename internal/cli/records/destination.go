package records

import (
	"bufio"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/record/partitioner"
	"github.com/quire-log/quire/internal/serde"
	"github.com/quire-log/quire/internal/writer"
)

// rejectsShown is how many refused records are explained on standard error. The file has the reasons of all.
const rejectsShown = 5

var (
	codecs     = []record.Codec{record.None, record.Gzip, record.Snappy, record.LZ4, record.Zstd}
	timestamps = []string{string(writer.CheckTimestamps), string(writer.KeepTimestamps), string(writer.NewTimestamps)}
)

// A destination has the flags that say how a command writes to a topic, and its file of rejects.
type destination struct {
	compression, partitioner, timestamps, rejectsPath string

	stderr io.Writer
	// explain returns a sentence on a refused record, without its full stop.
	explain func(*writer.Refusal) string
	// describe, unless it is nil, returns the line of a refused record in place of its plain bytes.
	describe func(*writer.Refusal) (serde.JSONRecord, error)

	file     *os.File // nil without --rejects, and in a dry run
	rejects  *bufio.Writer
	rejected int64
}

func codecNames() (names []string) {
	for _, codec := range codecs {
		names = append(names, codec.String())
	}
	return names
}

func (d *destination) define(flags *pflag.FlagSet) {
	flags.StringVarP(&d.compression, "compression", "z", "", "compress with `CODEC`: gzip, snappy, lz4 or zstd")
	flags.StringVar(&d.partitioner, "partitioner", "",
		"place keys by `NAME`, and not as the topic has them: "+strings.Join(partitioner.Names(), ", "))
	flags.StringVar(&d.timestamps, "timestamps", string(writer.CheckTimestamps),
		"`MODE` check refuses a record that retention would delete at once, keep writes it, now stamps all with the present time")
	flags.StringVar(&d.rejectsPath, "rejects", "", "write refused records to the new `FILE`, which quire produce --json reads, and go on")
	command.Offer(flags, "compression", codecNames()...)
	command.Offer(flags, "partitioner", partitioner.Names()...)
	command.Offer(flags, "timestamps", timestamps...)
}

// check returns a usage error.
func (d *destination) check(flags *pflag.FlagSet) error {
	switch {
	case d.compression != "" && !slices.Contains(codecNames(), d.compression):
		return command.Usagef("no compression %q", d.compression)
	case flags.Changed("partitioner") && partitioner.Named(d.partitioner) == nil:
		return command.Usagef("no partitioner %q: expected one of %s", d.partitioner, strings.Join(partitioner.Names(), ", "))
	case !slices.Contains(timestamps, d.timestamps):
		return command.Usagef("--timestamps must be check, keep or now")
	case flags.Changed("rejects") && d.rejectsPath == "":
		return command.Usagef("--rejects is empty")
	}
	return nil
}

// codec returns that of --compression, if it is given.
func (d *destination) codec(otherwise record.Codec) record.Codec {
	for _, codec := range codecs {
		if d.compression != "" && codec.String() == d.compression {
			return codec
		}
	}
	return otherwise
}

// open creates the file of rejects, and returns the options that the flags decide. The caller must call close.
func (d *destination) open(dryRun bool) (o writer.Options, err error) {
	o = writer.Options{
		Partitioner: partitioner.Named(d.partitioner), Timestamps: writer.Timestamps(d.timestamps), DryRun: dryRun,
		Notice: func(sentence string) { fmt.Fprintln(d.stderr, sentence, "--partitioner chooses another rule.") },
	}
	if d.rejectsPath == "" {
		return o, nil
	}
	if o.Reject = d.reject; dryRun {
		return o, nil
	}
	// An existing file may be the input, or have the only copies of earlier rejects.
	if d.file, err = os.OpenFile(d.rejectsPath, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600); errors.Is(err, fs.ErrExist) {
		return o, fmt.Errorf("--rejects: %s exists; name a new file", d.rejectsPath)
	} else if err != nil {
		return o, fmt.Errorf("--rejects: %w", err)
	}
	d.rejects = bufio.NewWriter(d.file)
	return o, nil
}

func (d *destination) reject(r *writer.Refusal) error {
	reason := d.explain(r)
	if d.rejected++; d.rejected <= rejectsShown {
		fmt.Fprintf(d.stderr, "Warning: %s.\n", reason)
	}
	if d.file == nil {
		return nil
	}
	line, err := d.rejectLine(r, reason)
	if err == nil {
		_, err = d.rejects.Write(append(line, '\n'))
	}
	if err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return nil
}

func (d *destination) rejectLine(r *writer.Refusal, reason string) (_ []byte, err error) {
	if !errors.As(r.Cause, new(unusableLine)) {
		j := serde.ToJSON(r.Record)
		if d.describe != nil {
			if j, err = d.describe(r); err != nil {
				return nil, err
			}
		}
		j.Error = reason
		return json.Marshal(j)
	}
	var members map[string]json.RawMessage
	err = json.Unmarshal(r.Record.Value, &members)
	if err == nil {
		members["error"], err = json.Marshal(reason)
	}
	if err != nil {
		return nil, err
	}
	return json.Marshal(members)
}

// flush hands the rejects so far to the file.
func (d *destination) flush() error {
	if d.file == nil {
		return nil
	}
	if err := d.rejects.Flush(); err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return nil
}

// sync makes the rejects so far durable.
func (d *destination) sync() error {
	if d.file == nil || d.rejected == 0 {
		return nil
	}
	if err := errors.Join(d.rejects.Flush(), d.file.Sync()); err != nil {
		return fmt.Errorf("--rejects: %w", err)
	}
	return nil
}

// close removes a file without rejects. It fails if there are any, because not all records are in the topic then.
func (d *destination) close() error {
	refused := command.Count(d.rejected, "record")
	switch {
	case d.file == nil && d.rejected == 0:
		return nil
	case d.file == nil:
		return fmt.Errorf("would refuse %s", refused)
	case d.rejected == 0:
		return errors.Join(d.file.Close(), os.Remove(d.rejectsPath))
	}
	if err := errors.Join(d.sync(), d.file.Close()); err != nil {
		return err
	}
	return fmt.Errorf("refused %s; %s has each with its reason, for quire produce --json", refused, d.rejectsPath)
}

// adviceOn returns what the flags of a destination can do about a refusal, with a leading semicolon, or "".
func adviceOn(cause error) string {
	switch {
	case errors.Is(cause, writer.ErrExpired):
		return "; raise the topic's retention.ms, or add --timestamps with now to use the present time, or keep to write it anyway"
	case errors.Is(cause, writer.ErrPlaceUnknown):
		return "; name the producers' rule with --partitioner: murmur2 for Kafka's own client, crc32 for librdkafka, fnv1a for Sarama"
	}
	return ""
}
