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

	"github.com/spf13/pflag"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/command"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/kafka07"
)

const classicUsage = `Usage: quire classic COMMAND ...

Logs of Kafka 0.7, and of the design page of 0.8, in which an offset is a byte position.

  dump DIR     print the entries
  verify DIR   check every entry and report the first bad byte (exit code 1)
  import DIR   produce every message to a Kafka topic
  append DIR   append the lines of standard input
  serve DIR    answer the requests of Kafka 0.7 on a TCP port

DIR is a partition's directory, such as my_topic_0, or one that holds such directories; dump and verify take a file, too.
quire classic COMMAND --help shows a command's options.
`

// Run is `quire classic`. Exit codes: 0, 1 when something is wrong with the log or could not be done, 2 for a wrong command line.
func Run(env command.Env, args []string) int {
	if len(args) == 0 {
		fmt.Fprint(env.Stderr, classicUsage)
		return 2
	}
	sub, found := command.Find(Subcommands(), args[0])
	switch {
	case found:
		return sub.Run(env, args[1:])
	case args[0] == "help" || args[0] == "-h" || args[0] == "--help":
		fmt.Fprint(env.Stdout, classicUsage)
		return 0
	}
	fmt.Fprintf(env.Stderr, "quire classic: no command %q\n%s", args[0], classicUsage)
	return 2
}

// Subcommands are those of `quire classic`. Run has a help of its own for them.
func Subcommands() []command.Command {
	return []command.Command{
		{Name: "dump", Run: classicDump, Args: command.One(command.Directory)},
		{Name: "verify", Run: classicVerify, Args: command.One(command.Directory)},
		{Name: "import", Run: classicImport, Args: command.One(command.Directory)},
		{Name: "append", Run: classicAppend, Args: command.One(command.Directory)},
		{Name: "serve", Run: classicServe, Args: command.One(command.Directory)},
	}
}

// classicFlags are the options of one of the commands.
type classicFlags struct {
	*pflag.FlagSet
	parser *command.Parser
	name   string
	env    command.Env
}

func newClassicFlags(env command.Env, name, arguments, about string) classicFlags {
	name = "quire classic " + name
	p := command.NewParser(env, name, fmt.Sprintf("Usage: %s %s\n\n%s\n", name, arguments, about))
	return classicFlags{p.Flags, p, name, env}
}

// dir parses the command line, whose one argument it returns; ok is false when the command ends with code.
func (f classicFlags) dir(args []string) (dir string, code int, ok bool) {
	words, ok, code := f.parser.Parse(args)
	if !ok {
		return "", code, false
	}
	if len(words) != 1 {
		return "", f.wrong(fmt.Errorf("expected one directory, got %d", len(words))), false
	}
	return words[0], 0, true
}

func (f classicFlags) wrong(err error) int {
	fmt.Fprintf(f.env.Stderr, "%s: %v\n", f.name, err)
	return 2
}

func (f classicFlags) failed(err error) int {
	fmt.Fprintf(f.env.Stderr, "%s: %v\n", f.name, err)
	return 1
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
		return nil, fmt.Errorf("%s: found no segment file (such as 00000000000.kafka) and no partition directory (such as my_topic_0)", name)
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

func classicDump(env command.Env, args []string) int {
	f := newClassicFlags(env, "dump", "DIR [--payload FORM] [--deep]", "Prints every entry: offset, size, magic, codec, crc, whether it is valid, payload.")
	form := f.String("payload", "auto", "`FORM` of payloads: text, hex, auto (text if all of it can be read) or none")
	command.Offer(f.FlagSet, "payload", "text", "hex", "auto", "none")
	deep := f.Bool("deep", true, "show the messages inside compressed payloads")
	dir, code, ok := f.dir(args)
	if !ok {
		return code
	}
	show, ok := map[string]func([]byte) string{"auto": autoPayload, "text": textPayload, "hex": hexPayload, "none": func([]byte) string { return "" }}[*form]
	if !ok {
		return f.wrong(fmt.Errorf("--payload %q: one of %s", *form, strings.Join(payloadForms, ", ")))
	}
	logs, err := classicLogs(dir)
	if err != nil {
		return f.failed(err)
	}
	out := bufio.NewWriterSize(env.Stdout, 64<<10)
	for _, l := range logs {
		if err = dumpClassic(out, l, show, *deep); err != nil {
			break
		}
	}
	if e := out.Flush(); err == nil && e != nil {
		return 1 // the output is closed
	}
	if err != nil {
		return f.failed(err)
	}
	return 0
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
		fmt.Fprintf(out, "offset: %d size: %d magic: %d codec: %s crc: %08x valid: %t", i.Offset, i.Size, i.Magic, codec, i.CRC, i.Err == nil)
		if i.Err != nil {
			fmt.Fprintf(out, " (%v)", i.Err)
		}
		inside := deep && i.Err == nil && codecErr == nil && c != record.None && i.Entry != nil
		switch {
		case i.Entry == nil:
			fmt.Fprint(out, " payload: (too large to be shown)")
		case !inside:
			out.WriteString(show(i.Entry.Payload()))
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

func classicVerify(env command.Env, args []string) int {
	f := newClassicFlags(env, "verify", "DIR", "Checks every entry, including the messages inside compressed ones. For each damaged partition it reports the\n"+
		"first bad byte: the start of the first invalid entry, or the wrong byte itself if that is known.")
	dir, code, ok := f.dir(args)
	if !ok {
		return code
	}
	logs, err := classicLogs(dir)
	if err != nil {
		return f.failed(err)
	}
	for _, l := range logs {
		good, err := verifyClassic(env.Stdout, l)
		if err != nil {
			return f.failed(err)
		}
		if !good {
			code = 1
		}
	}
	return code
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
			fmt.Fprintf(out, "%s: %s: bad byte %d, offset %d, in the entry at byte %d: %v\n", l.name, i.File, pos, int64(i.Offset)+pos-i.Pos, i.Pos, fault)
			return false, nil
		}
		entries++
	}
	if err := s.Err(); err != nil {
		return false, err
	}
	fmt.Fprintf(out, "%s: good: %d entries, %d messages, offsets %d to %d in %d files\n", l.name, entries, messages, s.First(), s.End(), s.Files())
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
