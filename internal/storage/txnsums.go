package storage

import (
	"cmp"
	"encoding/binary"
	"errors"
	"hash/crc32"
	"io/fs"
	"slices"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/batchfile"
	"github.com/quire-log/quire/internal/storage/index"
	"github.com/quire-log/quire/internal/storage/logfile"
	"github.com/quire-log/quire/internal/storage/producer"
)

// A .txnindex has no checksum, and a missing one looks like a segment without aborts. So a log with transactions writes
// the file logfile.TxnChecksums at each roll and close: a txnChecksum for each segment with aborts, big-endian, then a
// CRC-32 of them all. The file only spares the next start a scan of the batch headers, so it is not fsynced.
// Its last entry has the log end offset and the size endEntry, by which a start notices an outdated file. 0.5.0 wrote no such entry.
type txnChecksum struct {
	Base Offset
	Size int64 // of the .log file; at another size the checksum is out of date
	CRC  uint32
}

const endEntry = -1

func (c txnChecksum) appendTo(b []byte) []byte {
	b = binary.BigEndian.AppendUint64(b, uint64(c.Base))
	b = binary.BigEndian.AppendUint64(b, uint64(c.Size))
	return binary.BigEndian.AppendUint32(b, c.CRC)
}

func (s *Segment) txnChecksum() txnChecksum {
	return txnChecksum{s.base, s.Size(), s.txnList().CRC()}
}

// hasTransactions reports whether the log is known to hold transactions. mu is held.
func (l *Log) hasTransactions() bool {
	transacts := func(p ProducerInfo) bool { return p.CoordinatorEpoch >= 0 || p.CurrentTxnStart >= 0 }
	return l.anyAborted.Load() || slices.ContainsFunc(l.producers.All(), transacts)
}

// HasMarkers reports whether the log had transactions when it was opened, or has got a marker since. It takes no lock.
func (l *Log) HasMarkers() bool { return l.hasMarkers.Load() }

// saveTxnChecksums records the transaction indexes as correct, if there is space and a descriptor. mu is held.
func (l *Log) saveTxnChecksums() error {
	if l.txnsUnchecked || slices.ContainsFunc(l.list(), l.derivedWithout) || (!l.hasTxnChecksums && !l.hasTransactions()) {
		return nil
	}
	l.hasTxnChecksums = true
	var b []byte
	for _, s := range l.list() {
		if s.txnList().Len() > 0 {
			b = s.txnChecksum().appendTo(b)
		}
	}
	b = txnChecksum{Base: l.EndOffset(), Size: endEntry}.appendTo(b)
	// The CRC is inverted, so that a file of zeros is invalid.
	err := l.dir.Write(logfile.TxnChecksums, binary.BigEndian.AppendUint32(b, ^crc32.ChecksumIEEE(b)), false)
	if vfs.Exhausted(err) {
		return nil
	}
	return err
}

// txnChecksumsMatch reports whether b is an intact checksum file that contradicts none of segs, and covers the offsets
// below end.
func txnChecksumsMatch(b []byte, segs []*Segment, end Offset) bool {
	n := len(b) - crc32.Size
	if n < 0 || binary.BigEndian.Uint32(b[n:]) != ^crc32.ChecksumIEEE(b[:n]) {
		return false
	}
	sums := make([]txnChecksum, n/binary.Size(txnChecksum{}))
	if read, err := binary.Decode(b, binary.BigEndian, sums); err != nil || read != n {
		return false
	}
	for _, sum := range sums {
		if sum.Size == endEntry {
			return sum.Base >= end
		}
		for len(segs) > 0 && segs[0].base < sum.Base {
			segs = segs[1:]
		}
		if len(segs) > 0 && segs[0].base == sum.Base && segs[0].Size() == sum.Size && segs[0].txnChecksum() != sum {
			return false
		}
	}
	return true
}

// checkTxnIndexes rebuilds the transaction indexes that disagree with the batches, unless their checksums match. It
// never changes a .log file.
func (op *loader) checkTxnIndexes() error {
	if !op.hasTxnChecksums && !op.hasTransactions() && (!op.lostMark || op.end == 0) {
		return nil
	}
	segs := op.segments.Load()
	b, err := vfs.ReadFile(op.dir.FS, op.dir.Path(logfile.TxnChecksums))
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	unread := op.end // recovery has rebuilt the indexes from here on
	if !op.clean {
		unread = segs[SegmentAt(segs, op.recoveryPoint)].base
	}
	if txnChecksumsMatch(b, segs, unread) {
		return nil
	}
	return op.rebuildTxnIndexes()
}

