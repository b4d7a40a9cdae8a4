package storage

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/kmeta"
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
	marks, err := op.checkTopicOfMarks(marks)
	if err != nil {
		return err
	}
	if len(marks) == 0 {
		if err := op.writeMark(own); err != nil {
			return err
		}
		marks, op.lostMark = append(marks, own), op.expected != nil
	}
	for _, surplus := range marks[1:] { // an older copy was put over the directory
		if err := op.dir.Remove(surplus.Name()); err != nil {
			return err
		}
	}
	if op.active.mark = marks[0]; op.expected != nil && len(marks) == 1 {
		return nil
	}
	op.renamesUnsynced = op.active.mark.ActiveCRC != 0
	return op.active.renameMark(own)
}

// checkTopicOfMarks removes the marks of other topics, and returns the rest. If the only mark is foreign, so is the segment that it
// names. A mark with another CRC then takes its place, so that this start and every later one refuse that segment.
func (op *loader) checkTopicOfMarks(marks []logfile.PartitionMark) (own []logfile.PartitionMark, _ error) {
	if op.wantID == (kmeta.UUID{}) {
		return marks, nil
	}
	for _, m := range marks {
		content, err := logfile.ReadAtMost(op.dir.FS, op.dir.Path(m.Name()), partMetaBytesMax)
		if err != nil {
			op.event(EventRecover, -1, "the topic of %s is not checked: %v", m.Name(), err)
			own = append(own, m)
			continue
		}
		switch id, valid := parseMarkContent(content); {
		case !valid:
			own, err = append(own, m), op.writeMark(m)
		case id == op.wantID:
			own = append(own, m)
		case len(marks) == 1 && m.ActiveCRC != 0:
			refusing := logfile.PartitionMark{Partition: m.Partition, ActiveBase: m.ActiveBase, ActiveCRC: ^m.ActiveCRC}
			own, err = append(own, refusing), errors.Join(op.writeMark(refusing), op.dir.Remove(m.Name()))
		default:
			err = op.dir.Remove(m.Name())
		}
		if err != nil {
			return nil, err
		}
	}
	return own, nil
}

// markContent is the topic id twice, so that a damaged mark does not pass for that of another topic.
func markContent(id kmeta.UUID) []byte { return slices.Concat(id[:], id[:]) }

func parseMarkContent(content []byte) (id kmeta.UUID, valid bool) {
	copy(id[:], content)
	return id, id != (kmeta.UUID{}) && slices.Equal(content, markContent(id))
}

// writeMark does not fsync, and accepts a full disk: the next start writes a mark that is missing or incomplete.
func (op *loader) writeMark(m logfile.PartitionMark) error {
	if err := op.dir.Write(m.Name(), markContent(op.wantID), false); !vfs.Exhausted(err) {
		return err
	}
	return nil
}

// markFirstBatch must succeed before the first batch is written to the active segment.
func (w *activeWriter) markFirstBatch(batches []byte) error {
	if record.Entry(batches).Magic() != 2 {
		return w.markAs(0)
	}
	return w.markAs(record.Batch(batches).CRC())
}

// markSegment is markFirstBatch for a segment that has its first batch already.
func (w *activeWriter) markSegment() error {
	s := w.seg
	if !w.keepsMark || s.Size() == 0 {
		return nil
	}
	if known := s.firstCRC.Load(); known != 0 {
		return w.markAs(known)
	}
	crc, err := s.readFirstCRC()
	if err != nil {
		w.event(EventRecover, s.base, "the next start cannot check that %s is this file: %v", s.FileName(), err)
	}
	return w.markAs(crc)
}

func (w *activeWriter) markAs(crc uint32) error {
	s := w.seg
	s.firstCRC.Store(crc)
	if !w.keepsMark || s.Unproven() {
		return nil
	}
	was := w.mark.CRCOf(s.base)
	if err := w.renameMark(logfile.PartitionMark{Partition: w.partition, ActiveBase: s.base, ActiveCRC: crc}); err != nil {
		return err
	}
	if was == 0 || was == crc {
		return nil
	}
	forAppend.Begin()
	defer forAppend.End()
	return w.dir.Sync() // after a crash, the old mark would take the segment for a foreign one
}

// renameMark removes the mark if the disk is full. The next start creates a missing one.
func (w *activeWriter) renameMark(to logfile.PartitionMark) error {
	from := w.mark
	if from == to {
		return nil
	}
	err := w.dir.FS.Rename(w.dir.Path(from.Name()), w.dir.Path(to.Name()))
	if vfs.Exhausted(err) || errors.Is(err, fs.ErrNotExist) {
		err = w.dir.Remove(from.Name())
	}
	if err == nil {
		w.mark = to
	}
	return err
}
