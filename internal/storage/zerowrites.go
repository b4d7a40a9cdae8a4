package storage

import (
	"errors"
	"os"

	"github.com/quire-log/quire/internal/base/vfs"
	"github.com/quire-log/quire/internal/storage/logfile"
)

// Recovery takes a sector of zeros for one that never reached the disk. That would be wrong where a record has such zeros. So a flush
// that covers one stores its end offset before it counts, as each flush of the metadata log does.

// zeroWrites tracks those records in a durable log.
type zeroWrites struct {
	written uint64 // writes with a sector of zeros; guarded by Log.mu
	covered uint64 // those of them that the stored offset covers; guarded by Log.syncMu, as is named
	named   bool   // the file's name is durable
}

// noteZeros takes batches that lie at pos in a segment, and are not flushed yet. mu is held.
func (l *Log) noteZeros(batches []byte, pos int64) {
	if !l.metadata && l.Durable() && logfile.HasBlankSector(batches, pos, int64(len(batches))) {
		l.zeros.written++
	}
}

// cover follows an fsync up to end, which began after that many writes and covered all of them or some.
// A full disk must not stop a flush, so the next one tries again.
func (z *zeroWrites) cover(dir *logfile.Dir, end Offset, written uint64, all bool) error {
	if written == z.covered {
		return nil
	}
	err := z.store(dir, end)
	if vfs.Exhausted(err) {
		return nil
	}
	if err == nil && all {
		z.covered = written
	}
	return err
}

func (z *zeroWrites) store(dir *logfile.Dir, end Offset) error {
	f, err := dir.FS.OpenFile(dir.Path(syncedEndName), os.O_RDWR|os.O_CREATE, 0o644)
	if err != nil {
		return err
	}
	if err := errors.Join(writeSyncedEnd(f, end), f.Close()); err != nil || z.named {
		return err
	}
	err = dir.Sync()
	z.named = err == nil
	return err
}

// mayHaveZeros reports whether the batch of an offset may have been fsynced with a sector of zeros.
func (op *loader) mayHaveZeros(offset Offset) (bool, error) {
	if !op.files.syncedEnd {
		return false, nil
	}
	end, err := readSyncedEnd(op.dir.FS, op.Dir())
	return offset < end, err
}
