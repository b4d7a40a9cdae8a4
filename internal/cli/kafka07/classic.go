package kafka07

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"path/filepath"
	"strings"
	"unicode"
	"unicode/utf8"

	"github.com/spf13/cobra"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/kafka07"
)

const about = `Logs of Kafka 0.7, and of the design page of 0.8, in which an offset is a byte position.
DIR is a partition's directory, such as my_topic_0, or one that holds such directories; dump and verify take a file, too.`

// Command is `quire classic`. Exit codes: 0, 1 when something is wrong with the log or could not be done, 2 for a wrong command line.
func Command(env command.Env) *cobra.Command {
	c := &cobra.Command{Use: "classic", Short: "read, write, check and import logs of Kafka 0.7", Long: about}
	return command.Group(c, nil, classicDump(env), classicVerify(env), classicImport(env), classicAppend(env), classicServe(env))
}

func oneDirectory(_ *cobra.Command, args []string) error {
	if len(args) != 1 {
		return command.Usagef("expected one directory, got %d", len(args))
	}
	return nil
}

// A classicLog is a partition to be read: its directory, or one file of it.
type classicLog struct {
	name string // the name to print, in the form of the design page if it has one
	path string
	tp   kafka07.TopicPartition // zero if the name has no topic and partition
}

// classicLogs finds the logs that a command's argument names.
func classicLogs(name string) ([]classicLog, error) {
	files, err := kafka07.Scan(vfs.OS(), name)
	if err != nil {
		return nil, err
	}
	full, err := filepath.Abs(name)
	if err != nil {
		return nil, err
	}
	tp, named := kafka07.ParseDirName(filepath.Base(full))
	if files.Files() > 0 || named {
		l := classicLog{name: filepath.Base(full), path: name}
		if named {
			l.name, l.tp = tp.String(), tp
		}
		return []classicLog{l}, nil
	}
	dirs, err := kafka07.ListPartitions(vfs.OS(), name)
	if err != nil {
		return nil, err
	}
	if len(dirs) == 0 {
		return nil, fmt.Errorf("%s: found no segment file (such as 00000000000.kafka) and no partition directory (such as my_topic_0)",
			name)
	}
	logs := make([]classicLog, len(dirs))
	for i, d := range dirs {
		logs[i] = classicLog{d.Partition.String(), d.Dir, d.Partition}
	}
	return logs, nil
}

// classicInflateMax bounds what one entry may inflate to.
const classicInflateMax = 256 << 20

// payloadForms are how dump shows a payload.
var payloadForms = []string{"auto", "text", "hex", "none"}

func classicDump(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:               "dump DIR [--payload FORM] [--deep]",
		Short:             "print the entries",
		Long:              "Prints every entry: offset, size, magic, codec, crc, whether it is valid, payload.",
		Args:              oneDirectory,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	form := c.Flags().String("payload", "auto", "`FORM` of payloads: text, hex, auto (text if all of it can be read) or none")
	command.Offer(c.Flags(), "payload", "text", "hex", "auto", "none")
	deep := c.Flags().Bool("deep", true, "show the messages inside compressed payloads")
	c.RunE = func(_ *cobra.Command, args []string) error {
		dir := args[0]
		show, ok := map[string]func([]byte) string{
			"auto": autoPayload, "text": textPayload, "hex": hexPayload, "none": func([]byte) string { return "" },
		}[*form]
		if !ok {
			return command.Usagef("--payload %q: one of %s", *form, strings.Join(payloadForms, ", "))
		}
		logs, err := classicLogs(dir)
		if err != nil {
			return err
		}
		out := bufio.NewWriterSize(env.Stdout, 64<<10)
		for _, l := range logs {
			if err = dumpClassic(out, l, show, *deep); err != nil {
				break
			}
		}
		if e := out.Flush(); err == nil && e != nil {
			return command.Exit(command.ExitFailure) // the output is closed
		}
		if err != nil {
			return err
		}
		return nil
	}
	return c
}

func textPayload(p []byte) string { return " payload: " + string(p) }

func hexPayload(p []byte) string { return fmt.Sprintf(" payload-hex: %x", p) }

// autoPayload shows a payload as text if it is printable.
func autoPayload(p []byte) string {
	if utf8.Valid(p) && strings.IndexFunc(string(p), func(r rune) bool { return !unicode.IsPrint(r) }) < 0 {
		return textPayload(p)
	}
	return hexPayload(p)
}

