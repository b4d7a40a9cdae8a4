package checkpoint

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/quire-log/quire/internal/base/vfs"
)

// A checkpoint file is text. Each line ends with a newline, and spaces separate its fields:
//
//	0                the version
//	2                how many entries follow
//	orders 0 1500    an entry: topic, partition, offset; in leader-epoch-checkpoint epoch, start offset
//	orders 1 1498
//
// An empty file, or one with only the version, has no entries. Topic names contain no spaces. Epoch entries are
// ascending. Offset entries may be in any order; Quire sorts them, so that the same entries give the same bytes.
const (
	RecoveryPointFile   = "recovery-point-offset-checkpoint" // how far each log is fsynced
	LogStartFile        = "log-start-offset-checkpoint"      // only where the log starts inside its first segment
	HighWatermarkFile   = "replication-offset-checkpoint"
	CleanerFile         = "cleaner-offset-checkpoint" // each log's first dirty offset
	checkpointVersion   = "0"
	checkpointLineBytes = 1024 // more than a line can need: a name is at most 249 bytes
)

// An Error reports a malformed checkpoint file.
type Error struct {
	File string // its path
	Line int    // from 1
	Err  error
}

func (e *Error) Error() string {
	return fmt.Sprintf("%s: line %d: %v", e.File, e.Line, e.Err)
}
func (e *Error) Unwrap() error { return e.Err }

// An EpochEntry says at which offset a leader epoch began.
type EpochEntry struct {
	Epoch       Epoch
	StartOffset Offset
}

// ReadEpochs reads a leader-epoch-checkpoint. The caller checks that epochs and offsets increase. It returns an *Error
// or an error of the file system, such as fs.ErrNotExist.
func ReadEpochs(fsys vfs.FS, name string) ([]EpochEntry, error) {
	var entries []EpochEntry
	err := readCheckpoint(fsys, name, 2, func(words []string) error {
		epoch, err := strconv.ParseInt(words[0], 10, 32)
		if err != nil {
			return err
		}
		start, err := strconv.ParseInt(words[1], 10, 64)
		if err != nil {
			return err
		}
		entries = append(entries, EpochEntry{Epoch(epoch), Offset(start)})
		return nil
	})
	if err != nil {
		return nil, err
	}
	return entries, nil
}

// WriteEpochs replaces a leader-epoch-checkpoint atomically and durably.
func WriteEpochs(fsys vfs.FS, name string, entries []EpochEntry) error {
	return vfs.WriteFile(fsys, name, formatEpochs(entries))
}

// ExtendEpochs durably overwrites a leader-epoch-checkpoint that has fewer entries. That costs the file system about half as much as
// WriteEpochs, but a crash can leave the file malformed. It does nothing unless the entries fit one sector, which a disk does not tear.
func ExtendEpochs(fsys vfs.FS, name string, entries []EpochEntry) (written bool, err error) {
	const sectorBytes = 512
	content := formatEpochs(entries)
	if len(content) > sectorBytes {
		return false, nil
	}
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	if err != nil { // WriteEpochs needs neither the file nor the right to write to it
		return false, nil
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	if size, err := f.Size(); err != nil || size > int64(len(content)) { // as with CRLF
		return false, err
	}
	if _, err := f.WriteAt(content, 0); err != nil {
		return false, err
	}
	return true, f.Sync()
}

func formatEpochs(entries []EpochEntry) []byte {
	b := appendCheckpointHead(nil, len(entries))
	for _, e := range entries {
		b = fmt.Appendf(b, "%d %d\n", e.Epoch, e.StartOffset)
	}
	return b
}

// ReadOffsets reads one of the data directory's checkpoints. Errors are as ReadEpochs's.
func ReadOffsets(fsys vfs.FS, name string) (map[TopicPartition]Offset, error) {
	offsets := make(map[TopicPartition]Offset)
	err := readCheckpoint(fsys, name, 3, func(words []string) error {
		partition, err := strconv.ParseInt(words[1], 10, 32)
		if err != nil {
			return err
		}
		offset, err := strconv.ParseInt(words[2], 10, 64)
		if err != nil {
			return err
		}
		offsets[TopicPartition{Topic: words[0], Partition: int32(partition)}] = Offset(offset)
		return nil
	})
	if err != nil {
		return nil, err
	}
	return offsets, nil
}

// AppendOffsets appends the bytes of a checkpoint of the data directory.
func AppendOffsets(b []byte, offsets map[TopicPartition]Offset) []byte {
	return AppendEntries(b, Entries(offsets))
}

// An Entry is one line of a checkpoint of the data directory.
type Entry struct {
	TopicPartition
	Offset Offset
}

// Entries lists the offsets in any order.
func Entries(offsets map[TopicPartition]Offset) []Entry {
	entries := make([]Entry, 0, len(offsets))
	for tp, offset := range offsets {
		entries = append(entries, Entry{tp, offset})
	}
	return entries
}

// AppendEntries is AppendOffsets for entries of distinct partitions, which it sorts.
func AppendEntries(b []byte, entries []Entry) []byte {
	slices.SortFunc(entries, func(a, b Entry) int {
		if a.Topic == b.Topic {
			return cmp.Compare(a.Partition, b.Partition)
		}
		return strings.Compare(a.Topic, b.Topic)
	})
	b = appendCheckpointHead(b, len(entries))
	for _, e := range entries {
		b = append(b, e.Topic...)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(e.Partition), 10)
		b = append(b, ' ')
		b = strconv.AppendInt(b, int64(e.Offset), 10)
		b = append(b, '\n')
	}
	return b
}

