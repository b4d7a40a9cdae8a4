package index

import (
	"encoding/binary"
	"errors"
	"fmt"
	"io/fs"
	"os"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// A .txnindex file lists the transactions whose abort markers were appended while its segment was active. It exists
// only if there were any. An entry is 34 bytes, big-endian, and entries rise by LastOffset:
//
//	0         2            10            18           26                 34
//	+---------+------------+-------------+------------+------------------+
//	| version | producerId | FirstOffset | LastOffset | lastStableOffset |   version 0
//	+---------+------------+-------------+------------+------------------+
//
// FirstOffset may lie in an earlier segment. LastOffset is the marker's offset, and lastStableOffset is the last stable
// offset right after the marker.
const TxnEntrySize = 34

// An AbortedTxn is an entry of a .txnindex.
type AbortedTxn struct {
	ProducerID                                int64
	FirstOffset, LastOffset, LastStableOffset Offset
}

func appendTxnEntry(dst []byte, a AbortedTxn) []byte {
	dst = binary.BigEndian.AppendUint16(dst, 0)
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.ProducerID))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.FirstOffset))
	dst = binary.BigEndian.AppendUint64(dst, uint64(a.LastOffset))
	return binary.BigEndian.AppendUint64(dst, uint64(a.LastStableOffset))
}

// parseTxnIndex reads a whole .txnindex of the segment at base.
func parseTxnIndex(b []byte, base Offset) ([]AbortedTxn, error) {
	if len(b)%TxnEntrySize != 0 {
		return nil, logfile.Malformed("%d bytes are not a whole number of entries", len(b))
	}
	entries := make([]AbortedTxn, 0, len(b)/TxnEntrySize)
	last := base - 1
	for ; len(b) > 0; b = b[TxnEntrySize:] {
		if v := int16(binary.BigEndian.Uint16(b)); v != 0 {
			return nil, logfile.Malformed("entry %d has version %d", len(entries), v)
		}
		a := AbortedTxn{
			ProducerID:       int64(binary.BigEndian.Uint64(b[2:])),
			FirstOffset:      Offset(binary.BigEndian.Uint64(b[10:])),
			LastOffset:       Offset(binary.BigEndian.Uint64(b[18:])),
			LastStableOffset: Offset(binary.BigEndian.Uint64(b[26:])),
		}
		if a.LastOffset <= last || a.FirstOffset < 0 || a.FirstOffset > a.LastOffset {
			return nil, logfile.Malformed("entry %d is [%d, %d] after %d",
				len(entries), a.FirstOffset, a.LastOffset, last)
		}
		last = a.LastOffset
		entries = append(entries, a)
	}
	return entries, nil
}

// ReadTxns reads a segment's .txnindex; a segment without one has no entries.
func ReadTxns(dir *logfile.Dir, base Offset) ([]AbortedTxn, error) {
	b, err := vfs.ReadFile(dir.FS, dir.Path(logfile.Name(base, logfile.TxnIndexSuffix)))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	entries, err := parseTxnIndex(b, base)
	if err != nil {
		return nil, fmt.Errorf("%s: %w", logfile.Name(base, logfile.TxnIndexSuffix), err)
	}
	return entries, nil
}

// WriteTxn writes entry number n, counted from 0, to a segment's .txnindex. It creates the file if necessary.
func WriteTxn(dir *logfile.Dir, base Offset, n int, a AbortedTxn) error {
	f, err := dir.FS.OpenFile(dir.Path(logfile.Name(base, logfile.TxnIndexSuffix)), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	_, err = f.WriteAt(appendTxnEntry(make([]byte, 0, TxnEntrySize), a), int64(n)*TxnEntrySize)
	return errors.Join(err, f.Close())
}

// RewriteTxns makes a segment's .txnindex hold exactly these entries, and removes the file when there are none.
func RewriteTxns(dir *logfile.Dir, base Offset, entries []AbortedTxn) error {
	name := logfile.Name(base, logfile.TxnIndexSuffix)
	if len(entries) == 0 {
		return dir.Remove(name)
	}
	f, err := dir.FS.OpenFile(dir.Path(name), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	b := EncodeTxns(entries)
	if _, err = f.WriteAt(b, 0); err == nil {
		err = f.Truncate(int64(len(b)))
	}
	return errors.Join(err, f.Close())
}

// EncodeTxns returns the content of a .txnindex.
func EncodeTxns(entries []AbortedTxn) []byte {
	b := make([]byte, 0, len(entries)*TxnEntrySize)
	for _, a := range entries {
		b = appendTxnEntry(b, a)
	}
	return b
}
