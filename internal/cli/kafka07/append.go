package kafka07

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/kafka07"
)

// logFlags are the options that say how a log is written.
func logFlags(f *pflag.FlagSet) func() kafka07.Config {
	c := kafka07.DefaultConfig()
	f.Int64Var(&c.SegmentBytes, "segment-bytes", c.SegmentBytes, "roll a segment at this size in `BYTES`")
	f.IntVar(&c.MessageBytesMax, "max-message-bytes", c.MessageBytesMax, "the largest payload, in `BYTES`")
	f.Int64Var(&c.FlushMessages, "flush-messages", c.FlushMessages, "flush after `N` messages (0: no limit)")
	f.DurationVar(&c.FlushInterval, "flush-interval", c.FlushInterval, "flush messages of this age (0: no limit)")
	return func() kafka07.Config { return c }
}

const (
	// Lines are collected into one append until a limit of lines or bytes is reached, or no more input is ready.
	appendLinesMax = 1000
	appendBytesMax = 1 << 20
)

var classicCodecs = map[string]record.Codec{"none": record.None, "gzip": record.Gzip, "snappy": record.Snappy}

func classicAppend(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "append DIR",
		Short:             "append the lines of standard input",
		Long:              "Appends each line of standard input to the log of a partition, whose directory is created if it is missing.",
		Args:              oneDirectory,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	codecName := c.Flags().String("codec", "none", "compression codec: none, gzip or snappy")
	command.Offer(c.Flags(), "codec", "none", "gzip", "snappy")
	magic := c.Flags().Int("magic", 0, "format version of uncompressed entries: 0 or 1")
	config := logFlags(c.Flags())
	c.RunE = func(_ *cobra.Command, args []string) error {
		dir := args[0]
		codec, ok := classicCodecs[*codecName]
		if !ok {
			return command.Usagef("--codec %q: one of none, gzip, snappy", *codecName)
		}
		if *magic != 0 && *magic != 1 {
			return command.Usagef("--magic %d: 0 or 1", *magic)
		}
		full, err := filepath.Abs(dir)
		if err != nil {
			return err
		}
		tp, ok := kafka07.ParseDirName(filepath.Base(full))
		if !ok {
			return command.Usagef("%s: a partition's directory is named TOPIC_NUMBER, such as my_topic_0", dir)
		}
		l, err := kafka07.Open(kafka07.Options{FS: vfs.OS(), Dir: dir, Partition: tp, Config: config(), Cut: func(cut kafka07.Cut) {
			fmt.Fprintf(env.Stderr, "%s: %v\n", c.CommandPath(), cut)
		}})
		if err != nil {
			return err
		}
		a := lineAppender{log: l, codec: codec, magic: byte(*magic), first: l.EndOffset(), max: config().MessageBytesMax}
		err = errors.Join(a.run(env.Stdin), l.Close())
		fmt.Fprintf(env.Stdout, "%s: %d messages, offsets %d to %d\n", tp, a.appended, a.first, l.EndOffset())
		if err != nil {
			return err
		}
		return nil
	}
	return c
}

// A lineAppender appends lines.
type lineAppender struct {
	log      *kafka07.Log
	codec    record.Codec
	magic    byte
	max      int // the longest line, in bytes
	first    kafka07.Offset
	appended int64

	lines [][]byte // collected for the next append
	bytes int
}

func (a *lineAppender) run(in io.Reader) error {
	r := bufio.NewReaderSize(in, 64<<10)
	for n := int64(1); ; n++ {
		line, err := a.line(r)
		if err == nil || len(line) > 0 {
			a.lines, a.bytes = append(a.lines, line), a.bytes+len(line)
		}
		if err != nil && err != io.EOF {
			return errors.Join(a.flush(), fmt.Errorf("line %d: %w", n, err))
		}
		if err == io.EOF || len(a.lines) >= appendLinesMax || a.bytes >= appendBytesMax || r.Buffered() == 0 {
			if flushErr := a.flush(); flushErr != nil {
				return fmt.Errorf("up to line %d: %w", n, flushErr)
			}
		}
		if err == io.EOF {
			return nil
		}
	}
}

// line reads a line without its end. The last may lack one.
func (a *lineAppender) line(r *bufio.Reader) (line []byte, err error) {
	for {
		part, err := r.ReadSlice('\n')
		line = append(line, part...)
		if err == nil {
			line = line[:len(line)-1]
		}
		if len(line) > a.max {
			return nil, fmt.Errorf("it has more than %d bytes", a.max)
		}
		if err != bufio.ErrBufferFull {
			return line, err
		}
	}
}

func (a *lineAppender) flush() error {
	if len(a.lines) == 0 {
		return nil
	}
	var messages []kafka07.Message
	if a.codec != record.None {
		m, err := kafka07.Pack(a.codec, a.lines...)
		if err != nil {
			return err
		}
		messages = append(messages, m)
	} else {
		for _, line := range a.lines {
			messages = append(messages, kafka07.Message{Magic: a.magic, Payload: line})
		}
	}
	if _, err := a.log.Append(messages...); err != nil {
		return err
	}
	a.appended += int64(len(a.lines))
	a.lines, a.bytes = nil, 0
	return nil
}
