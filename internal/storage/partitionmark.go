package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A MisplacedError means that a partition's directory holds the log of another partition.
type MisplacedError struct{ Holds TopicPartition }

func (e *MisplacedError) Error() string {
	return fmt.Sprintf("the directory holds the log of %s", e.Holds)
}

// checkPartitionMark refuses the directory of another partition before anything in it is changed. It leaves one mark. That
// names no segment if the log has no limits, because Kafka or an older release may have written to it.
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
		marks, op.lostMark = append(marks, own), op.expected != nil
	}
	for _, surplus := range marks[1:] { // an older copy was put over the directory
		if err := op.dir.Remove(surplus.Name()); err != nil {
			return err
		}
	}
	if op.mark = marks[0]; op.expected != nil && len(marks) == 1 {
		return nil
	}
	op.renamesUnsynced = op.mark.ActiveCRC != 0
	return op.renameMark(own)
}

// markFirstBatch must succeed before the first batch is written to the active segment. mu is held.
func (l *Log) markFirstBatch(batches []byte) error {
	if record.Entry(batches).Magic() != 2 {
		return l.markActiveAs(0)
	}
	return l.markActiveAs(record.Batch(batches).CRC())
}

// markActive is markFirstBatch for a segment that has its first batch already. mu is held.
func (l *Log) markActive() error {
	s := l.active.seg
	if l.limits == nil || s.Size() == 0 {
		return nil
	}
	if known := s.firstCRC.Load(); known != 0 {
		return l.markActiveAs(known)
	}
	crc, err := s.readFirstCRC()
	if err != nil {
		l.event(EventRecover, s.base, "the next start cannot check that %s is this file: %v", s.FileName(), err)
	}
	return l.markActiveAs(crc)
}

func (l *Log) markActiveAs(crc uint32) error {
	s := l.active.seg
	s.firstCRC.Store(crc)
	if l.limits == nil || s.Unproven() {
		return nil
	}
	was := l.mark.CRCOf(s.base)
	if err := l.renameMark(logfile.PartitionMark{Partition: l.partition.Partition, ActiveBase: s.base, ActiveCRC: crc}); err != nil {
		return err
	}
	if was == 0 || was == crc {
		return nil
	}
	return l.dir.Sync() // after a crash, the old mark would take the segment for a foreign one
}

// renameMark removes the mark if the disk is full. The next start creates a missing one. mu is held.
func (l *Log) renameMark(to logfile.PartitionMark) error {
	from := l.mark
	if from == to {
		return nil
	}
	err := l.dir.FS.Rename(l.dir.Path(from.Name()), l.dir.Path(to.Name()))
	if vfs.Exhausted(err) || errors.Is(err, fs.ErrNotExist) {
		err = l.dir.Remove(from.Name())
	}
	if err == nil {
		l.mark = to
	}
	return err
}
