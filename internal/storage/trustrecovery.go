package storage

import (
	"bytes"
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

// startFindings are what a start has found out about the log's end. They change only while the log opens.
type startFindings struct {
	afterFailure   bool    // see LogOptions; the failure mark sets it too
	lostFlushed    bool    // see Log.LostFlushed
	bytesBeforeCut int64   // the log's size before a cut that put it in doubt, or 0
	tornAt         *Offset // of an unfinished batch that was cut
}

// A segmentCut is what recovery is about to do: cut a file of size bytes at pos, where the batch of offset next belongs.
type segmentCut struct {
	file      io.ReaderAt
	pos, size int64
	next      Offset

	follows      bool // the next segment continues the log, so no offset is lost
	wasFsynced   bool // next is below the recovery point
	namedFirst   bool // the partition mark names a first batch with offset next
	hasSyncedEnd bool // the log's directory has the file syncedEndName
}

// load takes the marks of the log's directory, and LogOptions.AfterFailure. It precedes the recovery of any segment.
func (t *endTrust) load(files map[string]mark, afterFailure bool) error {
	if err := t.marks.load(files); err != nil {
		return err
	}
	t.found.afterFailure = afterFailure || t.has(failureMark)
	if t.found.afterFailure {
		return t.marks.distrustCache()
	}
	return nil
}

// beforeCut stores what the bytes show, while they still exist.
func (t *endTrust) beforeCut(c segmentCut) error {
	if err := t.distrustCache(c); err != nil || c.follows {
		return err
	}
	return t.judgeCut(c)
}

// distrustCache ends the trust in the page cache, because a failed writeback can leave invalid bytes without a reboot.
func (t *endTrust) distrustCache(c segmentCut) error {
	if t.config.Load().Preallocate && c.pos < c.size {
		header := make([]byte, min(record.HeaderSize, c.size-c.pos))
		if err := logfile.ReadFull(c.file, header, c.pos); err != nil || len(bytes.TrimLeft(header, "\x00")) == 0 {
			return err // no write has begun there
		}
	}
	return t.log.diskError(t.marks.distrustCache())
}

// judgeCut puts the log in doubt, unless nobody can have acknowledged what is cut.
func (t *endTrust) judgeCut(c segmentCut) error {
	if !t.fsyncsRecords() || t.has(doubtMark) || c.pos == c.size {
		return nil
	}
	if c.pos == 0 && !c.namedFirst {
		if deleted, err := endsBefore(c.file, c.size, c.next); deleted || err != nil {
			return err
		}
	}
	if !c.wasFsynced {
		hasZeros, err := t.mayHaveZeros(c)
		if err != nil {
			return err
		}
		if unfinished, length, err := unfinishedBatch(c.file, c.pos, c.size, hasZeros); unfinished || err != nil {
			if t.mayBypassJournal(max(length, c.size-c.pos)) {
				t.found.tornAt = new(c.next)
			}
			return err
		}
	}
	t.found.bytesBeforeCut = t.log.Size()
	return t.log.diskError(t.marks.add(doubtMark))
}

// fsyncsRecords reports whether a partition's log acknowledges only fsynced records. An only replica has no fsync mark.
func (t *endTrust) fsyncsRecords() bool {
	return t.has(fsyncMark) || (t.config.Load().Durable() && t.log.journal() != nil)
}

// mayBypassJournal is false for a write that the journal would have, had it been acknowledged, unless a round took it. Such a small end
// of a segment is judged like the journal's own last group: if it looks unfinished, nobody has acknowledged it.
func (t *endTrust) mayBypassJournal(size int64) bool {
	j := t.log.journal()
	return size >= journal.LargeRoundBytes/2 || j == nil || !j.Concerns(t.partition)
}

// endFailure follows rewriteUnflushed, after which an earlier failure no longer matters.
func (t *endTrust) endFailure() error { return t.marks.remove(failureMark) }

// settleDoubt follows the replay of the journal, which may have restored what was cut, or may have cut a write of its own.
func (t *endTrust) settleDoubt() error {
	if t.has(fsyncMark) && t.found.tornAt != nil && *t.found.tornAt == t.log.EndOffset() {
		if err := t.set(tornMark, true); err != nil && !vfs.Exhausted(err) {
			return err
		}
		t.marks.assume(tornMark) // also on a full disk
	}
	if j := t.log.journal(); j != nil && j.InDoubt() && (t.has(fsyncMark) || t.journalMark.token != 0) {
		return t.set(doubtMark, true)
	}
	if t.found.bytesBeforeCut > 0 && t.log.Size() >= t.found.bytesBeforeCut {
		return t.set(doubtMark, false)
	}
	return nil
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
