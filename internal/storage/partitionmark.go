package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A MisplacedError means that a partition's directory holds the log of another partition.
type MisplacedError struct{ Holds TopicPartition }

func (e *MisplacedError) Error() string {
	return fmt.Sprintf("the directory holds the log of %s", e.Holds)
}

// checkPartitionMark refuses the directory of another partition before anything in it is changed. It leaves one mark, which names the
// active segment only if nothing can have changed that since.
func (op *loader) checkPartitionMark() error {
	if op.limits == nil {
		return nil
	}
	own, marks := logfile.PartitionMark{Partition: op.partition.Partition}, logfile.PartitionMarks(op.files.Entries)
	if i := slices.IndexFunc(marks, func(m logfile.PartitionMark) bool { return m.Partition != own.Partition }); i >= 0 {
		return &MisplacedError{TopicPartition{Topic: op.partition.Topic, Partition: marks[i].Partition}}
	}
	if len(marks) == 0 {
		if _, err := logfile.Touch(op.dir.FS, op.dir.Path(own.Name())); err != nil && !vfs.Exhausted(err) { // else the next start does
			return err
		}
		marks = append(marks, own)
	}
	for _, surplus := range marks[1:] { // an older copy was put over the directory
		if err := op.dir.Remove(surplus.Name()); err != nil {
			return err
		}
	}
	if op.mark = marks[0]; op.clean && op.expected != nil && len(marks) == 1 {
		return nil
	}
	return op.renameMark(own)
}

// markActive puts the first batch of the active segment into the mark, at a clean shutdown. mu is held.
func (l *Log) markActive() error {
	s := l.active.seg
	unchanged := l.active.file == nil && l.mark.ActiveCRC != 0
	if l.limits == nil || unchanged || s.Unproven() {
		return nil
	}
	mark := logfile.PartitionMark{Partition: l.partition.Partition}
	if s.Size() > 0 {
		crc, err := s.readFirstCRC()
		if err != nil {
			l.event(EventRecover, s.base, "the next start cannot check that %s is this file: %v", s.FileName(), err)
		}
		mark.ActiveBase, mark.ActiveCRC = s.base, crc
	}
	return l.renameMark(mark)
}

// renameMark removes the mark if the disk is full. The next start creates a missing one. mu is held.
func (l *Log) renameMark(to logfile.PartitionMark) error {
	from := l.mark
	if l.mark = to; from == to {
		return nil
	}
	l.renamesUnsynced = l.renamesUnsynced || from.ActiveCRC != 0
	err := l.dir.FS.Rename(l.dir.Path(from.Name()), l.dir.Path(to.Name()))
	if vfs.Exhausted(err) || errors.Is(err, fs.ErrNotExist) {
		return l.dir.Remove(from.Name())
	}
	return err
}