func dumpClassic(out *bufio.Writer, l classicLog, show func([]byte) string, deep bool) error {
	s, err := kafka07.Scan(vfs.OS(), l.path)
	if err != nil {
		return err
	}
	defer s.Close()
	file := ""
	for s.Next() {
		i := s.Item()
		if i.File != file {
			file = i.File
			fmt.Fprintf(out, "Dumping %s: %s\n", l.name, file)
		}
		if i.Size == 0 {
			if _, err := fmt.Fprintf(out, "offset: %d valid: false (%v)\n", i.Offset, i.Err); err != nil {
				return nil // the output is closed
			}
			continue
		}
		codec := "unknown"
		c, codecErr := i.Codec()
		if codecErr == nil {
			codec = c.String()
		}
		fmt.Fprintf(out, "offset: %d size: %d magic: %d codec: %s crc: %08x valid: %t", i.Offset, i.Size, i.Magic, codec, i.CRC,
			i.Err == nil)
		if i.Err != nil {
			fmt.Fprintf(out, " (%v)", i.Err)
		}
		inside := deep && i.Err == nil && codecErr == nil && c != record.None && i.Entry != nil
		switch {
		case i.Entry == nil:
			fmt.Fprint(out, " payload: (too large to be shown)")
		case !inside:
			fmt.Fprint(out, show(i.Entry.Payload()))
		}
		if err := out.WriteByte('\n'); err != nil {
			return nil
		}
		if !inside {
			continue
		}
		n := 0
		err := i.Entry.Messages(classicInflateMax, func(p []byte) error {
			_, err := fmt.Fprintf(out, "| message: %d size: %d%s\n", n, len(p), show(p))
			n++
			return err
		})
		if err != nil {
			fmt.Fprintf(out, "| message: %d valid: false (%v)\n", n, err)
		}
	}
	return s.Err()
}

func classicVerify(env command.Env) *cobra.Command {
	c := &cobra.Command{
		Use:   "verify DIR",
		Short: "check every entry and report the first bad byte (exit code 1)",
		Long: "Checks every entry, including the messages inside compressed ones. For each damaged partition it reports the\n" +
			"first bad byte: the start of the first invalid entry, or the wrong byte itself if that is known.",
		Args:              oneDirectory,
		ValidArgsFunction: command.ByPosition(command.CompleteFiles),
	}
	c.RunE = func(_ *cobra.Command, args []string) error {
		dir := args[0]
		logs, err := classicLogs(dir)
		if err != nil {
			return err
		}
		code := command.ExitOK
		for _, l := range logs {
			good, err := verifyClassic(env.Stdout, l)
			if err != nil {
				return err
			}
			if !good {
				code = command.ExitFailure
			}
		}
		return command.Exit(code)
	}
	return c
}

// verifyClassic prints the first fault of a log, or that it has none.
func verifyClassic(out io.Writer, l classicLog) (good bool, err error) {
	s, err := kafka07.Scan(vfs.OS(), l.path)
	if err != nil {
		return false, err
	}
	defer s.Close()
	var entries, messages int64
	for s.Next() {
		i := s.Item()
		fault := i.Err
		if fault == nil && i.Entry != nil {
			fault = i.Entry.Messages(classicInflateMax, func([]byte) error { messages++; return nil })
		}
		if fault != nil {
			pos := badByte(i, fault)
			fmt.Fprintf(out, "%s: %s: bad byte %d, offset %d, in the entry at byte %d: %v\n", l.name, i.File, pos,
				int64(i.Offset)+pos-i.Pos, i.Pos, fault)
			return false, nil
		}
		entries++
	}
	if err := s.Err(); err != nil {
		return false, err
	}
	fmt.Fprintf(out, "%s: good: %d entries, %d messages, offsets %d to %d in %d files\n", l.name, entries, messages, s.First(), s.End(),
		s.Files())
	return true, nil
}

// badByte is the position of the first bad byte of an entry.
func badByte(i kafka07.Item, fault error) int64 {
	var (
		magic *kafka07.MagicError
		codec *kafka07.CodecError
		inner *kafka07.InnerError
	)
	switch {
	case errors.As(fault, &inner): // the position within a compressed payload is unknown
	case errors.As(fault, &magic):
		return i.Pos + 4
	case errors.As(fault, &codec):
		return i.Pos + 5
	}
	return i.Pos
}
