package storage

import (
	"errors"
	"hash/crc32"
	"io"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/journal"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Recovery cuts an invalid last write. If the disk never got all of it, nobody acknowledged it. Otherwise it may have been fsynced,
// acknowledged and then damaged, and the log cannot tell: it is in doubt. See docs/decisions/0076.

// InDoubt reports whether a recovery has cut a write that may have been acknowledged, in this run or an earlier one.
func (l *Log) InDoubt() bool { return l.marks.has(doubtMark) }

// Torn reports whether a recovery has cut a batch that looked unfinished, and that may have bypassed the journal.
func (l *Log) Torn() bool { return l.marks.has(tornMark) }

// EndDoubt durably records that the log has all committed records again.
func (l *Log) EndDoubt() error {
	return errors.Join(l.setMark(doubtMark, false), l.setMark(tornMark, false))
}

// fsyncsRecords reports whether a partition's log acknowledges only fsynced records. An only replica has no fsync mark.
func (op *loader) fsyncsRecords() bool {
	return op.FsyncMarked() || (op.Durable() && op.journal() != nil)
}

// noteCut is called before a segment of size bytes is cut at pos, where the batch of offset next belongs.
func (op *loader) noteCut(f io.ReaderAt, pos, size int64, next Offset) error {
	if !op.fsyncsRecords() || op.InDoubt() || pos == size {
		return nil
	}
	if pos == 0 && op.active.mark.CRCOf(next) == 0 {
		if deleted, err := endsBefore(f, size, next); deleted || err != nil {
			return err
		}
	}
	if wasFsynced := next < op.recoveryPoint; !wasFsynced {
		hasZeros, err := op.mayHaveZeros(next)
		if err != nil {
			return err
		}
		if unfinished, length, err := unfinishedBatch(f, pos, size, hasZeros); unfinished || err != nil {
			if op.mayBypassJournal(max(length, size-pos)) {
				op.tornAt = &next
			}
			return err
		}
	}
	op.bytesBeforeCut = op.Size()
	return op.diskError(op.marks.add(doubtMark))
}

// mayBypassJournal is false for a write that the journal would have, had it been acknowledged, unless a round took it. Such a small end
// of a segment is judged like the journal's own last group: if it looks unfinished, nobody has acknowledged it.
func (op *loader) mayBypassJournal(bytes int64) bool {
	j := op.journal()
	return bytes >= journal.LargeRoundBytes/2 || j == nil || !j.Concerns(op.partition)
}

// endsBefore reports whether a file has only valid batches, which end at its own base offset. A crash during reuseActive leaves that.
func endsBefore(f io.ReaderAt, size int64, base Offset) (bool, error) {
	var end Offset
	valid, fault, err := batchfile.Walk(f, size, func(_ int64, e record.Entry) error {
		end = e.LastOffset() + 1
		return e.Check()
	})
	return fault == nil && valid == size && end == base, err
}

// settleDoubt follows the replay of the journal, which may have restored what was cut, or may have cut a write of its own.
func (op *loader) settleDoubt() error {
	if op.FsyncMarked() && op.tornAt != nil && *op.tornAt == op.EndOffset() {
		if err := op.setMark(tornMark, true); err != nil && !vfs.Exhausted(err) {
			return err
		}
		op.marks.assume(tornMark) // also on a full disk
	}
	if j := op.journal(); j != nil && j.InDoubt() && (op.FsyncMarked() || op.durable.mark.token != 0) {
		return op.setMark(doubtMark, true)
	}
	if op.bytesBeforeCut > 0 && op.Size() >= op.bytesBeforeCut {
		return op.setMark(doubtMark, false)
	}
	return nil
}

// unfinishedBatch reports whether the disk lacks a part of the invalid batch at pos: the file ends within it, or a sector is blank.
// If it may have zeros of its own, a blank sector shows nothing.
func unfinishedBatch(f io.ReaderAt, pos, size int64, hasZeros bool) (unfinished bool, length int64, err error) {
	if size-pos < record.HeaderSize {
		return true, 0, nil
	}
	header := make(record.Entry, record.HeaderSize)
	if err := logfile.ReadFull(f, header, pos); err != nil {
		return false, 0, err
	}
	length, err = record.EntrySize(header)
	if err != nil || header.Magic() != 2 {
		length = record.HeaderSize
	}
	data := make([]byte, min(size-pos, length+logfile.SectorBytes, afterDamageMax))
	if err := logfile.ReadFull(f, data, pos); err != nil {
		return false, 0, err
	}
	lacksBytes := length > size-pos || (!hasZeros && logfile.HasBlankSector(data, pos, length))
	return lacksBytes && !beginsWithWholeBatch(data), length, nil
}

// beginsWithWholeBatch reports whether the checksum of the first batch fits at any length. No checksum covers the length field.
func beginsWithWholeBatch(data []byte) bool {
	const checksummedFrom = 21
	table, want := crc32.MakeTable(crc32.Castagnoli), record.Batch(data).CRC()
	sum := crc32.Checksum(data[checksummedFrom:record.HeaderSize], table)
	for i := record.HeaderSize; i < len(data) && sum != want; i++ {
		sum = crc32.Update(sum, table, data[i:i+1])
	}
	return sum == want
}