// rebuildTxnIndexes replaces the transaction indexes that disagree with the batches, up to the first damage. mu is held.
func (l *Log) rebuildTxnIndexes() error {
	defer l.stopFor(forRepair)()
	l.txnsUnchecked = true
	checker := producer.TxnIndexChecker{LogStart: l.LocalStartOffset()}
	for _, s := range l.list() {
		fault, err := s.scanTransactions(&checker)
		if err != nil {
			return err
		}
		if fault == nil && s.Damaged() {
			fault = errAwaitsRepair
		}
		if fault != nil {
			l.event(EventRecover, s.base, "transaction indexes are not checked from %s on: %v", s.FileName(), fault)
			l.noteDamage(s, logfile.Damaged, fault)
			l.anyAborted.Store(true) // the indexes that would say so may be lost
			return nil
		}
		want := checker.Entries()
		have, damage := s.AbortedTxns()
		if damage != nil && !logfile.NeedsRebuild(damage) {
			return damage
		}
		if _, wrong := checker.EndSegment(have); wrong != nil || damage != nil {
			if err := l.correctTxnIndex(s, have, want, cmp.Or(damage, wrong)); err != nil {
				return err
			}
		}
		if s.base != l.activeBase() {
			s.unloadAborted()
		}
	}
	l.txnsUnchecked = false
	return l.saveTxnChecksums()
}

// correctTxnIndex gives a segment the entries that its batches need. It keeps those whose marker is lost, so that their records stay
// hidden. mu is held.
func (l *Log) correctTxnIndex(s *Segment, have, want []index.AbortedTxn, cause error) error {
	segs := l.list()
	end := nextBase(segs, SegmentAt(segs, s.base))
	for _, a := range have {
		if a.LastOffset < s.base || a.LastOffset >= end {
			continue
		}
		b, found, err := l.locateBatch(a.LastOffset)
		if err != nil {
			return err
		}
		if markerLost := !found || b.First > a.LastOffset; markerLost && !l.config.Load().Compact {
			want = append(want, a)
		}
	}
	slices.SortFunc(want, func(a, b index.AbortedTxn) int { return cmp.Compare(a.LastOffset, b.LastOffset) })
	l.anyAborted.Store(true)
	l.event(EventRecover, s.base, "%s rebuilt: %v", s.name(logfile.TxnIndexSuffix), cause)
	return s.replaceTxnIndex(want)
}

// scanTransactions gives checker the segment's batches. fault means that the segment is corrupt, err that the disk failed.
func (s *Segment) scanTransactions(checker *producer.TxnIndexChecker) (fault, err error) {
	f, err := s.Acquire()
	if err != nil {
		return nil, err
	}
	defer s.Release()
	return scanTransactions(f, s.Size(), checker)
}

func scanTransactions(f vfs.File, size int64, checker *producer.TxnIndexChecker) (fault, err error) {
	scan := batchfile.ScanHeaders(f, 0, size, logfile.ScanChunk)
	defer scan.Close()
	for scan.Next() {
		if h := scan.Header; h.Magic() != 2 || !h.Batch().IsControl() {
			checker.Add(h)
			continue
		}
		e, buf, err := batchfile.ReadEntry(f, scan.Location)
		if err != nil {
			return nil, err
		}
		if scan.Fault = e.Check(); scan.Fault == nil {
			checker.Add(e)
		}
		logfile.PutBuffer(buf)
	}
	return scan.Fault, scan.Err
}

// IndexTransactions gives out, which is to replace s, the transaction index that its batches and those of the earlier segments
// need. Call it after the last batch, if the index of s may be lost.
func (r Rewrite) IndexTransactions(s *Segment, out *CleanedSegment) error {
	checker := producer.TxnIndexChecker{LogStart: r.log.LocalStartOffset()}
	for _, earlier := range r.Segments[:SegmentAt(r.Segments, s.base)] {
		if _, err := earlier.scanTransactions(&checker); err != nil && !errors.Is(err, ErrSegmentGone) {
			return err
		}
		checker.SkipSegment() // only the transactions that it leaves open matter
	}
	if err := out.Flush(); err != nil {
		return err
	}
	fault, err := scanTransactions(out.f, out.size, &checker)
	out.txns = checker.Entries()
	return errors.Join(fault, err)
}
