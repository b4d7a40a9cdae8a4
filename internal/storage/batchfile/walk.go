package batchfile

import (
	"errors"
	"fmt"
	"io"

	"github.com/quire-log/quire/internal/record"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Walk reads a whole file in large chunks and calls each with every batch, whose bytes are valid during the call.
// It stops at a batch that is partial or that each rejects: valid is that batch's position, and fault the reason.
// err is an error of the disk.
func Walk(f io.ReaderAt, size int64, each func(pos int64, e record.Entry) error) (valid int64, fault, err error) {
	buf := logfile.GetBuffer(logfile.RecoveryChunk)
	defer func() { logfile.PutBuffer(buf) }()
	for valid < size {
		got := (*buf)[:min(int64(len(*buf)), size-valid)]
		if err := logfile.ReadFull(f, got, valid); err != nil {
			return valid, nil, err
		}
		before := valid
		for rest := got; len(rest) > 0; {
			e, err := record.FirstEntry(rest)
			if err == nil {
				err = each(valid, e)
			}
			if errors.Is(err, io.ErrUnexpectedEOF) {
				break // the batch ends beyond this chunk, or beyond the file
			}
			if err != nil {
				return valid, err, nil
			}
			valid += int64(len(e))
			rest = rest[len(e):]
		}
		if valid > before {
			if len(*buf) > logfile.PooledMax { // other readers of huge batches may wait for its memory
				buf = logfile.GetBuffer(logfile.RecoveryChunk)
			}
			continue
		}
		// The chunk held no whole batch: the next one is larger, or ends beyond the file.
		need := int64(record.MinEntry)
		if len(got) >= record.MinEntry {
			n, err := record.EntrySize(got)
			if err != nil {
				return valid, err, nil
			}
			need = n
		}
		if need > size-valid {
			return valid, fmt.Errorf("an entry of %d bytes where %d are left", need, size-valid), nil
		}
		logfile.PutBuffer(buf)
		buf = logfile.GetBuffer(int(need))
	}
	return valid, nil, nil
}