func appendCheckpointHead(b []byte, entries int) []byte {
	return fmt.Appendf(b, "%s\n%d\n", checkpointVersion, entries)
}

// readCheckpoint calls each with the fields of every entry; each must not keep the slice. The entry count in the file
// is verified, and never used to allocate.
func readCheckpoint(fsys vfs.FS, name string, words int, each func(words []string) error) error {
	f, err := fsys.OpenFile(name, os.O_RDONLY, 0)
	if err != nil {
		return err
	}
	defer f.Close()
	line, err := parseCheckpoint(io.NewSectionReader(f, 0, 1<<62), words, each)
	var failed *readError
	switch {
	case err == nil:
		return nil
	case errors.As(err, &failed):
		return fmt.Errorf("%s: %w", name, failed.err)
	}
	return &Error{File: name, Line: line, Err: err}
}

// A readError is an error of the file system, as opposed to malformed content.
type readError struct{ err error }

func (e *readError) Error() string { return e.err.Error() }

// parseCheckpoint returns the line that an error belongs to.
func parseCheckpoint(r io.Reader, words int, each func(words []string) error) (line int, err error) {
	lines := bufio.NewScanner(r)
	lines.Buffer(make([]byte, 0, checkpointLineBytes), checkpointLineBytes)
	defer func() { // a failed read also delivers a partial line, which is no malformed entry
		if failed := lines.Err(); failed != nil && !errors.Is(failed, bufio.ErrTooLong) {
			err = &readError{failed}
		}
	}()
	next := func() bool {
		if lines.Scan() {
			line++
			return true
		}
		return false
	}
	claimed, seen := int64(0), int64(0)
	if next() {
		if lines.Text() != checkpointVersion {
			return line, fmt.Errorf("version is %.40q, want %q", lines.Text(), checkpointVersion)
		}
		if next() {
			if claimed, err = strconv.ParseInt(lines.Text(), 10, 32); err != nil || claimed < 0 {
				return line, fmt.Errorf("number of entries is %.40q", lines.Text())
			}
		}
	}
	for next() {
		w := strings.Fields(lines.Text())
		if len(w) != words {
			return line, fmt.Errorf("malformed entry %.300q", lines.Text())
		}
		if err := each(w); err != nil {
			return line, fmt.Errorf("malformed entry %.300q: %w", lines.Text(), err)
		}
		seen++
	}
	switch err := lines.Err(); {
	case errors.Is(err, bufio.ErrTooLong):
		return line + 1, fmt.Errorf("line is longer than %d bytes", checkpointLineBytes)
	case seen != claimed:
		return line, fmt.Errorf("%d entries announced, %d found", claimed, seen)
	}
	return line, nil
}
